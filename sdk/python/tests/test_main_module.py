"""An App in the main program, with a task in a module that imports it."""

import os
import subprocess
import sys

import pytest

SHOP = """
from workpulling import App, testing
if __name__ == "__main__" and {early}:
    import {package}billing
app = App("shop")
if __name__ == "__main__":
    import {package}billing
    with testing.capture(app, raise_errors=False) as jobs:
        app.client.submit({{}}, type="charge")
        print(jobs.run()[0].state)
"""


@pytest.mark.parametrize(
    ("arguments", "package", "early", "runs"),
    [
        (["site_/shop.py"], "", False, True),
        (["-m", "site_.shop"], "site_.", False, True),
        (["site_/shop.py"], "", True, False),
        (["site_/shop.py"], "site_.", False, False),
    ],
)
def test_the_task_runs_or_the_worker_names_the_cause(arguments, package, early, runs, tmp_path):
    (tmp_path / "site_").mkdir()
    (tmp_path / "site_/shop.py").write_text(SHOP.format(package=package, early=early))
    (tmp_path / "site_/billing.py").write_text(f"import {package}shop\n@{package}shop.app.task\ndef charge(): pass")
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(tmp_path), *sys.path])}
    done = subprocess.run([sys.executable, *arguments], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.stdout == ("succeeded\n" if runs else "delayed\n"), done.stderr
    assert ("'charge' cannot run, because this program was loaded twice" in done.stderr) != runs
