"""Arguments of several commands. Standard library only."""

import argparse
import math
import re
from collections.abc import Sequence
from typing import Any

from sharing_affinity.process._boolean_flags import OPTIONAL_VALUE
lazy from sharing_affinity.api import parse_kubernetes_version
lazy from sharing_affinity.engine.types import ScoringStrategy
lazy from sharing_affinity.process.command_errors import CommandError
lazy from sharing_affinity.simulator.files.kustomize import Rendered

_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_SCHEDULERS = "default-scheduler,gke.io/optimize-utilization-scheduler"


def add_cluster(parser: argparse.ArgumentParser, *, lease: bool = False) -> None:
    """Add the flags for a cluster, as in kubectl. ``lease`` adds the flag that finds its operator."""
    group = parser.add_argument_group("cluster")
    group.add_argument(
        "--kubeconfig",
        metavar="FILE",
        help="kubeconfig file (default: $KUBECONFIG, ~/.kube/config, or the pod's ServiceAccount)",
    )
    group.add_argument(
        "--context", metavar="NAME", help="context of the kubeconfig (default: the current one)"
    )
    group.add_argument("--as", dest="as_user", metavar="USER", help="user or ServiceAccount to impersonate")
    group.add_argument(
        "--as-group", action="append", metavar="GROUP", help="group to impersonate (repeatable)"
    )
    group.add_argument("--as-uid", metavar="UID", help="UID to impersonate")
    if lease:
        group.add_argument(
            "--lease",
            type=lambda text: text and namespaced_name(text),
            metavar="NAMESPACE/NAME",
            help="the operator's Lease; empty without leader election (default: the installed one)",
        )


def operator_group(parser: argparse.ArgumentParser) -> argparse._ArgumentGroup:
    """Add the group for the flags of ``run`` that a command repeats. Call it last: few users need them."""
    return parser.add_argument_group("flags that imitate the operator")


def impersonation(args: argparse.Namespace) -> dict[str, Any]:
    """The fields of the kubeconfig's user that the flags of `add_cluster` replace."""
    flags = {"as": "as_user", "as-groups": "as_group", "as-uid": "as_uid"}
    return {field: value for field, flag in flags.items() if (value := vars(args).get(flag))}


def add_files(parser: argparse.ArgumentParser, what: str, required: bool = True) -> None:
    """Add the flags for files. The help text begins with ``what``."""
    parser.add_argument(
        "-f",
        "--filename",
        action="extend",
        nargs="+",
        required=required,
        default=None if required else [],
        metavar="FILE",
        help=f"{what} (YAML or JSON files, or directories; - for standard input; repeatable)",
    )
    add_recursive(parser)


def add_manifests(parser: argparse.ArgumentParser, what: str) -> None:
    """Add the flags for files and kustomizations. Both add to ``filename``, so their order counts."""
    add_files(parser, what, required=False)
    parser.add_argument(
        "-k",
        "--kustomize",
        dest="filename",
        action="append",
        type=_kustomization,
        default=[],
        metavar="DIR",
        help="read the output of `kubectl kustomize DIR` like a file of -f; needs kubectl (repeatable, also "
        "beside -f)",
    )


def _kustomization(text: str) -> str:
    if not text:
        raise argparse.ArgumentTypeError("must be a directory with a kustomization.yaml")
    return Rendered.of(text)


def require_files(args: argparse.Namespace) -> None:
    """Raise `CommandError` if the flags of `add_manifests` name no input."""
    if not args.filename:
        raise CommandError("no input; use -f FILE or -k DIR")


