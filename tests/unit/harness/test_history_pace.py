"""The operator's durations follow the beat of the histories."""

from itertools import accumulate

from harness.real_controllers.pace import BEAT, beats_in, scaled


def test_a_duration_ends_after_its_beats_while_the_load_changes():
    times = list(accumulate([BEAT] * 50 + [2] * 30 + [BEAT] * 40 + [1] * 80))
    for began in (0, 40, 70):
        moments = ((beat, time + BEAT / 2) for beat, time in enumerate(times))
        over = [
            beat for beat, now in moments if now >= times[began] + scaled(30, times[: beat + 1], now) + 0.01
        ]
        assert over == list(range(began + beats_in(30), len(times)))


def test_no_duration_gets_shorter():
    assert scaled(30, [], 5) == scaled(30, [5], 5) == 30


def test_a_short_duration_follows_the_mean_beat():
    assert scaled(0.05, [2 * BEAT * number for number in range(100)], 200 * BEAT) == 0.1
