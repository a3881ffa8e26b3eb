"""The ``affinity-driver`` command.

Exit codes: 0 good, 1 something is wrong (``doctor``, ``check``), 2 bad input, 3 no access to the
API server or to the node's folders.

``run`` and ``doctor`` import gRPC only when they start. So the other commands work without the extra
``driver``.
"""

import argparse
import contextlib
import os
import queue
import re
import signal
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import structlog

from sharing_affinity import __version__
from sharing_affinity.process._boolean_flags import BooleanParser
from sharing_affinity.process.terminal import escaped_output, safe_message
lazy from sharing_affinity.simulator.files import documents

from . import _command, node_status
from .hardware import MockDevices, boot_id
from .kube import AccessError, KubeClient, Login
from .kubeletplugin.sockets import SocketPathError
from .logs import configure
from .profiles import ProfileError, ProfileOptions, find
from .profiles.checked import CheckedProfile, MistakeError
from .profiles.definition import create, driver_name
from .publish.preview import EXAMPLE_NODE, preview
from .publish.slices import Pool, problems
lazy from . import doctor, probes
lazy from .check import check
lazy from .driver import Driver, DriverOptions, instance_name

GOOD, WRONG, BAD_INPUT, NO_ACCESS = 0, 1, 2, 3


def parser() -> argparse.ArgumentParser:
    top: argparse.ArgumentParser = BooleanParser(
        prog="affinity-driver",
        description="A DRA driver for devices that pods share. Its profile describes the hardware.",
    )
    top.add_argument(
        "--version", action="version", version=f"%(prog)s {__version__}", help="show the version and exit"
    )
    commands = top.add_subparsers(dest="command", required=True, metavar="COMMAND")

    run = commands.add_parser(
        "run", help="publish this node's devices and serve the kubelet", allow_abbrev=False
    )
    _command.add_driver(run)
    _add_node(run)
    _add_devices(run)
    add = run.add_argument
    add(
        "--program-seconds",
        type=float,
        metavar="SECONDS",
        help="time to program a simulated device (default: the profile's)",
    )
    add("--no-affinity", action="store_true", help="let kube-scheduler share the devices freely")
    settle = "after tainting devices in use, publish extractors this much later (default: %(default)g)"
    add("--fence-settle", type=float, default=30.0, metavar="SECONDS", help=settle)
    add("--no-publish", action="store_true", help="do not publish slices")
    add(
        "--publish-unregistered",
        action="store_true",
        help="publish slices before the kubelet accepts the driver",
    )
    add("--metrics-port", type=int, default=0, help="port for /metrics, /healthz and /readyz (default: none)")
    add(
        "--metrics-address",
        default="127.0.0.1",
        help="address for --metrics-port; empty: all IPv4 and IPv6 addresses (default: %(default)s)",
    )
    add(
        "--log-format",
        choices=["auto", "json", "console"],
        default="auto",
        help="log format (default: %(default)s)",
    )
    levels = ["debug", "info", "warning", "error"]
    add("--log-level", choices=levels, default="info", help="minimum log level (default: %(default)s)")
    run.set_defaults(function=_run)

    status = commands.add_parser("status", help="show devices and prepared claims on this node")
    _command.add_driver(status)
    status.add_argument(
        "-o", "--output", choices=["table", "json"], default="table", help="output format (default: table)"
    )
    status.set_defaults(function=_status)

    examine = commands.add_parser("doctor", help="find out why the driver does not work on this node")
    _command.add_driver(examine)
    _add_node(examine)
    examine.add_argument(
        "-o", "--output", choices=["table", "json"], default="table", help="output format (default: table)"
    )
    examine.set_defaults(function=_doctor)

    slices = commands.add_parser("slices", help="print a profile's slices and class, for lint and simulate")
    _command.add_profile(slices)
    _add_devices(slices)
    add = slices.add_argument
    add("--device-class", metavar="NAME", help="name of the DeviceClass (default: the driver's name)")
    add("--node-name", help="a Node of your own files (default: also print an example Node)")
    slices.set_defaults(function=_slices)

    check = commands.add_parser("check", help="find the configs in manifests that the driver would refuse")
    _command.add_profile(check)
    check.add_argument(
        "-f",
        "--filename",
        action="extend",
        nargs="+",
        required=True,
        metavar="FILE",
        help="file or folder with DeviceClasses, ResourceClaims and templates, or - for standard input",
    )
    check.set_defaults(function=_check)
    return top


@escaped_output()
def main(argv: Sequence[str] | None = None) -> int:
    arguments = parser().parse_args(argv)
    code: int = GOOD
    try:
        code = arguments.function(arguments)
        sys.stdout.flush()
    except ProfileError as error:
        return _command.fail(error, BAD_INPUT)
    except BrokenPipeError:  # the reader (head, less) has closed the pipe
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return code


