"""``sharing-affinity`` in a process that is forked from an interpreter with the imports done.

Imports are two seconds of CPU time, and most of what a short-lived operator or command costs. A fork has its
own pid, signals, environment, output and exit code. Long tests, benchmarks, pods, shell commands and programs
behind a wrapper start a new interpreter.
"""

import multiprocessing
import os
import runpy
import signal
import subprocess
import sys
import tempfile
import threading
from contextlib import suppress
from multiprocessing import connection, reduction

from e2e import thrift

PRODUCT = "sharing_affinity"
_NEW_INTERPRETER = (sys.executable, "-m", PRODUCT)
_CONTEXT = multiprocessing.get_context("forkserver")
# The server may lack the tests' sys.path, and ignores a module that it cannot import.
_CONTEXT.set_forkserver_preload(["tests.harness.cli.preloaded", "harness.cli.preloaded"])
#: An exit code can be read only once, and starting a process reads those of all others.
_EXIT_CODES = threading.Lock()


class Fork:
    """The part of `subprocess.Popen` that tests use. ``stdout`` and ``stderr`` are file descriptors."""

    def __init__(self, argv, stdout, stderr, module=PRODUCT):
        self.args = list(argv)
        arguments = (module, self.args, dict(os.environ), _Descriptor(stdout), _Descriptor(stderr))
        self._process = _CONTEXT.Process(target=_main, args=arguments, daemon=True)
        with _EXIT_CODES:
            self._process.start()
        self.pid = self._process.pid

    def poll(self):
        with _EXIT_CODES:
            return self._process.exitcode

    returncode = property(poll)

    def wait(self, timeout=None):
        if not connection.wait([self._process.sentinel], timeout):
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.poll()

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)


def start(argv, wrapper=(), python=None, module=PRODUCT):
    """Start ``sharing-affinity ARGV``. Its output and errors can be read from the result's ``stdout``.

    Another ``module`` is always forked, because a new interpreter would not find the harness.
    """
    if module == PRODUCT and (wrapper or python or not thrift.wanted()):
        program = [*wrapper, python or sys.executable, *_NEW_INTERPRETER[1:], *argv]
        return subprocess.Popen(program, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    reading, writing = os.pipe()
    try:
        process = Fork(argv, writing, writing, module)
    finally:
        os.close(writing)
    process.stdout = os.fdopen(reading)
    return process


def run(argv, timeout):
    """Run ``sharing-affinity ARGV`` to its end, like `subprocess.run` with captured text."""
    if not thrift.wanted():
        return subprocess.run([*_NEW_INTERPRETER, *argv], capture_output=True, text=True, timeout=timeout)
    with tempfile.TemporaryFile("w+") as stdout, tempfile.TemporaryFile("w+") as stderr:
        process = Fork(argv, stdout.fileno(), stderr.fileno())
        try:
            code = process.wait(timeout)
        finally:
            process.kill()
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(process.args, code, stdout.read(), stderr.read())


class _Descriptor:
    """A file descriptor that the new process inherits."""

    def __init__(self, number):
        self._number = number

    def __reduce__(self):
        return _inherited, (reduction.DupFd(self._number),)


def _inherited(duplicate):
    return duplicate.detach()


def _main(module, argv, environment, stdout, stderr):
    for number, stream in ((stdout, 1), (stderr, 2)):
        os.dup2(number, stream)
        os.close(number)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = argv
    runpy.run_module(module, run_name="__main__", alter_sys=True)
