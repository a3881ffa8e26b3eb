"""Asynchronous tests run in virtual time, as those of the runtime do."""

from harness.runtime.virtual_time import pytest_asyncio_loop_factories  # noqa: F401
