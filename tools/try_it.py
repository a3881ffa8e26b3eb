"""`make try`: run `sharing-affinity simulate` on an example, or on the manifests that `FILE` names."""

import glob
import os
import shlex
import sys

from sharing_affinity import cli

EXAMPLE = "examples/fpga-bitstream.yaml"
INTRODUCTION = """\
This is story 2 of KEP-5981 (DRA sharing affinity), played without a cluster.
An FPGA holds one bitstream at a time, so only pods that need the same bitstream can share it.
In this example, four pods ask two FPGAs for three bitstreams.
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
        print("The KEP's three stories with kubectl apply: docs/stories.md")
    print("On a real cluster: make kind-up, or make demo")
    return 0


if __name__ == "__main__":
    sys.exit(main())
