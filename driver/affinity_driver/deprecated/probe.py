"""``affinity-driver probe``: call the driver through its sockets, as the kubelet would."""

import sys
from pathlib import Path

import grpc

from affinity_driver.kubeletplugin.sockets import REGISTERED, live_instances
from affinity_driver.probes import call_driver


def probe(directory: Path, timeout: float, name: str | None = None, registered: bool = False) -> int:
    """Return exit code 0 if the driver answers, otherwise 1.

    During an upgrade two processes run, and ``name`` selects one. With ``registered``, the kubelet must have
    accepted it.
    """
    instances = live_instances(directory, name)
    if not instances:
        return _fail(f"no running instance in {directory}")
    for instance in instances:
        try:
            call_driver(instance, timeout)
        except grpc.RpcError as error:
            return _fail(f"{instance.endpoint}: {error}")
        if registered and instance.registration != REGISTERED:
            return _fail(f"not registered: {instance.registration or 'the kubelet has not answered yet'}")
        print(f"{directory.name} answers at {instance.endpoint}")
    return 0


def _fail(message: str) -> int:
    print(f"affinity-driver: {message}", file=sys.stderr)
    return 1
