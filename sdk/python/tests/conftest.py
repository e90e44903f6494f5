import os

import pytest

from workpulling import _worker


@pytest.fixture(autouse=True)
def no_cancellation_poll(monkeypatch):
    """A job of these tests has no sidecar, so the poll would cancel it on a slow machine."""
    monkeypatch.setattr(_worker, "_WATCH_AFTER", 3600)


@pytest.fixture(autouse=True)
def no_announcement(monkeypatch):
    """Without a socket, a worker would announce its tasks at the URL of its first job."""
    monkeypatch.setenv("WORKPULLING_WORKER_SOCKET", os.devnull)
