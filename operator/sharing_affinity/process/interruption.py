"""Lets a command clean up when it is interrupted, terminated, or loses its terminal."""

import asyncio
import signal
from collections.abc import Coroutine
from typing import Any


async def cancelled_by_signals[T](work: Coroutine[Any, Any, T]) -> T:
    """Run ``work``, and cancel it at the first SIGINT, SIGTERM or SIGHUP. Raises `CancelledError` then.

    Further signals do not disturb its clean-up: a terminal that closes sends several. Under `nohup`, SIGHUP
    stays ignored.
    """
    loop, task = asyncio.get_running_loop(), asyncio.create_task(work)
    signals = [signal.SIGINT, signal.SIGTERM]
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
        signals.append(signal.SIGHUP)

    def cancel_once() -> None:
        if not task.cancelling():
            task.cancel()

    for number in signals:
        loop.add_signal_handler(number, cancel_once)
    try:
        return await task
    finally:
        for number in signals:
            loop.remove_signal_handler(number)
