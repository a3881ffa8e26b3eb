"""Writes tests/seconds.json from the last run of `.ci/run`. The workers of later runs are filled by it."""

import json

from tools import results
from tools.run_tests import RESULTS, ROOT, STAGES


def main() -> None:
    measured = results.seconds([RESULTS / f"{'-'.join(STAGES[1:])}.jsonl"])
    (ROOT / "tests/seconds.json").write_text(json.dumps(measured, indent=0, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
