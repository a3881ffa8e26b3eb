"""``sharing-affinity preflight``: whether a cluster can have sharing affinity, before it is installed or
upgraded, and what a SharingAffinityDriver or a changed DeviceClass would do to its workloads.

The operator makes some of these checks again when it starts; ``doctor`` is for a driver that does not work.
"""

import argparse
import re
from collections.abc import Awaitable, Callable
lazy from dataclasses import replace

lazy from sharing_affinity.checks.findings import CheckResult
lazy from sharing_affinity.cli._cluster import _access, _outage
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import check_results
lazy from sharing_affinity.commands.cluster import leadership
lazy from sharing_affinity.commands.cluster.reader import ClusterReader
lazy from sharing_affinity.commands.cluster.rights import Denied
lazy from sharing_affinity.commands.preflight import adoption, cluster, workloads
lazy from sharing_affinity.engine import Options
lazy from sharing_affinity.kube.client import Client

type Check = Callable[[ClusterReader], Awaitable[list[CheckResult]]]

_EPILOG = """\
examples:
  sharing-affinity preflight
  sharing-affinity preflight --context production -o json
  helm template CHART -n NAMESPACE --kube-version 1.36.0 |
    sharing-affinity preflight --manifests -
  sharing-affinity preflight -f driver.yaml

Exit code: 0 if nothing is wrong, 1 if something is.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "preflight",
        help="before you install, upgrade or adopt a driver: check the cluster",
        description="Check a cluster before an install or upgrade: Kubernetes version, feature gates, your "
        "permissions, rules and quotas that would stop the pods, container runtimes, and claims that the "
        "admission policies refuse. With -f or -k, list each workload that would wait if the "
        "SharingAffinityDrivers and DeviceClasses of the files were applied, also if it has no pod now, with "
        "the remedy, and what the conversion of extended resources would break. It also says what doctor "
        "would say about these drivers afterwards. Nothing is changed.",
        epilog=_EPILOG,
    )
    parser.add_argument(
        "-n",
        "--namespace",
        type=_namespace,
        default="sharing-affinity-system",
        help="namespace of the install, unless --manifests names one (default: %(default)s)",
    )
    parser.add_argument(
        "--manifests",
        action="append",
        default=[],
        metavar="FILE",
        help="check the pods of this output of helm template or kubectl kustomize; - for standard input; "
        "repeatable (default: the pods of the default install)",
    )
    _arguments.add_manifests(
        parser,
        "check these SharingAffinityDrivers or DeviceClasses instead of an install; ResourceClaimTemplates "
        "and node groups beside them count as applied",
    )
    _arguments.add_strict(parser)
    _arguments.add_output(parser)
    _arguments.add_cluster(parser, lease=True)
    _arguments.operator_group(parser).add_argument(
        "--scheduler-names",
        metavar="NAME,...",
        help="the schedulers whose pods the operator serves (default: the setting in --manifests, or of the "
        "operator)",
    )


def _namespace(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", text):
        raise argparse.ArgumentTypeError(f"must be the name of a namespace, not {text!r}")
    return text


def run(args: argparse.Namespace) -> int:
    """0: nothing is wrong; 1: something is; 2: bad manifests; 3: no access to the cluster."""
    checks = [_install(args)] if args.manifests or not args.filename else []
    checks += [_adoption(args)] if args.filename else []
    findings = _access.ask(args, lambda client: _check_all(client, checks, args.lease))
    if denied := ", ".join(dict.fromkeys(f.check for f in findings if isinstance(f, Denied))):
        check_results.show_partial(
            findings, args.output, f"your permissions do not allow these checks: {denied}", wrap=True
        )
    return check_results.show(findings, args.output, wrap=True, strict=args.strict)


async def _check_all(client: Client, checks: list[Check], lease: str | None) -> list[CheckResult]:
    reader = ClusterReader(client)
    findings = [finding for check in checks for finding in await check(reader)]
    if lease or await leadership.is_installed(client):  # before an install, no leader is expected
        await _outage.warn(client, lease)
    return findings


def _install(args: argparse.Namespace) -> Check:
    install = workloads.read(args.manifests, args.namespace)

    async def check(reader: ClusterReader) -> list[CheckResult]:
        served = workloads.schedulers(install) if args.scheduler_names is None else None
        served = served or (await _options(reader.client, args)).scheduler_names
        return await cluster.check(reader, install, served, args.lease)

    return check


def _adoption(args: argparse.Namespace) -> Check:
    proposal = adoption.read(args.filename, args.recursive)

    async def check(reader: ClusterReader) -> list[CheckResult]:
        return await adoption.check(reader, proposal, await _options(reader.client, args), args.lease)

    return check


async def _options(client: Client, args: argparse.Namespace) -> Options:
    options = await leadership.options(client, args.lease)
    if args.scheduler_names is None:
        return options
    return replace(options, scheduler_names=frozenset(filter(None, args.scheduler_names.split(","))))
