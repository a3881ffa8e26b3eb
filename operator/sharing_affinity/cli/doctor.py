"""``sharing-affinity doctor``: check whether sharing affinity works in a cluster.

``affinity-driver doctor`` checks the driver's own node.
"""

import argparse

lazy from sharing_affinity.checks.findings import UNKNOWN
lazy from sharing_affinity.cli._cluster import _access
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import check_results
lazy from sharing_affinity.commands.cluster.rights import Denied
lazy from sharing_affinity.commands.doctor import cluster
lazy from sharing_affinity.process.command_errors import CommandError

_EPILOG = """\
examples:
  sharing-affinity doctor
  sharing-affinity doctor --wait        after an installation
  sharing-affinity doctor --driver nic.example.com
  sharing-affinity doctor --driver nic.example.com --service-account drivers/nic

Verdicts: ok; warning (a risk); unknown (could not be checked); wrong.
In JSON and YAML, a warning has the verdict unknown; read severity instead.

Exit code: 0 if nothing is wrong, 1 if something is, 3 if your permissions allow
almost no check.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "doctor",
        help="after a change, or if something fails: check the installation",
        description="Check the API server, the operator's leader and version, admission policies, webhook, "
        "every driver, autoscalers and node groups, Kueue, and the nodes' container runtimes. "
        "Policies and webhook are tried with dry runs; nothing is changed. "
        "The example drivers also have 'affinity-driver doctor', which checks the node of a driver's pod.",
        epilog=_EPILOG,
    )
    parser.add_argument(
        "--driver", metavar="NAME", help="check this DRA driver (default: all with sharing affinity)"
    )
    parser.add_argument(
        "--service-account",
        type=_arguments.namespaced_name,
        metavar="NAMESPACE/NAME",
        help="also check the permissions of the driver's ServiceAccount",
    )
    parser.add_argument(
        "--wait",
        type=_arguments.time_limit,
        nargs="?",
        const=300.0,
        default=0.0,
        metavar="TIME",
        help="repeat the checks until nothing is wrong, and give up after this long (without a value: 5m)",
    )
    _arguments.add_strict(parser)
    _arguments.add_output(parser)
    _arguments.add_cluster(parser, lease=True)


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 no problems, 1 problems, 3 no access to the cluster."""
    if args.service_account and not args.driver:
        raise CommandError("--service-account needs --driver")
    findings = _access.ask(
        args,
        lambda client: cluster.until_healthy(
            lambda: cluster.check(client, args.driver, args.service_account, args.lease),
            args.wait,
            strict=args.strict,
        ),
    )
    if any(isinstance(finding, Denied) and finding.check == "drivers" for finding in findings):
        unknown = sum(finding.verdict == UNKNOWN for finding in findings)
        gap = (
            f"almost nothing could be checked with your permissions ({unknown} of {len(findings)} results "
            "are unknown), so this does not show that sharing affinity works. Ask an administrator who has "
            f"ClusterRole {_access.ADMIN_ROLE}. {_access.IN_ONE_NAMESPACE}"
        )
        check_results.show_partial(findings, args.output, gap)
    return check_results.show(findings, args.output, strict=args.strict)
