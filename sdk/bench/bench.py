"""Compares the Python SDK with Celery, and the TypeScript SDK with BullMQ, on empty jobs.

All servers keep their data below TMPDIR, which must be on a real disk. Every system stores a job with fsync before it
acknowledges it, and keeps it until its handler has returned. These differences in durability remain:

- Celery's rpc results are volatile, and can be read once. The others store a result with fsync, with the job's end.
- Celery does not wait until its acknowledgement is stored, so after a crash a job with a result can run again.
- BullMQ also stores that a job has started, which costs no further round trip on a busy worker.

python-fan-out and the two chords add a final step, which reads all results and returns them. Their time runs from the
first submission to that step's result, and their single job is a batch of one. A chord needs its results in Redis.
celery-chord has RabbitMQ as its broker, and celery-chord-redis has that Redis, so it stores nothing on disk.

A second table compares one Celery app on three brokers, with the prefork pool and its results in Redis. That Redis
writes nothing to disk. It is also the broker of celery-redis, which is therefore the only one that is not durable.
"""

import argparse
import collections
import contextlib
import json
import os
import select
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PYTHON = [sys.executable, str(HERE / "sides.py")]
NODE = ["node", "--import", "tsx", str(HERE / "sides.ts")]
# Ours, its peer, and the goal for the ratio of their jobs per second.
PAIRS = [
    ("python", "celery", 2),
    ("python-processes", "celery-prefork", 2),
    ("python-preload", "celery-prefork", 2),
    ("python-fan-out", "celery-chord", 2),
    ("python-fan-out", "celery-chord-redis", 2),
    ("typescript", "bullmq", 1),
]
CHORDS = ["celery-chord", "celery-chord-redis"]
BROKERS = ["celery-workpulling", "celery-redis", "celery-rabbitmq"]
SYSTEMS = [*dict.fromkeys(name for pair in PAIRS for name in pair[:2]), *BROKERS]
START_GOAL_MS = 100
TIMEOUT = 600


class System:
    """The server, the worker and the client of one system, and their measurements."""

    def __init__(self, name: str, stack: contextlib.ExitStack) -> None:
        self.name, self.stack = name, stack
        self.dir = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        self.env = os.environ | {"PYTHONPATH": str(ROOT / "sdk/python/src")}
        self.processes: list[subprocess.Popen[str]] = []  # the client is the last
        self.rates: list[float] = []
        self.latencies: list[float] = []
        self.memory = 0.0  # of the worker, in MiB
        self.cpu: collections.defaultdict[str, float] = collections.defaultdict(float)

    def start(self, *command: str, client: bool = False) -> None:
        with (self.dir / "log").open("a") as log:
            stdin, stdout = (subprocess.PIPE, subprocess.PIPE) if client else (subprocess.DEVNULL, log.fileno())
            process = subprocess.Popen(
                command, cwd=HERE, env=self.env, stdin=stdin, stdout=stdout, stderr=log, text=True, process_group=0
            )
        self.processes.append(process)
        self.stack.callback(kill, process)

    def failure(self, what: str) -> SystemExit:
        return SystemExit(f"{self.name}: {what}\n{(self.dir / 'log').read_text()[-4000:]}")

    def await_listener(self, address: str | tuple[str, int]) -> None:
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline and all(process.poll() is None for process in self.processes):
            with socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET) as probe:
                if probe.connect_ex(address) == 0:
                    return
            time.sleep(0.1)
        raise self.failure("the server does not listen")

    def run(self, jobs: int, calls: int) -> float:
        """Returns the median of the seconds that the client has measured for each batch."""
        return statistics.median(self.ask(f"{jobs} {calls}"))

    def ask(self, request: str) -> list[float]:
        client = self.processes[-1]
        assert client.stdin and client.stdout
        os.write(client.stdin.fileno(), f"{request}\n".encode())
        if not select.select([client.stdout], [], [], TIMEOUT)[0] or not (line := client.stdout.readline()):
            raise self.failure("the client has failed or does not answer")
        return list(json.loads(line))

    def members(self) -> Iterator[tuple[str, int, float]]:
        """Yields the role, the pid and the CPU time of each process."""
        for process in self.processes:
            for pid, name, seconds in process_tree(process.pid):
                role = "worker" if name.startswith(("python", "node")) else "server"
                yield "client" if process is self.processes[-1] else role, pid, seconds

    def add_cpu(self, sign: int) -> None:
        for role, _, seconds in self.members():
            self.cpu[role] += sign * seconds

    def worker_mebibytes(self) -> float:
        """Adds up the proportional set sizes, which count a shared page once."""
        rollups = (Path(f"/proc/{pid}/smaps_rollup").read_text() for role, pid, _ in self.members() if role == "worker")
        return sum(int(rollup.partition("\nPss:")[2].split()[0]) for rollup in rollups) / 1024

    def measure(self, jobs: int, singles: int) -> None:
        self.add_cpu(-1)
        self.rates.append(jobs / self.run(jobs, 1))
        self.add_cpu(+1)
        self.memory = self.worker_mebibytes()
        self.latencies.append(1000 * self.run(1, singles))
        print(f"{self.name}: {self.rates[-1]:.0f} jobs/s, {self.latencies[-1]:.2f} ms", file=sys.stderr)


