"""The files of docs/python-driver.md, as a reader has them."""

import re
from pathlib import Path

TEXT = (Path(__file__).parents[2] / "docs/python-driver.md").read_text()
FILES = dict(re.findall(r"<!-- file: (\S+) -->\n```\w+\n(.*?)```", TEXT, re.DOTALL))


def for_real_hardware(folder):
    """`crypto.py` after the last step. Creates two healthy accelerators in ``folder``."""
    for name in ("crypto0", "crypto1"):
        (folder / name).mkdir(parents=True)
        (folder / name / "key_ring").touch()
        (folder / name / "error").touch()
    step = dict(re.findall(r"<!-- hardware: (\S+) -->\n```python\n(.*?)```", TEXT, re.DOTALL))
    source = FILES["crypto.py"]
    simulated = source[source.index("    def configure") : source.index("    def environment")]
    imports = step["imports"].replace("/sys/class/crypto-accel", str(folder))
    methods = step["methods"].removeprefix("class CryptoProfile(Profile):\n")
    return source.replace(simulated, methods).replace("\nV1, KIND", f"{imports}\nV1, KIND")