def add_recursive(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-R", "--recursive", action="store_true", help="read subdirectories, too")


def files_first(argv: Sequence[str]) -> list[str]:
    """Take words before the first flag for files, as in ``lint a.yaml -f b.yaml``."""
    return ["-f", *argv] if argv and (argv[0] == "-" or not argv[0].startswith("-")) else list(argv)


def add_kubernetes_version(parser: argparse.ArgumentParser, *, with_cluster: bool = True) -> None:
    default = "the cluster's; for files " if with_cluster else ""
    parser.add_argument(
        "--kubernetes-version",
        type=_kubernetes_version,
        metavar="VERSION",
        help=f"follow the rules of this Kubernetes, such as 1.38 (default: {default}1.37, or the newest "
        "kubelet among the Nodes if that is newer)",
    )


def _kubernetes_version(text: str) -> Any:
    try:
        return parse_kubernetes_version(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def add_gates(parser: argparse._ActionsContainer) -> None:
    parser.add_argument(
        "--feature-gates",
        default="",
        metavar="NAME=BOOL,...",
        help="DRASharingAffinity: allocate from affinity pools; DRASharingAffinityScoring: score nodes and "
        "prefer locked devices, instead of taking the first that fits (default: both true)",
    )


def add_scoring(parser: argparse._ActionsContainer) -> None:
    parser.add_argument(
        "--scoring-strategy",
        choices=("LeastStranded", "LeastAllocated", "MostAllocated"),
        metavar="NAME",
        help="LeastStranded fills the nodes that are in use, and leaves CPU and memory for their free "
        "devices; LeastAllocated prefers nodes with much free CPU and memory, MostAllocated those with "
        "little (default: LeastStranded, or LeastAllocated with --packing=false)",
    )
    parser.add_argument(
        "--packing",
        **OPTIONAL_VALUE,
        help="prefer nodes where a pod locks no further device (default: true)",
    )
    parser.add_argument(
        "--clean-reserve",
        type=share,
        metavar="SHARE",
        help="spread replicas by default only while this share of the usable devices stays clean, "
        "from 0 to 1 (default: 0.5)",
    )
    parser.add_argument(
        "--spread-devices",
        type=whole_number,
        metavar="NUMBER",
        help="spread a workload's replicas by default over at most this many nodes, and over no device that "
        "a pending pod needs; 0 lifts both limits (default: 3)",
    )


def scoring_options(args: argparse.Namespace) -> dict[str, Any]:
    """The engine's options for those flags of `add_scoring` that were given."""
    flags = vars(args)
    names = ("packing", "clean_reserve", "spread_devices")
    given = {name: flags[name] for name in names if flags.get(name) is not None}
    if flags.get("scoring_strategy"):
        given["scoring_strategy"] = ScoringStrategy(args.scoring_strategy)
    return given


def whole_number(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,9}", text):
        raise argparse.ArgumentTypeError(f"must be a whole number, such as 3, not {text!r}")
    return int(text)


def share(text: str) -> float:
    if not re.fullmatch(r"\d*\.?\d+", text) or float(text) > 1:
        raise argparse.ArgumentTypeError(f"must be a number from 0 to 1, such as 0.25, not {text!r}")
    return float(text)


def add_schedulers(parser: argparse._ActionsContainer) -> None:
    parser.add_argument(
        "--scheduler-names",
        default=_SCHEDULERS,
        metavar="NAME,...",
        help="allocate for pods with these schedulerNames; list only schedulers that bind a pod to the "
        "node of its allocated claims, so never KAI "
        f"(default: {_SCHEDULERS})",
    )


def add_extractor_errors(parser: argparse._ActionsContainer) -> None:
    parser.add_argument(
        "--extractor-errors",
        choices=("abort", "withhold"),
        default="abort",
        help="if an extractor fails on a claim: abort the allocation of its pod, or withhold the pool from "
        "the claim and try others (default: abort)",
    )


def add_rule_fences(parser: argparse._ActionsContainer) -> None:
    parser.add_argument(
        "--rule-fences",
        action="store_true",
        help="count DeviceTaintRules of beta versions as fences, too (Kubernetes 1.36 with the feature gate)",
    )


def add_strict(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--strict", action="store_true", help="exit with 1 also for a warning")


def add_output(parser: argparse.ArgumentParser, wide: str = "") -> None:
    """Add the flag for the output format. ``wide`` describes that format, if there is one."""
    forms = ["table", *(["wide"] if wide else []), "json", "yaml"]
    more = f"; wide {wide}" if wide else ""
    parser.add_argument(
        "-o",
        "--output",
        choices=forms,
        default="table",
        metavar="FORM",
        help=f"{', '.join(forms)} (default: table){more}",
    )


def namespaced_name(text: str) -> str:
    """An argument's type: ``NAMESPACE/NAME``."""
    if not re.fullmatch(r"[^/]+/[^/]+", text):
        raise argparse.ArgumentTypeError("must be NAMESPACE/NAME")
    return text


def duration(text: str) -> float:
    """An argument's type: ``90d``, ``1h30m``, ``10`` (seconds)."""
    try:
        return float(text)
    except ValueError:
        pass
    parts = re.findall(r"(\d+(?:\.\d+)?)(ms|[smhd])", text)
    if not parts or "".join(number + unit for number, unit in parts) != text:
        raise argparse.ArgumentTypeError(f'must be a duration like 30s, 5m or 90d, not "{text}"')
    return sum(float(number) * (0.001 if unit == "ms" else _UNITS[unit]) for number, unit in parts)


def positive_duration(text: str) -> float:
    """An argument's type: a duration above zero."""
    value = duration(text)
    if not value > 0:
        raise argparse.ArgumentTypeError(f"must be more than 0, not {text}")
    return value


def time_limit(text: str) -> float:
    """An argument's type: a finite duration, or zero."""
    seconds = duration(text)
    if not 0 <= seconds < math.inf:
        raise argparse.ArgumentTypeError(f'must be 0 or a duration like 30s or 5m, not "{text}"')
    return seconds