def kill(process: subprocess.Popen[str]) -> None:
    """The data is discarded, so nothing needs a shutdown. A run's guard process ends its worker."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def process_tree(pid: int) -> Iterator[tuple[int, str, float]]:
    """Yields the pid, the name and the CPU time of a process and of each descendant."""
    usage, children = {}, collections.defaultdict(list)
    for process in map(int, filter(str.isdigit, os.listdir("/proc"))):  # not every kernel lists a process's children
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name, _, rest = Path(f"/proc/{process}/stat").read_text().partition("(")[2].rpartition(")")
            fields = rest.split()
            usage[process] = name, sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")
            children[int(fields[1])].append(process)
    pending = [pid] if pid in usage else []
    while pending:
        process = pending.pop()
        yield process, *usage[process]
        pending += children[process]


def start_workpulling(system: System, flags: argparse.Namespace) -> None:
    side, concurrency = (
        (PYTHON, flags.python_concurrency) if system.name.startswith("python") else (NODE, flags.node_concurrency)
    )
    role = {"python-processes": "processes", "python-preload": "preload"}.get(system.name, "worker")
    program = "fan-out" if system.name == "python-fan-out" else "workpulling"
    start_flow(system, flags, [*side, program, role], concurrency)
    system.start(*side, program, "client", client=True)


def start_flow(system: System, flags: argparse.Namespace, worker: list[str], concurrency: int) -> None:
    app = {"name": "app", "image": "bench.invalid/app", "command": worker}
    pool = {"flows": ["bench"], "replicas": 1, "concurrency": concurrency, "flowControlWindow": flags.prefetch}
    specs = {
        "WorkPullingFlow": {"queue": {"type": "Local"}, "results": {}},
        "WorkerPool": pool | {"template": {"spec": {"containers": [app | {"workingDir": str(HERE)}]}}},
    }
    if not worker:
        del specs["WorkerPool"]
    head = {"apiVersion": "workpulling.dev/v1alpha1", "metadata": {"name": "bench"}}
    manifest, data = system.dir / "flow.yaml", system.dir / "data"
    manifest.write_text("\n---\n".join(json.dumps(head | {"kind": kind, "spec": spec}) for kind, spec in specs.items()))
    system.env["BENCH_ADDRESS"] = address = f"{data}/run/intake.sock"
    system.start(str(flags.workpulling.resolve()), "run", "-f", str(manifest), f"--data={data}", "--listen=none", "-q")
    system.await_listener(address)


def start_rabbitmq(system: System) -> None:
    programs = subprocess.check_output([ROOT / "hack/conda-tool.sh", "rabbitmq-server=4.2.5"], text=True).strip()
    with contextlib.ExitStack() as held:
        amqp, epmd, dist = (held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in "123")
    (system.dir / "rabbitmq.conf").write_text(f"listeners.tcp.1 = 127.0.0.1:{amqp}\n")
    paths = {"MNESIA_BASE": "data", "LOG_BASE": "logs", "CONFIG_FILE": "rabbitmq.conf", "ENABLED_PLUGINS_FILE": "none"}
    system.env |= {f"RABBITMQ_{name}": str(system.dir / path) for name, path in paths.items()} | {
        "PATH": f"{programs}:{os.environ['PATH']}",
        "HOME": str(system.dir),
        "ERL_EPMD_PORT": str(epmd),
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "RABBITMQ_CONF_ENV_FILE": str(system.dir / "none"),
        "RABBITMQ_NODENAME": "bench@localhost",
        "RABBITMQ_DIST_PORT": str(dist),
        "RABBITMQ_LOGS": "-",
        # Spinning schedulers would take the cores from Celery.
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+sbwt none +sbwtdcpu none +sbwtdio none "
        "-kernel inet_dist_use_interface {127,0,0,1}",
        "BENCH_ADDRESS": f"amqp://127.0.0.1:{amqp}",
    }
    system.start("epmd")  # RabbitMQ would start a daemon that outlives it
    system.await_listener(("127.0.0.1", epmd))
    system.start("rabbitmq-server")
    system.await_listener(("127.0.0.1", amqp))


def start_celery(system: System, flags: argparse.Namespace) -> None:
    pool = flags.celery_pool if system.name in ("celery", *CHORDS) else "prefork"
    system.env |= {
        "BENCH_SUBMITTERS": str(flags.celery_submitters),
        "BENCH_WORKER_OPTIONS": f"--pool={pool} --concurrency={flags.python_concurrency} "
        f"--prefetch-multiplier={max(1, flags.prefetch // flags.python_concurrency)}",
    }
    if system.name in BROKERS + CHORDS:
        redis = str(system.dir / "redis.sock")
        system.start("redis-server", "--port", "0", "--unixsocket", redis, "--dir", str(system.dir), "--save", "")
        system.await_listener(redis)
        system.env["BENCH_BACKEND"] = f"redis+socket://{redis}"
    worker = [*PYTHON, "celery", "worker"]
    if system.name == "celery-workpulling":
        start_flow(system, flags, worker, flags.python_concurrency)
    elif system.name.endswith("-redis"):
        system.env["BENCH_ADDRESS"] = system.env["BENCH_BACKEND"]
        system.start(*worker)
    else:
        start_rabbitmq(system)
        system.start(*worker)
    system.start(*PYTHON, "celery", "chord" if system.name in CHORDS else "client", client=True)


def start_durable_redis(system: System) -> None:
    system.env["BENCH_ADDRESS"] = address = str(system.dir / "redis.sock")
    # Snapshots and rewrites of the log are off, so that Redis does not fork during another system's round.
    options = ["--appendonly", "yes", "--appendfsync", "always", "--save", "", "--auto-aof-rewrite-percentage", "0"]
    system.start("redis-server", "--port", "0", "--unixsocket", address, "--dir", str(system.dir), *options)
    system.await_listener(address)


def start_bullmq(system: System, flags: argparse.Namespace) -> None:
    start_durable_redis(system)
    system.env |= {"BENCH_CONCURRENCY": str(flags.node_concurrency), "BENCH_CHUNK": str(flags.bullmq_chunk)}
    system.start(*NODE, "bullmq", "worker")
    system.start(*NODE, "bullmq", "client", client=True)


def spread(values: list[float], digits: int) -> str:
    return f"{statistics.median(values):,.{digits}f} ({min(values):,.{digits}f} to {max(values):,.{digits}f})"


def ratios(ours: list[float], peers: list[float]) -> list[float]:
    return [a / b for a, b in zip(ours, peers, strict=True)]


def print_rows(systems: dict[str, System], jobs: int, columns: str) -> None:
    print(f"\n| System | {columns} | CPU seconds for 10,000 jobs: client, server, worker | Worker's MiB |")
    print("|---|---|---|---|---|")
    for name, system in systems.items():
        cpu = (system.cpu[role] * 10_000 / jobs / len(system.rates) for role in ("client", "server", "worker"))
        figures = ", ".join(f"{seconds:.2f}" for seconds in cpu)
        timings = f"{spread(system.rates, 0)} | {spread(system.latencies, 2)}"
        print(f"| {name} | {timings} | {figures} | {system.memory:.0f} |")


def report_sdks(systems: dict[str, System], jobs: int) -> None:
    print_rows(systems, jobs, "Jobs/s | Submit to result, ms")
    for ours, peer, goal in PAIRS:
        if ours in systems and peer in systems:
            rates = ratios(systems[ours].rates, systems[peer].rates)
            times = ratios(systems[ours].latencies, systems[peer].latencies)
            fast = f"{spread(rates, 2)}, goal {goal} {'met' if statistics.median(rates) >= goal else 'missed'}"
            soon = f"{spread(times, 2)}, goal 1 {'met' if statistics.median(times) <= 1 else 'missed'}"
            print(f"| {ours} / {peer} | {fast} | {soon} | | |")


def report_brokers(systems: dict[str, System], jobs: int) -> None:
    print_rows(systems, jobs, "Tasks/s | delay() to start, ms")
    ours, *peers = systems.values()
    if ours.name != "celery-workpulling":
        return
    for peer in peers:
        rates = ratios(ours.rates, peer.rates)
        fast = spread(rates, 2)
        if peer.name == "celery-rabbitmq":
            fast += f", goal 1 {'met' if statistics.median(rates) >= 1 else 'missed'}"
        print(f"| {ours.name} / {peer.name} | {fast} | {spread(ratios(ours.latencies, peer.latencies), 2)} | | |")
    verdict = "met" if statistics.median(ours.latencies) < START_GOAL_MS else "missed"
    print(f"\nThe goal for {ours.name}, a start below {START_GOAL_MS} ms, is {verdict}.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=SYSTEMS, default=SYSTEMS, help="the systems to run")
    for flag, default, meaning in [
        ("--rounds", 7, "rounds of each system"),
        ("--jobs", 10_000, "jobs of a round's batch"),
        ("--broker-jobs", 2000, "jobs of a round's batch in the second table"),
        ("--singles", 300, "jobs of a round that run one at a time"),
        ("--python-concurrency", 8, "jobs that the Python and the Celery worker run at once"),
        ("--node-concurrency", 100, "jobs that the TypeScript and the BullMQ worker run at once"),
        ("--prefetch", 512, "jobs that a worker may hold; BullMQ has no such setting"),
        ("--celery-pool", "threads", "the pool of the system celery and of the chords"),
        ("--celery-submitters", 8, "threads that each submit a group"),
        ("--compute-ms", 0, "CPU time of each Python job; 100 gives 10 jobs/s for each core in use"),
        ("--imports", "", "modules that each Python worker imports, with commas, to stand for an app"),
        ("--bullmq-chunk", 1000, "jobs of one addBulk"),
        ("--workpulling", ROOT / "bin/workpulling", "the program"),
    ]:
        parser.add_argument(flag, type=type(default), default=default, help=f"{meaning} (%(default)s)")
    flags = parser.parse_args()
    if min(flags.jobs, flags.broker_jobs) < 2 or min(flags.rounds, flags.singles) < 1:
        parser.error("--jobs and --broker-jobs must be at least 2, and --rounds and --singles at least 1")

    os.environ["BENCH_COMPUTE_MS"] = str(flags.compute_ms)
    os.environ["BENCH_IMPORTS"] = flags.imports
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped
    with contextlib.ExitStack() as stack:
        systems = {name: System(name, stack) for name in SYSTEMS if name in flags.only}
        jobs = {name: flags.broker_jobs if name in BROKERS else flags.jobs for name in systems}
        for name, system in systems.items():
            {"celery": start_celery, "bullmq": start_bullmq}.get(name.split("-")[0], start_workpulling)(system, flags)
            system.run(1, flags.singles)  # opens connections and warms the compilers
            system.run(jobs[name] // 2, 1)
        for number in range(flags.rounds):
            for system in list(systems.values())[:: -1 if number % 2 else 1]:
                system.measure(jobs[system.name], flags.singles)
    if sdks := {name: system for name, system in systems.items() if name not in BROKERS}:
        report_sdks(sdks, flags.jobs)
    if brokers := {name: system for name, system in systems.items() if name in BROKERS}:
        report_brokers(brokers, flags.broker_jobs)
    print("\nEach cell is the median of the rounds, with their range. A ratio compares the two systems in each round.")


if __name__ == "__main__":
    main()
