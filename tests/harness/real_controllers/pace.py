"""Converts the operator's durations to the beat of the histories.

A duration of 30 seconds stands for 120 beats. Its scaled value is the time that the last 120 beats have
taken. So `now >= since + duration` becomes true 120 beats after `since`, however the load changes meanwhile.
No duration gets shorter, because kube-scheduler and the controllers do not get faster.
"""

from math import ceil

BEAT = 0.25
"""The seconds that a beat stands for. It takes at least as long."""
_FEWEST = 40
"""Short durations follow the mean of this many beats, so that one slow beat causes no long back-off."""


def beats_in(seconds):
    return ceil(seconds / BEAT)


def scaled(seconds, times, now):
    """``times`` has the time of each beat. Beats before the first one count as `BEAT`."""
    beats = max(beats_in(seconds), _FEWEST)
    known = min(beats, len(times))
    delay = now - times[-known] - known * BEAT if known else 0
    return seconds * (1 + max(delay, 0) / (beats * BEAT))
