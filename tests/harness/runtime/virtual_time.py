"""An event loop whose time jumps to the next timer. A test on it behaves the same on a busy machine."""

import asyncio

import looptime


class VirtualLoop(looptime.LoopTimeEventLoop, asyncio.SelectorEventLoop):
    """Work for threads is done in the loop, and takes no time. looptime would let real time pass."""

    def __init__(self):
        super().__init__(start=1000.0, noop_cycles=0)

    def run_in_executor(self, executor, func, *args):
        async def work():
            return func(*args)

        return self.create_task(work())


def now():
    """The clock to give to the code under test."""
    return asyncio.get_running_loop().time()


def spend(seconds):
    """Let time pass as in a computation: nothing else runs meanwhile."""
    asyncio.get_running_loop().setup_looptime(start=now() + seconds, noop_cycles=0)


def pytest_asyncio_loop_factories(item):
    """A hook for `conftest.py`: virtual time, unless the test needs real threads or sockets."""
    if item.get_closest_marker("real_time"):
        return {"real": asyncio.new_event_loop}
    return {"virtual": VirtualLoop}
