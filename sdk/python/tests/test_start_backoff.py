"""When a worker tries again to start a process, and when it gives up."""

from workpulling._start_backoff import StartBackoff


def tries_until_exhausted(backoff, seconds, processes=1):
    tries = []
    for now in seconds:
        if backoff.allows(now) and not backoff.is_exhausted:
            tries.append(now)
            for _ in range(processes):
                backoff.note_failure(began=now, now=now)
    return tries


def test_the_fourth_try_is_the_last():
    assert tries_until_exhausted(StartBackoff(), range(60)) == [0, 1, 3, 7]


def test_processes_that_begin_together_are_one_try():
    assert tries_until_exhausted(StartBackoff(), range(60), processes=8) == [0, 1, 3, 7]


def test_a_process_that_starts_gives_back_all_tries():
    backoff = StartBackoff()
    assert tries_until_exhausted(backoff, range(4)) == [0, 1, 3]
    backoff.note_start()
    assert tries_until_exhausted(backoff, range(10, 60)) == [10, 11, 13, 17]
