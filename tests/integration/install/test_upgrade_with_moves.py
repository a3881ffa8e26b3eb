"""The steps of docs/tasks/upgrade.md leave no move open that 0.8.0 has begun, and begin none."""

from contextlib import ExitStack

import pytest
from compatibility import manual
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.history import History
from harness.control_plane.operator import command, eventually, rights_on_pods
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop
from harness.control_plane.version_changes import APPLY, UPGRADE, Installation
from harness.real_controllers.moves import is_released
from harness.real_controllers.progress import fewest_replicas, is_available

from e2e import revisions
from e2e.product import ROOT

pytestmark = pytest.mark.integration
MOVES_BY_DEFAULT = "5143859c"
FINISH = "`sharing-affinity rebalance --max-moves=0`"


def lines_about_moves(cluster, name):
    return [line for line in command(cluster.kubeconfig, name).stdout.splitlines() if " moves " in line]


@pytest.mark.parametrize(
    "install", [APPLY, pytest.param(UPGRADE, marks=pytest.mark.long)], ids=["kubectl", "helm"]
)
def test_upgrade_leaves_no_open_move(tmp_path, install):
    old = revisions.extract(MOVES_BY_DEFAULT, tmp_path)
    (finish,) = manual.steps("Finish open moves")
    with cluster_with_priorities(installed=False) as (cluster, _), ExitStack() as operators:
        installation = Installation(cluster, operators, "--cool-down=1")
        installation.change_to(old, install)
        with contest(cluster) as stage:
            shop = Shop(stage)
            stage.declare(TIER, allocationPolicy="Spread")
            shop.kubectl("wait", "--for=condition=Ready", f"sad/{stage.driver}", "--timeout=1m")
            shop.serve("Deployment", "chat", 3)
            before = set(shop.pods("chat"))
            assert lines_about_moves(cluster, "preflight") == []

            with History(cluster.kubeconfig, stage.namespace, pods=True) as history:
                # The later tier needs two GPUs, so one move is open and a second one would help.
                stage.starting = False
                reports = apps.workload("Deployment", "reports", "gpu", {}, replicas=5)
                reports["spec"]["template"]["metadata"]["labels"][LABEL] = "reports"
                shop.apply(reports)
                eventually("the move", lambda: sum("nodeName" in p["spec"] for p in chat(shop)) == 4)
                (blocking,) = lines_about_moves(cluster, "preflight")
                (released,) = filter(is_released, chat(shop))
                assert blocking.startswith("wrong")
                assert released["metadata"]["name"] in blocking
                assert FINISH in blocking

                installation.change_to(ROOT, install)
                assert rights_on_pods(cluster) == set()
                stage.starting = True
                eventually("the Event", lambda: FINISH in unfinished(shop))
                assert FINISH in "".join(lines_about_moves(cluster, "doctor"))
                assert sum(map(is_available, chat(shop))) == 4

                installation.run(finish)
                eventually("the later tier", lambda: sum(map(is_available, shop.pods().values())) == 4)
                stage.until_later_turn()

            assert before - set(shop.pods("chat")) == {released["metadata"]["uid"]}
            assert not any(map(is_released, chat(shop)))
            assert (history.problem, fewest_replicas(history, "chat", 3)) == ("", 3)
            assert lines_about_moves(cluster, "doctor") == lines_about_moves(cluster, "preflight") == []
            installation.run(finish)


def chat(shop):
    return shop.pods("chat").values()


def unfinished(shop):
    return "".join(event["note"] for event in shop.stage.events("chat", "MoveUnfinished"))
