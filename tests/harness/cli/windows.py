"""Runs ``sharing-affinity`` in a Python that lacks what Python lacks on Windows. This is not Windows."""

import os
import subprocess
import sys
from pathlib import Path

MODULES = "colorama fcntl grp pty pwd readline resource syslog termios tty uvloop"
NAMES = {
    "time": r"CLOCK_.*|clock_.*|pthread_.*|tzset",
    "signal": r"SIG(?!ABRT|FPE|ILL|INT|SEGV|TERM|_).*|alarm|pause|pthread_.*|[gs]etitimer",
    "os": r"[gs]ete?[ug]id|f?chown|fork|getloadavg|killpg|mkfifo|setsid|sysconf|uname",
}


def command(kubeconfig: Path, *argv: str) -> subprocess.CompletedProcess[str]:
    """Like `operator.command`. Output goes to a pipe, and errors count as shown on a terminal."""
    program = [sys.executable, "-P", __file__, *argv, f"--kubeconfig={kubeconfig}"]
    environment = {**os.environ, "PYTHONIOENCODING": "cp1252"}
    return subprocess.run(program, env=environment, capture_output=True, encoding="utf-8", timeout=240)


def _main() -> int:
    import asyncio
    import re
    import tempfile

    # These choose their implementation at import, and have one for Windows.
    for module in ("aiohttp", "aiohttp_socks", "multiprocessing.pool", "urllib.request", "uuid", "zoneinfo"):
        __import__(module)
    sys.modules.update(dict.fromkeys(MODULES.split()))
    for module, pattern in NAMES.items():
        for name in filter(re.compile(pattern).fullmatch, dir(sys.modules[module])):
            delattr(sys.modules[module], name)
    del asyncio.SelectorEventLoop.add_signal_handler
    del tempfile.NamedTemporaryFile  # such a file cannot be opened a second time
    sys.stderr.isatty = lambda: True
    asyncio.new_event_loop().close()  # the first loop decides the kind of all others
    sys.platform = "win32"

    from sharing_affinity.cli import main

    return main()


if __name__ == "__main__":
    sys.exit(_main())
