"""cel-go's answers, committed: every row of values, kinds of errors, estimates and costs. Needs no Go."""

from pathlib import Path

import pytest
from differential import goldens
from differential.cel_compare import Engine


@pytest.mark.parametrize("path", [goldens.GOLDEN, goldens.LIBRARIES], ids=lambda path: path.stem)
def test_answers_as_cel_go_does(path: Path) -> None:
    engine, golden = Engine(), goldens.load(path)
    wrong = []
    for row in golden["rows"]:
        mine = engine.ask({**row, "object": golden["objects"][row["set"]]})
        problem = engine.problem(row, mine, row)
        if problem is not None:
            wrong.append(f"{row['env']} {row['set']} {row['expression']}: {problem}")
    assert len(golden["rows"]) > 700
    assert not wrong, "\n".join(wrong)
