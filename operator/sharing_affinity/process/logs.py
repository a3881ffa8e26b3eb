"""Structured logs: JSON lines for machines, aligned text for a terminal."""

import logging
import sys
from typing import Any, TextIO

import structlog

from sharing_affinity.process import terminal


def configure(form: str = "auto", level: str = "info", stream: TextIO | None = None) -> None:
    """Send all logs, including those of libraries, to ``stream``. ``form`` is auto, json or text.

    ``auto`` is text on a terminal and JSON otherwise.
    """
    target = stream or terminal.unescaped(sys.stderr)
    as_json = form == "json" or (form == "auto" and not target.isatty())
    number = logging.getLevelNamesMapping()[level.upper()]
    shared: list[Any] = [
        structlog.contextvars.merge_contextvars,
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.StackInfoRenderer(),
    ]
    if as_json:
        final: list[Any] = [structlog.processors.format_exc_info, structlog.processors.JSONRenderer()]
    else:
        # On Windows, structlog refuses colours without the package colorama.
        colours = target.isatty() and sys.platform != "win32"
        # If the package rich is installed, the default prints local variables, and so credentials.
        final = [
            structlog.processors.format_exc_info,
            terminal.escape_log_entry,
            structlog.dev.ConsoleRenderer(colors=colours, exception_formatter=structlog.dev.plain_traceback),
        ]
    structlog.configure(
        processors=[*shared, *final],
        wrapper_class=structlog.make_filtering_bound_logger(number),
        logger_factory=_Named(target),
        cache_logger_on_first_use=False,
    )
    handler = logging.StreamHandler(target)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[*shared, structlog.stdlib.add_logger_name],
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, *final],
        )
    )
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(max(number, logging.INFO))
    # kopf logs every handler call, and asyncio every slow callback.
    for noisy in ("kopf", "kopf.objects", "aiohttp.access", "asyncio"):
        logging.getLogger(noisy).setLevel(max(number, logging.WARNING))


class _Named:
    """Creates loggers that write to one stream, with the name of the logger as a field."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def __call__(self, *args: Any) -> structlog.PrintLogger:
        return structlog.PrintLogger(self._stream)
