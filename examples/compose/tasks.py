"""The app's task, and the worker that runs it."""

import time

from workpulling import App

app = App("reports")


@app.task
def build_report(name: str, seconds: int) -> str:
    print(f"building {name}")
    time.sleep(seconds)  # stands for the work
    return f"{name} is ready"


if __name__ == "__main__":
    app.run(processes=True)
