"""Asynchronous tests run in virtual time, unless they have the marker `real_time`."""

from harness.runtime.virtual_time import pytest_asyncio_loop_factories  # noqa: F401
