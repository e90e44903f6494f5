"""Replaces app.py in a project of `workpulling init shop --tasks`."""

from workpulling import App

app = App("shop")


@app.task
def parent(count: int) -> None:
    square.batch(range(count), then=finish.prepare())


@app.task(concurrency=2, rate="50/s")
def square(number: int) -> int:
    return number * number


@app.task
def finish() -> None:
    total = 0
    for result in square.results():
        if isinstance(result, Exception):
            raise result
        total += result
    # This job holds the flow's deletion until the spec has read the total from its key.
    clean_up.options(key=f"total-{total}", delay=3600).submit()


@app.task
def clean_up() -> None:
    pass


if __name__ == "__main__":
    app.run(processes=True)
