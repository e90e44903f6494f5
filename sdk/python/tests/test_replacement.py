"""When a process counts as broken, and how the replacements back off."""

import pytest

from workpulling._replacement import ReplacementBackoff, Streak


def streak_of(outcomes):
    """A letter is the failure of that job, and a dot a success."""
    streak = Streak()
    for outcome in outcomes:
        if outcome == ".":
            streak.succeed()
        else:
            streak.fail(outcome, "embed")
    return streak


def replacement_times(backoff, seconds):
    times = []
    for now in seconds:
        if backoff.allows(now):
            backoff.note_replacement(streak_of("abcde"), now)
            times.append(now)
    return times


@pytest.mark.parametrize(
    ("outcomes", "is_broken"),
    [
        ("abcd", False),
        ("abcde", True),
        ("aabbc", True),
        ("abababab", False),
        ("ababababc", True),
        ("abcd.efgh", False),
        ("abc.aaaaa", False),
        ("abcde.", False),
    ],
)
def test_a_process_is_broken_after_five_failures_in_a_row_of_three_jobs(outcomes, is_broken):
    assert streak_of(outcomes).is_broken == is_broken


def test_an_outage_doubles_the_pause_up_to_five_minutes():
    assert replacement_times(ReplacementBackoff(), range(1200)) == [0, 1, 3, 7, 15, 31, 63, 127, 255, 511, 811, 1111]


def test_ten_minutes_without_a_replacement_end_the_backoff():
    backoff = ReplacementBackoff()
    assert replacement_times(backoff, range(64))[-1] == 63
    assert replacement_times(backoff, range(663, 667)) == [663, 664, 666]


@pytest.mark.parametrize(
    ("outcomes", "task", "times"),
    [
        (20 * ".", "embed", [64, 65, 67]),
        (19 * ".", "embed", []),
        (19 * "." + "a.", "embed", []),
        (20 * ".", "mail", []),
    ],
)
def test_only_steady_successes_of_a_failed_task_end_the_backoff_sooner(outcomes, task, times):
    backoff = ReplacementBackoff()
    replacement_times(backoff, range(64))
    backoff.note_success(streak_of(outcomes), task)
    assert replacement_times(backoff, range(64, 68)) == times
