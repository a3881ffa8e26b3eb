"""What happens to the first tier while a move is open. Its new pods do not get ready meanwhile."""

import json
import time
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from e2e.api import MERGE_PATCH
from e2e.errors import ApiError
from harness.control_plane.admission import refusing_to_evict
from harness.control_plane.operator import Site, eventually
from harness.later_tiers.kubelets import CRASH_LOOP, FAILED, Kubelets
from harness.real_controllers.moves import is_released
from harness.real_controllers.progress import is_available
from harness.real_controllers.record import name_of, node_of

FIRST = "tier-0"
LOADS = 3600
"""The progressDeadlineSeconds of each tier. So no trouble ends only because its move is overdue."""
_MOVE = "sharingaffinity.dev/move"


class Scene(NamedTuple):
    site: Site
    pods: Kubelets
    fail_over: Callable[[], None]

    def kubectl(self, *words):
        return self.site.cluster.kubectl("-n", self.site.namespace, *words)

    def until_given_back(self, old):
        def is_back():
            return any(name_of(pod) == name_of(old) and not is_released(pod) for pod in self.pods.live())

        eventually(f"the undo for {name_of(old)}", is_back)


def is_loading(pods):
    """Tell whether a move is open whose new pod has its node."""
    return bool(pods.released() and _loading(pods))


def _loading(pods):
    return [pod for pod in pods.live(FIRST) if node_of(pod) and not is_available(pod)]


def _close_budget(scene):
    scene.kubectl("create", "pdb", "strict", f"--selector=app={FIRST}", "--min-available=100")
    scene.pods.broken.clear()
    time.sleep(5)
    scene.kubectl("delete", "pdb", "strict")


def _never_get_ready(scene):
    """Spare the test the hour until a move is given up."""
    time.sleep(3)
    for pod in scene.pods.released():
        move = json.loads(pod["metadata"]["annotations"][_MOVE]) | {"deadline": 1}
        metadata = {
            "resourceVersion": pod["metadata"]["resourceVersion"],
            "annotations": {_MOVE: json.dumps(move)},
        }
        with suppress(ApiError):  # the move has ended
            path = scene.site.path("pod", name_of(pod))
            scene.site.cluster.request("PATCH", path, {"metadata": metadata}, content_type=MERGE_PATCH)
    time.sleep(3)


def _use_up_quota(scene):
    """The later moves find no room for a further pod, until the quota goes."""
    scene.kubectl("create", "quota", "full", "--hard=pods=1")
    scene.pods.broken.clear()
    time.sleep(5)
    scene.kubectl("delete", "quota", "full")


def _scale_up(scene):
    """The first tier fills two GPUs. Its further replicas get their nodes although no move can finish."""
    pods, replicas = scene.pods, 8
    scene.kubectl("scale", f"deployment/{FIRST}", f"--replicas={replicas}")

    def own():
        return [pod for pod in pods.live(FIRST) if not is_released(pod)]

    eventually("the further replicas", lambda: sum(map(bool, map(node_of, own()))) >= replicas)
    pods.broken.clear()
    eventually("all replicas", lambda: sum(map(is_available, own())) >= replicas)
    pods.replicas[FIRST] = replicas


def _crash(scene):
    old = scene.pods.released()[0]
    for pod in _loading(scene.pods):
        with suppress(ApiError):  # the undo has deleted it
            scene.pods.report(pod, CRASH_LOOP)
    scene.until_given_back(old)


def _load_slowly(scene):
    old = scene.pods.released()[0]
    assert json.loads(old["metadata"]["annotations"][_MOVE])["deadline"] > time.time() + 0.9 * LOADS
    time.sleep(5)
    assert name_of(old) in map(name_of, scene.pods.released())


def _fail_old_pod(scene):
    scene.pods.report(scene.pods.released()[0], FAILED)


def _guard_evictions(scene):
    old = scene.pods.released()[0]
    with refusing_to_evict(scene.site, name_of(old), all_pods=True):
        scene.pods.broken.clear()
        scene.until_given_back(old)


TROUBLES = {
    "none": lambda _: None,
    "failover": lambda scene: scene.fail_over(),
    "budget": _close_budget,
    "never ready": _never_get_ready,
    "quota": _use_up_quota,
    "scale-up": _scale_up,
    "crash": _crash,
    "slow": _load_slowly,
    "failed old pod": _fail_old_pod,
    "guard": _guard_evictions,
}
