"""Events about a Node or a claim."""

import json
from typing import Any

from affinity_driver.events import REMEMBERED, DriverEvents

DRIVER = "nic.example.com"


def test_events_are_remembered_for_a_bounded_number() -> None:
    written: list[Any] = []

    class Api:
        def create(self, path: str, body: Any) -> Any:
            written.append(json.dumps(body))

    events = DriverEvents(Api(), "n", DRIVER)  # type: ignore[arg-type]
    claims = [
        {"metadata": {"namespace": "d", "name": "c" * 253, "uid": f"u{n}"}} for n in range(REMEMBERED + 1)
    ]
    for claim in (*claims, claims[-1], claims[0]):
        events.warn_claim(claim, "R", "m")
    assert len(written) == REMEMBERED + 2  # the last event is remembered, and the first one forgotten
    assert all(len(json.loads(body)["metadata"]["name"]) <= 253 for body in written[:2])
