"""Compares the TypeScript SDK's unique jobs and rates with BullMQ's deduplication and limiter.

The servers are those of bench.py, so TMPDIR must be on a real disk. docs/design/benchmarks.md has the method.
"""

import argparse
import bisect
import contextlib
import itertools
import math
import signal
import statistics
from typing import NamedTuple

from bench import HERE, ROOT, System, ratios, spread, start_durable_redis, start_flow

NODE = ["node", "--import", "tsx", str(HERE / "limits.ts")]
SLOTS = 100
LOADS = {"distinct": "Distinct names", "equal": "{} names, equal arguments", "new": "{} names, new arguments"}


class Spacing(NamedTuple):
    starts_per_second: float
    shortest_gap_ms: float
    p99_gap_ms: float
    most_in_100_ms: int


def spacing_of(starts_ms: list[float]) -> Spacing:
    starts = sorted(starts_ms)
    gaps = sorted(later - earlier for earlier, later in itertools.pairwise(starts))
    most = max(bisect.bisect_left(starts, start + 100) - index for index, start in enumerate(starts))
    return Spacing(1000 / statistics.mean(gaps), gaps[0], gaps[math.ceil(0.99 * len(gaps)) - 1], most)


def start(name: str, stack: contextlib.ExitStack, flags: argparse.Namespace, load: str, limit: str = "") -> System:
    """Only a system with a limit has a worker."""
    system = System(name, stack)
    worker = [*NODE, name, "worker", *limit.split()] if limit else []
    if name == "workpulling":
        start_flow(system, flags, worker, SLOTS)
    else:
        start_durable_redis(system)
        system.env["BENCH_CONCURRENCY"] = str(SLOTS)
        if worker:
            system.start(*worker)
    system.start(*NODE, name, load, client=True)
    return system


def compare_unique(flags: argparse.Namespace) -> None:
    print("| Unique submissions a second | TypeScript SDK | BullMQ | Ratio |\n|---|---|---|---|")
    request = f"{flags.calls} {flags.callers} {flags.names}"
    for load, title in LOADS.items():
        with contextlib.ExitStack() as stack:
            ours, peer = systems = [start(name, stack, flags, load) for name in ("workpulling", "bullmq")]
            for system in systems:
                system.ask(request)  # opens connections and warms the compilers
            for number in range(flags.rounds):
                for system in systems[:: -1 if number % 2 else 1]:
                    system.rates.append(flags.calls / system.ask(request)[0])
        cells = f"{spread(ours.rates, 0)} | {spread(peer.rates, 0)} | {spread(ratios(ours.rates, peer.rates), 2)}"
        print(f"| {title.format(flags.names)} | {cells} |")
    print("\nEach cell is the median of the rounds, with their range.\n")


def compare_rates(flags: argparse.Namespace) -> None:
    def measure(name: str, limit: str) -> Spacing:
        with contextlib.ExitStack() as stack:
            # The extra job opens a window, so that a limiter's last burst does not raise its measured rate.
            return spacing_of(start(name, stack, flags, "starts", limit).ask(str(flags.rate * flags.seconds + 1)))

    def print_row(title: str, spacing: Spacing) -> None:
        print("| {} | {:.2f} | {:.2f} | {:.1f} | {} |".format(title, *spacing))

    print("| Limit | Starts a second | Shortest gap, ms | p99 gap, ms | Most starts in 100 ms |\n|---|---|---|---|---|")
    ours = measure("workpulling", f"{flags.rate}/s")
    print_row(f'`rate: "{flags.rate}/s"`', ours)
    for count, duration in (flags.rate, 1000), (1, 1000 // flags.rate):
        peer = measure("bullmq", f"{count} {duration}")
        print_row(f"BullMQ, `max: {count}, duration: {duration}`", peer)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=["unique", "rate"], help="the one table to measure")
    for flag, default, meaning in [
        ("--rounds", 3, "rounds of unique submissions"),
        ("--calls", 3000, "unique submissions of a round"),
        ("--callers", 32, "callers that submit at once"),
        ("--names", 8, "names that the callers share"),
        ("--rate", 20, "starts a second; a divisor of 1000"),
        ("--seconds", 10, "the time that a backlog takes at that rate"),
        ("--prefetch", 512, "jobs that our worker may hold"),
        ("--workpulling", ROOT / "bin/workpulling", "the program"),
    ]:
        parser.add_argument(flag, type=type(default), default=default, help=f"{meaning} (%(default)s)")
    flags = parser.parse_args()
    if min(flags.rounds, flags.calls, flags.callers, flags.names, flags.rate, flags.seconds) < 1 or 1000 % flags.rate:
        parser.error("each number must be at least 1, and --rate must divide 1000, because BullMQ counts milliseconds")

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped
    if flags.only != "rate":
        compare_unique(flags)
    if flags.only != "unique":
        compare_rates(flags)


if __name__ == "__main__":
    main()
