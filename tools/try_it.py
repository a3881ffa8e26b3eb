"""`make try`: run `sharing-affinity simulate` on an example, or on the manifests that `FILE` names."""

import contextlib
import glob
import io
import json
import os
import shlex
import sys
from pathlib import Path

from sharing_affinity import cli

EXAMPLE = "examples/fpga-bitstream.yaml"
INTRODUCTION = """\
An FPGA holds one bitstream at a time, so only pods that need the same bitstream can share it.
In this example, four pods ask two FPGAs for three bitstreams.
"""
NO_DEVICES = f"""\
The manifests have no devices with sharing affinity. Add Nodes, DeviceClasses, ResourceSlices and extractors,
as in {EXAMPLE}.
"""


def files_of(text: str) -> list[str]:
    """Read `FILE`: one path, which may contain blanks, or several paths and patterns as in a shell."""
    whole = os.path.expanduser(text)  # noqa: PTH111
    if os.path.lexists(whole):
        return [whole]
    try:
        words = [os.path.expanduser(word) for word in shlex.split(text)]  # noqa: PTH111
    except ValueError:
        return [whole]
    matches = {word: sorted(glob.glob(word)) for word in words}  # noqa: PTH207
    return (
        [path for word in matches for path in matches[word] or [word]] if any(matches.values()) else [whole]
    )


def _has_no_devices(command: list[str]) -> bool:
    with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.redirect_stderr(io.StringIO()):
        code = cli.main([*command, "-o", "json"])
    return code == 0 and not json.loads(output.getvalue())["devices"]


def main() -> int:
    given = os.environ.get("FILE", "").strip()
    files = files_of(given or EXAMPLE)
    command = ["simulate", "-f", *files]
    if not given:
        print(INTRODUCTION)
    print(f"$ .venv/bin/sharing-affinity {shlex.join(command)}\n", flush=True)
    if code := cli.main(command):
        return code
    if not given:
        print("With your own manifests: make try FILE=manifests.yaml")
    # A pipe cannot be read a second time.
    elif all(Path(file).is_file() or Path(file).is_dir() for file in files) and _has_no_devices(command):
        print(NO_DEVICES)
    print("On a real cluster: make demo")
    return 0


if __name__ == "__main__":
    sys.exit(main())
