"""``sharing-affinity run``: the operator."""

import argparse
import os
import sys
from collections.abc import Callable
from typing import Any

from sharing_affinity.process._boolean_flags import OPTIONAL_VALUE
from sharing_affinity.process.command_errors import BAD_INPUT, FINDINGS, GOOD, NO_ACCESS, CommandError
lazy from sharing_affinity.api.gates import parse_gates
lazy from sharing_affinity.api.sharing.placeholders import Placeholders
lazy from sharing_affinity.cli._flags import _arguments, _preemption
lazy from sharing_affinity.cli._flags._arguments import duration, positive_duration, scoring_options
lazy from sharing_affinity.engine import Options
lazy from sharing_affinity.kube.client import AccessError
lazy from sharing_affinity.kube.errors import ApiError, NoAnswerError
lazy from sharing_affinity.process import logs, memory
lazy from sharing_affinity.runtime.app import kopf_app
lazy from sharing_affinity.runtime.leader.lease import Timing
lazy from sharing_affinity.runtime.preflight import UnfitServerError
lazy from sharing_affinity.runtime.settings import Settings

_DEFAULT = " (default: %(default)s)"
IN_POD_NAMESPACE = "/var/run/secrets/kubernetes.io/serviceaccount/namespace"

_EPILOG = """\
examples:
  sharing-affinity run                            as in the operator's pod
  sharing-affinity run --lock-preemption=close    also close locked devices
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Add the parser of ``run``. Defaults are those of `runtime.settings.Settings`."""
    parser = subparsers.add_parser(
        "run",
        help="run the operator",
        description="Run the operator until SIGTERM or SIGINT. Durations are written like 90s, 5m or 1d; a "
        "plain number is in seconds.",
        epilog=_EPILOG,
    )
    add_process(parser, "the Lease")
    add = parser.add_argument
    add(
        "--metrics-token-file",
        metavar="FILE",
        default="/etc/sharing-affinity/metrics/token",
        help="serve /metrics/namespaces to callers with the bearer token in this file" + _DEFAULT,
    )
    _arguments.add_schedulers(parser)
    _arguments.add_gates(parser)
    _arguments.add_rule_fences(parser)
    add(
        "--self-tainting-drivers",
        default="nic.sharingaffinity.dev,fpga.sharingaffinity.dev",
        metavar="NAME,...",
        help="let the API server refuse other allocators for these drivers, which taint their own devices; "
        "a driver with a SharingAffinityDriver needs no entry" + _DEFAULT,
    )
    add(
        "--pod-conditions",
        **OPTIONAL_VALUE,
        default=True,
        help="set conditions on pods that wait: the reason, and the closed devices (default: true)",
    )

    add = parser.add_argument_group("leader election").add_argument
    add(
        "--leader-elect",
        action=argparse.BooleanOptionalAction,
        default=True,
        help="write only while holding the Lease (default: true)",
    )
    add(
        "--lease-name",
        metavar="NAME",
        default="sharing-affinity-operator",
        help="name of the Lease" + _DEFAULT,
    )
    add(
        "--identity",
        metavar="ID",
        help="holder identity, unique per process (default: host, pid, random part)",
    )
    _duration(add, "--lease-duration", "15s", "replace a leader that has not renewed the Lease for this long")
    _duration(add, "--renew-deadline", "10s", "stop writing if the Lease cannot be renewed for this long")
    _duration(add, "--retry-period", "2s", "time between attempts to acquire or renew the Lease")

    add = parser.add_argument_group("API server").add_argument
    add(
        "--kube-api-qps",
        type=positive(float),
        default=50.0,
        metavar="N",
        help="maximum requests per second for claims; views and Events use what claims leave over" + _DEFAULT,
    )
    add(
        "--kube-api-burst",
        type=positive(int),
        default=100,
        metavar="N",
        help="maximum requests at once, above the rate" + _DEFAULT,
    )
    add(
        "--concurrency",
        type=positive(int),
        default=16,
        metavar="N",
        help="maximum simultaneous claim writes per namespace" + _DEFAULT,
    )
    _duration(add, "--write-timeout", "8s", "maximum time for one write", positive_duration)
    _duration(
        add, "--watch-silence", "75s", "reconnect a watch that has been silent this long", positive_duration
    )
    _duration(
        add,
        "--stale-after",
        "100s",
        "stop allocating when a watch has been silent this long",
        positive_duration,
    )
    _duration(
        add,
        "--audit-interval",
        "10m",
        "time between comparisons of memory with the API server, and between searches for unused templates",
    )
    add("--strict-audit", action="store_true", help=argparse.SUPPRESS)

    group = parser.add_argument_group("decisions")
    _arguments.add_extractor_errors(group)
    _arguments.add_scoring(group)
    add = group.add_argument
    _duration(
        add,
        "--grace",
        "2m",
        "release an unused allocation after this long if another pod needs the device; also stop packing "
        "onto a device whose pods have not started for this long",
    )
    _duration(add, "--fence-settle", "10s", "use a device only after it has been tainted this long")
    _duration(add, "--cool-down", "30s", "after deallocation, reallocate only on the same node for this long")
    _duration(
        add,
        "--exclusion",
        "1m",
        "avoid a node for this long after kube-scheduler deallocated the claim there; doubles each time",
    )

    group = parser.add_argument_group("preemption of locks")
    _preemption.add_mode(group)
    _preemption.add_times(group)

    add = parser.add_argument_group("node groups").add_argument
    add(
        "--placeholder-namespace",
        metavar="NAME",
        default="sharing-affinity-placeholders",
        help="namespace of the placeholder pods of SharingAffinityNodeGroups" + _DEFAULT,
    )
    add(
        "--placeholder-image",
        metavar="IMAGE",
        default="registry.k8s.io/pause:3.10",
        help="image of these pods" + _DEFAULT,
    )


