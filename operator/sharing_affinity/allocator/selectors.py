"""Evaluates the CEL selectors of DeviceClasses and requests on devices.

Most devices of a cluster look alike to a selector. So results, errors included, are cached by expression and
device content.
"""

from typing import Final
from weakref import WeakValueDictionary

from kubernetes_cel import CelError, Environment, Program
from kubernetes_cel.device import OnlyDriver, device_variable
from kubernetes_cel.memory import Memo, Memory
from sharing_affinity.api import Device, names
from sharing_affinity.api.keys import cut

_MESSAGE: Final = 1000
"""Maximum length of a cached error message."""
_COMPILING: Final = 100
"""CEL cost of compiling, for each character. Ten thousand take as long as an expensive evaluation."""

type Verdict = bool | str
"""Whether a selector matches a device, or the error message."""


class Selectors:
    """Results are cached while ``memory`` has room."""

    def __init__(self, memory: Memory | None = None) -> None:
        memory = memory or Memory()
        self._environment = Environment.device(memory)
        self._memo: Memo[tuple[str, bytes], Verdict] = Memo(memory)
        self._compiled: WeakValueDictionary[str, Program] = WeakValueDictionary()
        self.evaluations = 0

    def known(self, expression: str, driver: str, device: Device) -> Verdict | None:
        """Return the cached result, or ``None``."""
        return self._memo.get(expression, (driver, device.content))

    def evaluate(self, expression: str, driver: str, device: Device) -> tuple[Verdict, int]:
        """Evaluate a selector and cache the result. Returns the result, and its cost with compiling."""
        was_compiled = expression in self._compiled
        verdict, cost = self.judge(expression, driver, device)
        cost += 0 if was_compiled else _COMPILING * len(expression)
        weight = 0
        if isinstance(verdict, str):
            verdict = cut(verdict, _MESSAGE)
            weight = len(verdict)
        self.evaluations += 1
        self._memo.put(expression, (driver, device.content), verdict, weight)
        return verdict, cost

    def matches(self, expression: str, driver: str, device: Device) -> Verdict:
        """Return the result, from the cache if possible."""
        found = self.known(expression, driver, device)
        return self.evaluate(expression, driver, device)[0] if found is None else found

    def rules_out(self, expression: str, driver: str) -> bool:
        """Whether the selector can match no device of a driver at all."""
        try:
            program = self._environment.compile(expression, output="bool")
        except CelError:
            return False
        return program.run({"device": OnlyDriver(driver)}, cost_limit=names.POOL_COST_BUDGET).value is False

    def judge(self, expression: str, driver: str, device: Device) -> tuple[Verdict, int]:
        """Evaluate a selector without the cache. Returns the result and its cost."""
        try:
            program = self._environment.compile(expression, output="bool")
        except CelError as error:
            return f"CEL compile error: {error}", 0
        self._compiled[expression] = program
        # An attribute of an unknown type must not fail the selectors for the devices of other drivers.
        variable = device_variable(
            driver, device.attributes, device.capacity_json, device.allow_multiple, lazy=True
        )
        outcome = program.run({"device": variable}, cost_limit=names.POOL_COST_BUDGET)
        if outcome.error is not None:
            return f"CEL runtime error: {outcome.error}", outcome.cost
        if not isinstance(outcome.value, bool):
            return "CEL result is not a bool", outcome.cost
        return outcome.value, outcome.cost
