"""Turns what a handler has returned or raised into the response that gives its job an outcome."""

import hmac
import inspect
import os
import re
import traceback
from collections.abc import Callable
from typing import NamedTuple
from urllib.parse import quote

from . import _codec
from ._errors import Delay, PublicDelay, Reject, decision_in, first_failure_in
from ._job import WORKER_TOKEN, Job, log

Dump = Callable[[object], object]
"""Converts a result before it is encoded."""

REPLACE_WORKER = (b"workpulling-replace-worker", b"true")
UNINTERRUPTED = (b"workpulling-uninterrupted", b"true")
"""Lets a success confirm its job even after the timeout."""
OWN_FRAME = f'  File "{os.path.dirname(__file__)}{os.sep}'

_STORED_BYTES = 1024  # of a failure's body
_MESSAGE_BYTES = 500
_MISSING_RIGHT = re.compile(rb"workpullingflows/jobs|jobsMaySubmit")
_MISSING_RIGHT_BYTES = 900  # the remedy is at the end of such a message
_FRAME_BYTES = 300
_EXPLANATION_BYTES = 200
_CARETS = re.compile(r"^[ |]*[~^]+\n", re.MULTILINE)


class Answer(NamedTuple):
    status: int
    body: bytes = b""
    content_type: str = _codec.TEXT
    error: BaseException | None = None
    headers: tuple[tuple[bytes, bytes], ...] = ()


def answer_unless_job(method: str, headers: dict[str, str], local: bool) -> Answer | None:
    """Answers a probe or a stray request, and returns None for a job from the sidecar."""
    if not local or "forwarded" in headers or "x-forwarded-for" in headers:
        return Answer(403, b"this route takes jobs only from the sidecar in its pod")
    if method != "POST" or "ce-workpullingmessageid" not in headers or "workpulling-job-url" not in headers:
        return Answer(200 if method == "GET" else 400, b"this is a worker; submit jobs to its flow")
    token = os.environ.get("WORKPULLING_WORKER_TOKEN")
    if token and not hmac.compare_digest(headers.get(WORKER_TOKEN, "").encode("latin-1"), os.fsencode(token)):
        return Answer(403, b"this worker takes jobs only from its own sidecar; submit jobs to its flow")
    return None


def answer_of(job: Job, value: object, dump: Dump | None) -> Answer:
    if not isinstance(value, BaseException):
        try:
            value = value if dump is None else dump(value)
            return Answer(204) if value is None else Answer(200, *_codec.encode(value))
        except Exception as error:
            faults = list(_codec.unwritable(value, "result"))
            undone = [fault for fault in faults if _is_undone(fault[0])]
            text = next((text for _, text in undone or faults), f"the {type(value).__name__} at result")
            explains_itself = isinstance(error, _codec.ValueChanged) and not undone
            value = TypeError(str(error) if explains_itself else f"JSON cannot hold {text}")
            value.__cause__ = error
            if not undone:
                log.warning("job %r is confirmed without its result: %s", job.id, value)
                explanation = quote(str(value), safe=" []*,")[:_EXPLANATION_BYTES]
                explanation = re.sub(r"(%\w?\w?)+$", "", explanation)  # the cut may have split a character
                return Answer(
                    204, error=value, headers=((b"workpulling-result-omitted", explanation.strip().encode()),)
                )

    # The message goes into the body, not Workpulling-Reason, so that the producer does not log payloads.
    inner = decision_in(value) or first_failure_in(value)
    message = summary(inner).encode(errors="backslashreplace")
    if isinstance(inner, Reject):
        return Answer(422, message, error=value)
    if isinstance(inner, Delay):
        public = ((b"workpulling-reason", inner.reason.encode()),) if isinstance(inner, PublicDelay) else ()
        return Answer(503, message, error=value, headers=((b"retry-after", b"%d" % inner.seconds), *public))
    if not job._cancelled:
        with job._log.reporting():
            log.error("job %r failed in attempt %d", job.id, job.attempt, exc_info=value)
        message = _with_traceback(message, inner)
    if isinstance(value, SystemExit) and not job._replaces_worker:
        log.warning("sys.exit has ended only the job %r; to get a fresh worker, call job.replace_worker()", job.id)
    return Answer(500, message, error=value)


def summary(error: BaseException) -> str:
    try:
        return f"{type(error).__name__}: {error}".removesuffix(": ")
    except Exception:  # the job must get its outcome even if the exception's __str__ fails
        return type(error).__name__


def _is_undone(value: object) -> bool:
    """Reports whether a value stands for work that has not run."""
    return (
        inspect.isawaitable(value)
        or inspect.isgenerator(value)
        or inspect.isasyncgen(value)
        or isinstance(value, map | filter)
    )


def _clip(text: bytes, size: int) -> bytes:
    return text if len(text) <= size else text[: size - 3].decode(errors="ignore").encode() + b"..."


def _with_traceback(message: bytes, error: BaseException) -> bytes:
    """Returns the message, and as many of the innermost frames as the flow stores."""
    described = traceback.TracebackException.from_exception(error, compact=True)
    parts, ending = list(described.format()), list(described.format_exception_only())
    if parts[-len(ending) :] == ending:  # the body starts with the message, and a long one would displace the frames
        del parts[-len(ending) :]
    size = _MISSING_RIGHT_BYTES if _MISSING_RIGHT.search(message) else _MESSAGE_BYTES
    message, frames = _clip(message, size), b""
    for part in reversed(parts):
        if part.startswith(OWN_FRAME):
            continue
        frame = b"\n" + _clip(_CARETS.sub("", part).strip("\n").encode(errors="backslashreplace"), _FRAME_BYTES)
        if len(message) + len(frame) + len(frames) > _STORED_BYTES - len(b"\n..."):
            return message + b"\n..." + frames
        frames = frame + frames
    return message + frames