def add_process(parser: argparse.ArgumentParser, kept: str) -> None:
    """Add the flags of both operator and webhook. ``kept`` are their objects in the namespace."""
    _arguments.add_cluster(parser)
    add = parser.add_argument
    add("--namespace", help=f"namespace of {kept} (default: the pod's own, or sharing-affinity-system)")
    add(
        "--http",
        type=address,
        default=":8080",
        metavar="HOST:PORT",
        help="address of /healthz, /readyz and /metrics; no host: all IPv4 and IPv6 addresses; "
        "empty: none" + _DEFAULT,
    )
    add(
        "--log-format",
        choices=("auto", "json", "text"),
        default="auto",
        help="auto: text on a terminal, else json",
    )
    add(
        "--log-level",
        choices=("debug", "info", "warning", "error"),
        default="info",
        help="minimum log level" + _DEFAULT,
    )


def _duration(
    add: Callable[..., object], flag: str, default: str, text: str, kind: Callable[[str], float] | None = None
) -> None:
    add(flag, type=kind or duration, default=default, metavar="TIME", help=text + _DEFAULT)


def positive[T: (int, float)](kind: Callable[[str], T]) -> Callable[[str], T]:
    """Parse a number above zero."""

    def number(text: str) -> T:
        value = kind(text)
        if not value > 0:
            raise argparse.ArgumentTypeError(f"must be more than 0, not {text}")
        return value

    return number


def address(text: str) -> str:
    """Parse ``host:port``, or an empty text."""
    port = text.rpartition(":")[2]
    if text and not (port.isdecimal() and int(port) <= 65535):
        raise argparse.ArgumentTypeError(f"must be HOST:PORT, not {text!r}")
    return text


def run(args: argparse.Namespace) -> int:
    """Run the operator. Exit codes: 2 bad flags, 3 no access or an unsuitable server, 1 failure."""
    if (args.lock_preemption == "evict" or args.repack) and not args.pod_conditions:
        raise CommandError(
            f"{'--repack=true' if args.repack else '--lock-preemption=evict'} needs --pod-conditions=true: a "
            "condition of the waiting pod stores the progress, so that a restart repeats no eviction"
        )
    try:
        gates: dict[str, Any] = parse_gates(args.feature_gates)
        settings = Settings(
            engine=Options(
                **gates,
                **scoring_options(args),
                **_preemption.options(args),
                store_plans=args.pod_conditions,
                scheduler_names=frozenset(filter(None, args.scheduler_names.split(","))),
                rule_fences=args.rule_fences,
                fence_settle=args.fence_settle,
                cool_down=args.cool_down,
                exclusion=args.exclusion,
                grace=args.grace,
                memory=memory.budget(),
                withhold_failing=args.extractor_errors == "withhold",
            ),
            kubeconfig=args.kubeconfig,
            context=args.context,
            impersonation=_arguments.impersonation(args),
            namespace=args.namespace or own_namespace(),
            lease_name=args.lease_name,
            identity=args.identity or "",
            leader_elect=args.leader_elect,
            lease=Timing(args.lease_duration, args.renew_deadline, args.retry_period),
            qps=args.kube_api_qps,
            burst=args.kube_api_burst,
            concurrency=args.concurrency,
            write_timeout=args.write_timeout,
            watch_silence=args.watch_silence,
            stale_after=args.stale_after,
            audit_interval=args.audit_interval,
            pod_conditions=args.pod_conditions,
            placeholders=Placeholders(args.placeholder_namespace, args.placeholder_image),
            http=args.http,
            metrics_token_file=args.metrics_token_file,
            strict_audit=args.strict_audit,
            self_tainting_drivers=frozenset(args.self_tainting_drivers.replace(",", " ").split()),
        )
    except ValueError as error:
        raise CommandError(str(error)) from error
    logs.configure(args.log_format, args.log_level)
    allow_any_user()
    return _serve(settings)


def allow_any_user() -> None:
    """Give kopf an identity, which it needs only for peering. Otherwise kopf looks up the user's name, and
    fails under a UID that is not in /etc/passwd."""
    os.environ.setdefault("POD_ID", "sharing-affinity")


def _serve(settings: Any) -> int:
    try:
        kopf_app.main(settings)
    except (AccessError, UnfitServerError, ApiError, NoAnswerError) as error:
        for line in str(error).splitlines():
            print(f"sharing-affinity run: {line}", file=sys.stderr)
        return NO_ACCESS
    except OSError as error:
        print(f"sharing-affinity run: {error}", file=sys.stderr)
        return BAD_INPUT
    except Exception as error:
        print(f"sharing-affinity run: ended: {type(error).__name__}: {error}", file=sys.stderr)
        return FINDINGS
    return GOOD


def own_namespace() -> str:
    """The namespace of this pod. Outside of a cluster, that of the manifests."""
    try:
        with open(IN_POD_NAMESPACE, encoding="utf-8") as file:  # noqa: PTH123 - one line, read once
            return file.read().strip()
    except OSError:
        return "sharing-affinity-system"