def _add_node(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("--node-name", default=os.environ.get("NODE_NAME"), help="name of this node (default: $NODE_NAME)")
    add(
        "--kubeconfig",
        type=Path,
        help="kubeconfig file (default: $KUBECONFIG, ~/.kube/config, the pod's account)",
    )
    add("--context", metavar="NAME", help="context of the kubeconfig (default: the current one)")
    add(
        "--cdi-dir",
        type=Path,
        default=Path("/var/run/cdi"),
        help="the runtime's CDI directory (default: %(default)s)",
    )


def _add_devices(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("--devices", type=_positive, default=2, help="number of simulated devices (default: %(default)s)")
    add("--slots", type=_positive, help="claims that can share a device (default: the profile's default)")
    # It has no effect: pkey is always a key of the NIC. A DaemonSet that names the flag must still start.
    add("--pkey", action="store_true", help=argparse.SUPPRESS)


def _positive(text: str) -> int:
    number = int(text)
    if number < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return number


def _run(arguments: argparse.Namespace) -> int:
    configure(arguments.log_format, arguments.log_level)
    log = structlog.get_logger("affinity_driver")
    if not arguments.node_name:
        return _command.fail("set --node-name or $NODE_NAME", BAD_INPUT)
    a = arguments
    options = DriverOptions(
        profile=a.profile,
        node=a.node_name,
        kubelet_root=a.kubelet_root_dir.absolute(),
        cdi=a.cdi_dir.absolute(),
        driver=a.driver_name,
        instance=instance_name(),
        affinity=not a.no_affinity,
        publish=not a.no_publish,
        wait_for_kubelet=not a.publish_unregistered,
        profile_options=ProfileOptions(a.devices, a.slots, a.program_seconds),
        fence_settle=a.fence_settle,
    )
    signals: queue.SimpleQueue[int] = queue.SimpleQueue()  # unlike an Event, it is safe in a handler
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda received, _: signals.put(received))
    try:
        driver = Driver(options, _api(arguments))
        checks = {"/healthz": driver.unhealthy, "/readyz": driver.unready}
        # Before the driver: once it has started, the kubelet knows its sockets.
        stop_http = (
            probes.serve(a.metrics_address, a.metrics_port, driver.metrics.registry, checks)
            if a.metrics_port
            else lambda: None
        )
        driver.start()
    except AccessError as error:
        return _command.fail(error, NO_ACCESS)
    except SocketPathError as error:
        return _command.fail(error, BAD_INPUT)
    except (OSError, RuntimeError) as error:
        return _command.fail(f"cannot start: {error}", NO_ACCESS)
    # A signal that another thread receives does not end a wait, and only this thread runs the handler.
    while True:
        with contextlib.suppress(queue.Empty):
            signals.get(timeout=1.0)
            break
    log.info("stopping")
    driver.stop()
    stop_http()
    log.info("stopped")
    sys.stdout.flush()
    sys.stderr.flush()
    # Do not wait for threads that program slow devices: the next process finishes their work.
    os._exit(GOOD)


def _status(arguments: argparse.Namespace) -> int:
    directory, survives = _command.directory(arguments), find(arguments.profile).survives_reboot
    hardware = MockDevices(directory / "hardware", boot_id(), survives_reboot=survives)
    return node_status.show(directory, arguments.output, hardware)


def _doctor(arguments: argparse.Namespace) -> int:
    if not arguments.node_name:
        return _command.fail("set --node-name or $NODE_NAME", BAD_INPUT)
    directory, kind_class = _command.directory(arguments).absolute(), find(arguments.profile).name
    findings = doctor.examine(
        directory, arguments.cdi_dir.absolute(), kind_class, arguments.node_name, lambda: _api(arguments)
    )
    return doctor.show(list(findings), arguments.output)


def _slices(arguments: argparse.Namespace) -> int:
    configure("console", "critical")  # mistakes are printed below
    kind = find(arguments.profile)
    options = ProfileOptions(arguments.devices, arguments.slots)
    driver, node = driver_name(kind, arguments.driver_name), arguments.node_name or EXAMPLE_NODE
    mistakes: list[str] = []
    try:
        # What the profile prints must not become a part of the YAML.
        with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(sys.stderr):
            created = create(kind, options, MockDevices(Path(folder), ""))
            profile = CheckedProfile(created, lambda _, text: mistakes.append(text))
            devices, extractors = profile.devices(), profile.extractors()
            pool = Pool(driver, node, "", devices, extractors, keeps_setting=created.keeps_setting)
    except MistakeError as error:
        return _command.fail(error, BAD_INPUT)
    except (OSError, RuntimeError) as error:
        return _command.fail(f"cannot create {kind.__name__} on this machine: {error}", NO_ACCESS)
    if found := mistakes or problems(pool):
        return _command.fail("; ".join(dict.fromkeys(found)), BAD_INPUT)
    if not pool.devices:
        print("warning: the profile finds no devices on this machine", file=sys.stderr)
    print(preview(pool, arguments.device_class or driver, with_node=not arguments.node_name), end="")
    return GOOD


def _check(arguments: argparse.Namespace) -> int:
    configure("console", "critical")  # mistakes are printed below
    kind = find(arguments.profile)
    driver = driver_name(kind, arguments.driver_name)
    try:
        objects = documents.read(arguments.filename, say=lambda lines: documents.warn(map(_without_k, lines)))
        with tempfile.TemporaryDirectory() as folder:
            report = check(objects, create(kind, ProfileOptions(), MockDevices(Path(folder), "")), driver)
    except documents.InputError as error:
        print("\n".join(map(safe_message, error.lines)), file=sys.stderr)
        return BAD_INPUT
    except MistakeError as error:
        return _command.fail(error, BAD_INPUT)
    except (OSError, RuntimeError) as error:
        return _command.fail(f"cannot create {kind.__name__} on this machine: {error}", NO_ACCESS)
    if not report.checked:
        return _command.fail(
            f"the files have no DeviceClass, claim or template for driver {driver}; check --profile",
            BAD_INPUT,
        )
    for problem in report.problems:
        print(safe_message(problem))
    print(f"{report.checked} object(s) checked, {len(report.problems) or 'no'} problem(s) found")
    return WRONG if report.problems else GOOD


def _without_k(warning: str) -> str:
    """Reword the file reader's advice for a kustomization: this command has no ``-k``."""
    return re.sub(r"use -k (.*)", r"pipe `kubectl kustomize \1` to -f -", warning)


def _api(arguments: argparse.Namespace) -> KubeClient:
    return KubeClient(Login(arguments.kubeconfig, arguments.context))
