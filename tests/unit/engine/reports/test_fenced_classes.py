"""Which classes match fenced devices, and how little is evaluated to know it."""

import pytest
from harness.builders import objects as o

from sharing_affinity.engine import Applied, Engine, Gone, Options
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.engine.reports.inventory import classes_and_pools


class Fixture:
    """An engine's view, and the search that follows it."""

    def __init__(self, *raws: o.JSON) -> None:
        self.engine = Engine(Options())
        self.fenced = FencedClasses()
        self.see(*raws)

    def see(self, *raws: o.JSON) -> None:
        for raw in raws:
            self.engine.observe(Applied(raw))

    def gone(self, kind: str, name: str) -> None:
        self.engine.observe(Gone(kind, "", name, f"uid--{name}"))

    def found(self) -> set[str]:
        return set(self.fenced.find(*classes_and_pools(self.engine.state)))


def selecting(name: str, *expressions: str) -> o.JSON:
    return o.device_class(name, selectors=[o.cel(expression) for expression in expressions])


def driver(name: str) -> str:
    return f'device.driver == "{name}"'


GPU = o.device_slice([o.device("gpu", fence=False)], "gpus", "gpus", driver="gpu.example.com")
NICS = o.device_slice([o.device("eth1"), o.device("eth2", fence=False)])


@pytest.mark.parametrize(
    ("selectors", "matches"),
    [
        ([], True),
        ([driver(o.DRIVER)], True),
        ([driver("gpu.example.com")], False),
        ([driver(o.DRIVER), f'device.capacity["{o.DRIVER}"].slots.isGreaterThan(quantity("99"))'], False),
        ([f'device.attributes["{o.DRIVER}"].absent == "a"'], False),
        ([f'device.driver != "gpu.example.com" || device.attributes["{o.DRIVER}"].absent'], True),
        (["!has(device.attributes)"], False),
        ([f'!("{o.DRIVER}" in device.attributes)'], True),
        (["not CEL"], False),
    ],
)
def test_device_class_is_reported_only_if_its_selectors_match_a_fenced_device(
    selectors: list[str], matches: bool
) -> None:
    assert Fixture(GPU, NICS, selecting("c", *selectors)).found() == ({"c"} if matches else set())


def test_fenced_classes_are_updated_when_classes_or_devices_change() -> None:
    fixture = Fixture(
        GPU, o.device_class("nic"), selecting("gpu", driver("gpu.example.com")), selecting("any")
    )
    assert fixture.found() == set()
    fixture.see(NICS)
    assert fixture.found() == {"nic", "any"}
    fixture.see(o.device_slice(pool="node-b"))
    fixture.gone("ResourceSlice", "node-a-dev")
    assert fixture.found() == {"nic", "any"}
    fixture.see(selecting("gpu", driver(o.DRIVER)), selecting("nic", driver("gpu.example.com")))
    assert fixture.found() == {"gpu", "any"}
    fixture.gone("DeviceClass", "any")
    fixture.see(o.device_slice([o.device(fence=False)], pool="node-b"))
    assert fixture.found() == set()


def test_device_with_a_no_execute_taint_does_not_count_as_fenced() -> None:
    """The effect NoExecute does not fence a device."""
    evicting = {"key": "sharingaffinity.dev/managed", "effect": "NoExecute"}
    assert (
        Fixture(o.device_class(), o.device_slice([o.device(fence=False, taints=[evicting])])).found() == set()
    )


def test_a_thousand_classes_of_other_drivers_cost_one_evaluation_each(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fixture = Fixture(*(o.device_slice(pool=f"node-{number}") for number in range(50)), o.device_class("nic"))
    fixture.see(*(selecting(f"c{number}", driver(f"d{number}.example.com")) for number in range(1000)))
    judged = []
    judge = fixture.fenced._selectors.judge
    monkeypatch.setattr(fixture.fenced._selectors, "judge", lambda *args: judged.append(args) or judge(*args))
    assert fixture.found() == {"nic"}
    assert len(judged) == 1
    fixture.see(o.device_slice(pool="node-7", generation=2))
    assert fixture.found() == {"nic"}
    assert len(judged) == 1
