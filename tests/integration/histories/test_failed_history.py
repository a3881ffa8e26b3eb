"""A history that fails leaves what is needed to find the cause."""

import pytest
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.operator import SHIPPED, Operator

from e2e import paths

pytestmark = [pytest.mark.integration, pytest.mark.long]


async def test_the_whole_log_of_each_operator_is_kept(monkeypatch, tmp_path, capsys):
    async def fail_after_a_restart():
        with cluster_with_priorities() as parts, Operator(*parts, SHIPPED) as operator:
            async with operator.stopped(kill=True):
                pass
            pytest.fail("a promise is broken")

    monkeypatch.setattr(paths, "logs_dir", tmp_path.joinpath)
    with pytest.raises(pytest.fail.Exception):
        await fail_after_a_restart()
    (folder,) = tmp_path.iterdir()
    assert str(folder) in capsys.readouterr().out
    assert (folder / "operator.log").read_text().count('"event": "allocating"') == 2
