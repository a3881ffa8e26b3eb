"""Asynchronous tests run in virtual time, unless they need real threads or sockets."""

import asyncio

from harness.virtual_time import VirtualLoop


def pytest_asyncio_loop_factories(item):
    if item.get_closest_marker("real_time"):
        return {"real": asyncio.new_event_loop}
    return {"virtual": VirtualLoop}
