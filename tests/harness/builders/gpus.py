"""Shareable GPUs in the shapes that NVIDIA's driver and dra-example-driver publish."""

from harness.builders import objects as o


def amount(value, default, least):
    limits = {"min": least, "max": value, "step": least}
    return {"value": value, "requestPolicy": {"default": default, "validRange": limits}}


def by_memory(count):
    """As NVIDIA's driver with ``consumableShares: memory``: the default request takes a whole GPU."""
    return [
        {
            "name": f"gpu-{number}",
            "allowMultipleAllocations": True,
            "attributes": {"type": {"string": "gpu"}, "uuid": {"string": f"GPU-{number}"}},
            "capacity": {"memory": amount("80Gi", "80Gi", "1Mi")},
        }
        for number in range(count)
    ]


def partitioned(count):
    """As dra-example-driver: each GPU whole and in four parts, which overlap. Returns counters, devices."""

    def device(gpu, name, part, **attributes):
        memory, compute = f"{80 // part}Gi", str(100 // part)
        counters = {"memory": {"value": memory}, "compute": {"value": compute}}
        return {
            "name": f"gpu-{gpu}-{name}",
            "allowMultipleAllocations": True,
            "attributes": {"index": {"int": gpu}, "driverVersion": {"version": "1.0.0"}, **attributes},
            "capacity": {"memory": amount(memory, memory, "1Gi"), "compute": amount(compute, compute, "1")},
            "consumesCounters": [{"counterSet": f"gpu-{gpu}", "counters": counters}],
        }

    whole = {"memory": {"value": "80Gi"}, "compute": {"value": "100"}}
    devices = []
    for gpu in range(count):
        devices += [device(gpu, f"partition-{part}", 4, partition={"int": part}) for part in range(4)]
        devices.append(device(gpu, "full", 1, full={"bool": True}))
    return [{"name": f"gpu-{gpu}", "counters": whole} for gpu in range(count)], devices


def slices(devices, counters=(), pool="node-a", driver=o.DRIVER):
    """The ResourceSlices of a pool. Counters have a slice of their own."""
    common = {"pool": pool, "driver": driver, "count": 2 if counters else 1}
    more = [o.device_slice(name=f"{pool}-counters", sharedCounters=counters, **common)] if counters else []
    return [o.device_slice(devices, **common), *more]
