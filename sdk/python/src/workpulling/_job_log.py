"""The output of one attempt: marks its lines for `workpulling logs --job`, and sends its end to the sidecar."""

import base64
import contextlib
import contextvars
import io
import json
import os
import re
import threading
import time
from collections.abc import Callable, Iterator

from ._sidecar import ask_sidecar

Write = Callable[[str], object]

_ESCAPES = {code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0))}
_LINE = re.compile(r"([^\r\n]*)(\r?\n|\r)")
_MAX_LINE = 1 << 20
_SEND_INTERVAL = 0.25
_SEND_TIMEOUT = 2


def marked(line: str, mark: str) -> str:
    """A JSON object gets a member, so that it stays JSON."""
    if mark in line:
        return line
    if line.startswith('{"'):
        with contextlib.suppress(ValueError, RecursionError):
            json.loads(line)
            return f"{line.rstrip()[:-1]}{_member(mark)}}}"
    return mark + line


def _member(mark: str) -> str:
    return f',"workpulling":{json.dumps(mark, ensure_ascii=False)}'


def log_header(offset: int, data: bytes) -> bytes:
    return b"%d %s" % (offset, base64.b64encode(data)) if data else b""


class JobLog:
    def __init__(self, job_id: str, job_url: str, limit: int) -> None:
        self.job_id = job_id
        self.job_url = job_url
        self.mark = f"[job {job_id if job_id.isprintable() else job_id.translate(_ESCAPES)}] "
        self.limit = limit
        """How many bytes the flow keeps, or 0."""
        self.size = 0
        self.header = b""
        """The answer's Workpulling-Log, which close sets if the sidecar lacks a part."""
        self.mirror: Callable[[int, bytes], None] | None = None
        """Gets the size and the tail after each change, while the log is open."""
        self._pid: int | None = os.getpid()
        self._lock = threading.RLock()  # a signal handler can print
        self._partial_lines: dict[Write, io.StringIO] = {}
        self._tail = b""
        self._acknowledged = 0
        self._is_reporting = False
        self._report = b""

    @property
    def is_open(self) -> bool:
        """A task that outlives its job can serve other jobs, and so can a forked process."""
        return self._pid == os.getpid()

    def write(self, text: str, to: Write) -> None:
        """Passes on whole lines only, because other threads and processes share the stream."""
        self.keep(text)
        with self._lock:
            partial = self._partial_lines.pop(to, None) or io.StringIO()
            end = max(text.rfind("\n"), text.rfind("\r")) + 1
            lines = ""
            if end or partial.tell() > _MAX_LINE:
                lines = partial.getvalue() + (text[:end] or "\n")
                partial = io.StringIO()
            partial.write(text[end:])
            if partial.tell():
                self._partial_lines[to] = partial
        if lines:
            to(_LINE.sub(self._marked_line, lines))

    def _marked_line(self, line: re.Match[str]) -> str:
        if line[2] == "\r":  # each state of a progress meter becomes a line
            return marked(line[1], self.mark) + "\n" if line[1] else ""
        return marked(line[1], self.mark) + line[2]

    def keep(self, text: str) -> None:
        if not self.limit:
            return
        if '"workpulling":' in text:
            text = text.replace(_member(self.mark), "")
        data = text.replace(self.mark, "").encode(errors="backslashreplace")
        with self._lock:
            if not self._is_reporting:
                self._append(data)
            elif len(self._report) <= self.limit:
                self._report += data

    def _append(self, data: bytes) -> None:
        self._tail = (self._tail + data[-self.limit :])[-self.limit :]
        self.size += len(data)
        if self._pid is not None:
            if self.mirror is not None:
                self.mirror(self.size, self._tail)
            _sender.add(self)

    @contextlib.contextmanager
    def reporting(self) -> Iterator[None]:
        """Surrounds the report of an exception, of which close keeps the first lines that push out nothing.

        The answer has the innermost frames in any case.
        """
        self._is_reporting = True
        try:
            yield
        finally:
            self._is_reporting = False

    def send(self) -> None:
        """After a failure, the next call or the answer carries the same bytes."""
        offset, data = self._unacknowledged()
        if not data:
            return
        with contextlib.suppress(ConnectionError):
            response = ask_sidecar("POST", f"{self.job_url}/log?offset={offset}", data, _SEND_TIMEOUT)
            if response.is_success:
                self._acknowledged = offset + len(data)
            elif response.status_code // 100 == 4:  # the attempt has ended
                _sender.logs.discard(self)

    def close(self) -> None:
        with self._lock:
            self._pid = None
            _sender.logs.discard(self)
        for to in list(self._partial_lines):
            with contextlib.suppress(OSError, ValueError):  # the stream is closed, or cannot encode the line
                self.write("\n", to)
        with self._lock:
            room = max(self.limit - self.size, 0)
            if lines := self._report[: self._report.rfind(b"\n", 0, room) + 1]:
                self._append(lines)
        if self.size > self._acknowledged:
            offset, data = self._unacknowledged()
            self.header = log_header(offset, data)

    def _unacknowledged(self) -> tuple[int, bytes]:
        with self._lock:
            start = self.size - len(self._tail)
            offset = max(start, self._acknowledged)
            return offset, self._tail[offset - start :]


class _Sender:
    """Sends the logs of all running jobs from one thread, which starts with the first line."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.logs: set[JobLog] = set()
        self._started = threading.Lock()

    def add(self, log: JobLog) -> None:
        self.logs.add(log)
        if self._started.acquire(blocking=False):
            outside_job = contextvars.Context()
            try:
                threading.Thread(target=outside_job.run, args=[self._run], name="workpulling-log", daemon=True).start()
            except RuntimeError:  # the process has too many threads
                self._started.release()

    def _run(self) -> None:
        while True:
            time.sleep(_SEND_INTERVAL)
            for log in self.logs.copy():
                log.send()


_sender = _Sender()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_sender.reset)
