"""``sharing-affinity verify``: try a driver on a cluster, with pods that share, wait, and take over."""

import argparse

lazy from sharing_affinity.cli._cluster import _outage
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import check_results
lazy from sharing_affinity.commands.verify import samples, trial
lazy from sharing_affinity.simulator.files import sources

_EPILOG = """\
examples:
  sharing-affinity verify --driver nic.example.com -f a.yaml b.yaml
  sharing-affinity verify --driver nic.example.com -f claims.yaml --yes
  sharing-affinity verify --driver dra.cpu

The files have claims, templates, or only the parameters for the driver. Two of
them must have different settings, which no other pod should use. The test uses
the DeviceClass, selectors, tolerations and capacity requests of the claims.

With one configuration or none, the command tests a key with a podLabel, or
else shareWithin. It chooses the labels and namespaces of its pods itself.

Exit code: 0 if the driver works, 1 if something is wrong or the test cannot
finish.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "verify",
        help="after you adopt a driver: try its devices with test pods",
        description="Start test pods on a shared device that is free. Check that pods with equal settings "
        "share the device, and that a pod with other settings waits for it. This takes about a minute. "
        "Everything is removed at the end.",
        epilog=_EPILOG,
    )
    add = parser.add_argument
    add("--driver", required=True, metavar="NAME", help="name of the DRA driver")
    _arguments.add_files(parser, "configurations for the driver", required=False)
    add("--device-class", metavar="NAME", help="DeviceClass to use (default: that of the claims)")
    add("--image", help="image of the pods, with the program sleep (default: the operator's)")
    add(
        "--yes",
        action="store_true",
        help="also allocate devices in use to a pod with other settings: does the driver refuse it?",
    )
    _arguments.add_output(parser)
    _arguments.add_cluster(parser, lease=True)


def run(args: argparse.Namespace) -> int:
    """0: the driver works; 1: a fault, or no result; 2: bad input; 3: no access to the cluster."""
    configs = samples.read(sources.files(args.filename, args.recursive), args.driver)
    options = {"device_class": args.device_class, "image": args.image, "yes": args.yes}
    findings = _outage.ask(args, lambda client: trial.check(client, args.driver, configs, **options))
    return check_results.show(findings, args.output, finished=findings[-1].check == trial.LAST_STEP)
