"""``sharing-affinity preflight``: whether a cluster can have sharing affinity, before it is installed or
upgraded.

The operator makes some of these checks again when it starts; ``doctor`` is for a driver that does not work.
"""

from __future__ import annotations

import argparse
import re

_EPILOG = """\
examples:
  sharing-affinity preflight
  sharing-affinity preflight --context production -o json
  helm template CHART -n NAMESPACE | sharing-affinity preflight --manifests -

Exit code: 0 if nothing is wrong, 1 if something is.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    from sharing_affinity.cli import _arguments

    parser = subparsers.add_parser(
        "preflight",
        help="check a cluster before an install or upgrade",
        description="Check a cluster before an install or upgrade: Kubernetes version, feature gates, your "
        "permissions, rules and quotas that would stop the pods, container runtimes, and claims that the "
        "admission policies refuse. Nothing is changed.",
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
    _arguments.add_output(parser)
    _arguments.add_cluster(parser)


def _namespace(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", text):
        raise argparse.ArgumentTypeError(f"must be the name of a namespace, not {text!r}")
    return text


def run(args: argparse.Namespace) -> int:
    """0: nothing is wrong; 1: something is; 2: bad manifests; 3: no access to the cluster."""
    from sharing_affinity.checks.preflight import cluster, workloads
    from sharing_affinity.cli import _access
    from sharing_affinity.cli._printing import check_results

    install = workloads.read(args.manifests, args.namespace)
    findings = _access.ask(args, lambda client: cluster.check(client, install))
    return check_results.show(findings, args.output)
