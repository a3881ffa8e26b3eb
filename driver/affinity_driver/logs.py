"""Logging to standard error: JSON in a cluster, readable lines on a terminal."""

import logging
import sys

import structlog

from sharing_affinity.process import terminal


def configure(form: str = "auto", level: str = "info") -> None:
    """Set up structlog. ``form`` is ``json``, ``console``, or ``auto`` for console on a terminal."""
    console = form == "console" or (form == "auto" and sys.stderr.isatty())
    # If the package rich is installed, the default prints local variables, and so credentials.
    readable = structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback)
    renderer = readable if console else structlog.processors.JSONRenderer(default=str)
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.StackInfoRenderer(),
            structlog.processors.format_exc_info,
            *([terminal.escape_log_entry] if console else []),
            renderer,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(getattr(logging, level.upper())),
        logger_factory=structlog.PrintLoggerFactory(terminal.unescaped(sys.stderr)),
        cache_logger_on_first_use=False,
    )
