"""The committed goldens are what the cel-go of 1.37 says today. 1.38 is asked the same questions."""

from pathlib import Path

import pytest
from differential import goldens
from differential.cel_releases import Releases

pytestmark = pytest.mark.differential


@pytest.mark.parametrize("path", [goldens.GOLDEN, goldens.LIBRARIES], ids=lambda path: path.stem)
def test_goldens_are_what_cel_go_answers(releases: Releases, path: Path) -> None:
    golden = goldens.load(path)
    changed = [
        (old, new)
        for old, new in zip(golden["rows"], goldens.ask(releases.old, golden), strict=True)
        # A row whose rare order of entries did not come up in one of two runs is not a change.
        if old != new and not (old.get("unstable") or new.get("unstable"))
    ]
    assert changed == []
    requests = goldens.requests(golden)
    answers = zip(requests, releases.compare(requests), strict=True)
    assert [(request["expression"], problem) for request, (_, problem) in answers if problem] == []
