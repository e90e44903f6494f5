"""The same faults in a worker with four slots, under run(processes=True) and under Celery's prefork pool on Redis."""

import os
import signal
import sys
import time

import process_shop
import pytest
from test_celery import celery, long
from test_supervisor import Bed, Shop, await_end, eventually

pytestmark = long


class Prefork(Bed):
    def __init__(self):
        super().__init__()
        self.start("redis-server", "--port", "0", "--unixsocket", "redis", "--save", "")
        eventually((self.dir / "redis").exists)
        broker = f"redis+socket://{self.dir}/redis"
        self.app = celery.Celery(broker=broker, set_as_current=False)
        self.callback(os.killpg, self.start(sys.executable, __file__, broker).pid, signal.SIGKILL)

    def submit(self, task, **arguments):
        result = self.app.send_task(task, kwargs=arguments)
        result.cancel = lambda: result.revoke(terminate=True)
        return result


@pytest.mark.parametrize("system", [lambda: Shop(concurrency=4), Prefork], ids=["processes", "prefork"])
@pytest.mark.parametrize(
    ("task", "fault", "cancel"),
    [
        ("time_out", "sleep", False),
        ("time_out", "gil", False),
        ("misbehave", "segfault", False),
        ("misbehave", "sleep", True),
    ],
)
def test_three_bad_jobs_free_their_slots_and_repeat_no_other(system, task, fault, cancel):
    with system() as shop:
        shop.submit("hold", name="neighbour")
        (neighbour,) = shop.noted("neighbour")
        jobs = {name: shop.submit(task, name=name, fault=fault) for name in "abc"}
        children = [shop.noted(name)[0] for name in jobs]
        began = time.monotonic()
        if cancel:
            for job in jobs.values():
                job.cancel()
        shop.submit("hold", name="next")
        shop.noted("next")
        print(f"the next job waited {time.monotonic() - began:.1f} s")  # pytest -rP shows it
        if isinstance(shop, Shop):  # Celery may reuse a process whose task it has revoked
            await_end(children)
        assert shop.notes("neighbour") == [neighbour]
        assert os.path.exists(f"/proc/{neighbour}")


def test_a_cancelled_task_that_does_not_stop_is_killed():
    with Shop() as shop:
        job = shop.submit("misbehave", name="task", fault="gil")
        pids = shop.noted("task")
        job.cancel()
        assert job.wait(45).state == "cancelled"  # before the pool's timeout
        await_end(pids)
        assert len(shop.notes("workers")) == 1


def misbehave(name, fault):
    """Starts no daemon, which Celery would leave behind."""
    process_shop.note(name)
    process_shop.FAULTS[fault]()


if __name__ == "__main__":
    os.setpgid(0, 0)
    process_shop.startup()
    app = celery.Celery(broker=sys.argv[1])
    app.task(process_shop.hold.__wrapped__, name="hold")
    app.task(misbehave, name="misbehave")
    app.task(misbehave, name="time_out", time_limit=2)
    app.worker_main(["worker", "--concurrency=4", "--prefetch-multiplier=1", "--without-mingle", "--without-gossip"])
