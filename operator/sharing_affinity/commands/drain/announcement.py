"""Says what a drain will do with each pod. A dry run and a real run print the same lines."""

import sys
from contextlib import suppress

from sharing_affinity.commands.drain.holders import User
from sharing_affinity.commands.drain.planning import Fate, Forecast
from sharing_affinity.commands.rebalance.procedure import names_of


def tell(text: str) -> None:
    with suppress(OSError):  # the open moves have to be undone also without a terminal
        print(text, file=sys.stderr, flush=True)


def line(user: User, forecast: Forecast) -> str:
    match forecast.fate:
        case Fate.UNREADY:
            return f"{user} is not ready, and will be evicted{forecast.reason and '; '}{forecast.reason}"
        case Fate.DOWN:
            return f"{user} will be down: {forecast.reason}"
        case Fate.MOVES:
            said = f"{user} will move: its replacement starts first"
        case Fate.WAITS:
            said = f"{user} will be waited for, and not evicted: {forecast.reason}"
            said += "; its replacement can then start first" if forecast.move else ""
    if forecast.move:
        said += f", on {names_of(forecast.move.destination.devices)}"
    if not forecast.proves_readiness:
        said += "; it has no readiness probe, so the drain waits a minute"
    return said
