"""`make demo` says what it waits for, also into a pipe, and ends with what to try next."""

import queue
import re
import threading

from e2e import demo, progress, run


def test_a_silent_step_is_named_until_it_ends(monkeypatch):
    lines = queue.SimpleQueue()
    monkeypatch.setattr(progress, "SILENCE", 0.001)
    monkeypatch.setattr(progress, "print", lambda text, **_: lines.put(text), raising=False)
    with progress.during("making an image") as heartbeat:
        assert re.fullmatch(r" +\.\.\. making an image \(\d+ s\)\n", lines.get())
        heartbeat.begin("loading it")
        while "loading it" not in lines.get():
            pass
    assert "progress" not in [thread.name for thread in threading.enumerate()]


def test_only_a_demo_that_succeeded_ends_with_what_to_try_next(monkeypatch, capsys):
    for code in (0, 1):
        monkeypatch.setattr(run, "run", lambda *_, code=code, **__: code)
        assert demo.main(["--cluster=auto"]) == code
        assert ("make kind-up" in capsys.readouterr().out) == (code == 0)
