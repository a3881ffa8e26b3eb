"""The options of a cluster, the same for every backend."""

from dataclasses import dataclass
from pathlib import Path

from e2e import versions


@dataclass(frozen=True, slots=True)
class Options:
    """The options of `up`.

    `nodes` is the number of real nodes, 0 for a control plane alone. `feature_gates` ("A=true,B=false") goes
    to every component, `runtime_config` to the API server. `controllers` (local only): None starts a few for
    `nodes=0` and all otherwise, ("*",) starts all. `scheduler_qps` (local only): requests per second of
    kube-scheduler. `admission_config` (local only): the file with the API server's AdmissionConfiguration.
    `definitions` (local only): files with CRDs to apply before the garbage collector starts, which looks for
    new kinds only every 30 s. `default_controller_qps` (local only): kube-controller-manager keeps its own
    request limit.
    """

    name: str = "default"
    kubernetes: str = versions.DEFAULT_MINOR
    nodes: int = 2
    feature_gates: str = ""
    runtime_config: str = ""
    controllers: tuple[str, ...] | None = None
    scheduler_qps: int = 1000
    admission_config: str = ""
    definitions: tuple[Path, ...] = ()
    default_controller_qps: bool = False
