"""For all tests: skip policy, stages, cluster fixtures, hypothesis profiles, and no proxy for loopback."""

import gc
import os
import sys
from collections.abc import Iterator

import hypothesis
import pytest
import structlog

pytest_plugins = [
    "harness.plugins.policy",
    "harness.plugins.stages",
    "harness.plugins.unit_stage",
    "harness.plugins.shuffle",
    "harness.plugins.leftovers",
    "e2e.fixtures",
]

# Tests start hundreds of Python processes. Without bytecode, each compiles its libraries for seconds.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

# With the default of 700, the collector keeps walking through all imported modules and collected tests.
gc.set_threshold(50_000)

# Local clusters are never reached through a proxy, also when pytest is called without make.
_direct = ["localhost", "127.0.0.1", "::1"]
for _name in ("NO_PROXY", "no_proxy"):
    _set = [host for host in os.environ.get(_name, "").split(",") if host]
    os.environ[_name] = ",".join(_set + [host for host in _direct if host not in _set])

# No deadline, because clusters share the machine. CI repeats the same examples every time, so that a landing
# does not fail for a new example. On other machines, hypothesis explores.
_patient = hypothesis.settings(deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow])
hypothesis.settings.register_profile("desk", _patient)
hypothesis.settings.register_profile("ci", _patient, derandomize=True, print_blob=True)
_unshrunk = (hypothesis.Phase.explicit, hypothesis.Phase.generate)
hypothesis.settings.register_profile("first-failure", _patient, derandomize=True, phases=_unshrunk)
hypothesis.settings.load_profile("ci" if os.environ.get("CI") else "desk")


def _log_apart() -> None:
    """By default structlog prints to ``sys.stdout``, where a thread's line would spoil a command's output."""
    structlog.reset_defaults()
    # The default formatter prints all local variables, and a whole engine takes seconds.
    renderer = structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback)
    processors = [*structlog.get_config()["processors"][:-1], renderer]
    structlog.configure(processors, logger_factory=structlog.PrintLoggerFactory(sys.__stderr__))


_log_apart()


@pytest.fixture(autouse=True)
def own_log() -> Iterator[None]:
    """Commands log to the stream of their test, which is closed when it ends."""
    yield
    _log_apart()
