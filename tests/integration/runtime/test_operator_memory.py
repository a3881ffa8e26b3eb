"""One tenant's odd claims, and an operator with little memory: it goes on for everybody.

The process runs in a control group of its own, as in a container.
"""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.control_plane.operator import Json, Process, Site, eventually, running
from harness.machines.cgroups import limited

pytestmark = [pytest.mark.integration, pytest.mark.long]

LIMIT = 192 << 20
CLAIMS, REQUESTS = 24, 4


@pytest.fixture(scope="module")
def operator(kubeconfig: Path) -> Iterator[Process]:
    with limited(LIMIT) as wrapper, running(kubeconfig, "--fence-settle", "0.2", wrapper=wrapper) as process:
        yield process


def selector(number: int) -> Json:
    """A selector of 10 KiB that no other request has. Compiled, it takes almost 2 MiB."""
    return {"cel": {"expression": f"{number} >= 0 && " + " && ".join(["(1<2)"] * 1100)}}


def test_all_claims_are_allocated_when_large_selectors_together_exceed_the_memory_limit(
    operator: Process, site: Site
) -> None:
    """All of them together are larger than the limit. Their pods are served, and others meanwhile."""
    site.publish(site.node("n1"), slots=1000)
    slowest = 0.0
    for index in range(CLAIMS):
        spec = site.claim_spec()
        spec["devices"]["requests"] = [
            {
                "name": f"r{number}",
                "exactly": {
                    "deviceClassName": site.device_class,
                    "selectors": [selector(index * REQUESTS + number)],
                },
            }
            for number in range(REQUESTS)
        ]
        site.add_claim(f"odd{index}", spec)
        site.pod(f"odd{index}")
        started = time.monotonic()
        site.run(f"plain{index}")
        eventually("a plain claim", lambda name=f"plain{index}": site.allocation(name), process=operator)
        slowest = max(slowest, time.monotonic() - started)
    for index in range(CLAIMS):
        eventually("an odd claim", lambda name=f"odd{index}": site.allocation(name), 300, operator)
    print(f"peak memory {peak(operator) >> 20} MiB, slowest plain allocation {slowest:.2f} s")


def peak(process: Process) -> int:
    """The most memory that the process has had, in bytes."""
    found = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{process.process.pid}/status").read_text())
    assert found
    return int(found[1]) << 10
