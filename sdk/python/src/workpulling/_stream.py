"""The part of HTTP/1.1 that the sidecar, the supervisor and its children exchange: messages of a known length."""

import selectors
import socket
from collections.abc import Callable
from typing import NamedTuple

from ._answer import Answer

END_OF_HEAD = b"\r\n\r\n"
# A job's attributes have up to 16 KiB, which the sidecar's percent-encoding can triple.
MAX_HEADER_BYTES = 64 << 10


class Message(NamedTuple):
    headers: dict[str, str]
    raw: bytes


def parse_head(head: bytes | bytearray) -> tuple[dict[str, str], int]:
    """Returns the headers and the length of the body, or raises ValueError."""
    fields = (line.split(":", 1) for line in head.decode("latin-1").split("\r\n")[1:] if line)
    headers = {name.lower(): value.strip(" \t") for name, value in fields}
    length = int(headers.get("content-length", 0))
    if length < 0 or "transfer-encoding" in headers:
        raise ValueError("the body has no known length")
    return headers, length


def encode(answer: Answer) -> bytes:
    fields = [(b"content-type", answer.content_type.encode()), (b"content-length", b"%d" % len(answer.body))]
    head = b"".join(b"%s: %s\r\n" % field for field in (*fields, *answer.headers))
    return b"HTTP/1.1 %d \r\n%s\r\n%s" % (answer.status, head, answer.body)


class Stream:
    """A connection that never blocks, so that a stuck peer cannot hold up the others. Any error closes it."""

    def __init__(
        self, peer: socket.socket, selector: selectors.BaseSelector, on_message: Callable[["Stream", Message], None]
    ) -> None:
        self.closed = False
        self._socket = peer
        self._selector = selector
        self._on_message = on_message
        self._received = bytearray()
        self._unsent = bytearray()
        peer.setblocking(False)
        selector.register(peer, selectors.EVENT_READ, self.receive)

    def send(self, data: bytes = b"") -> None:
        if self.closed:
            return
        self._unsent += data
        try:
            del self._unsent[: self._socket.send(self._unsent)]
        except BlockingIOError:
            pass
        except OSError:
            return self.close()
        if self._unsent:
            self._selector.modify(self._socket, selectors.EVENT_WRITE, self.send)
        else:
            self._selector.modify(self._socket, selectors.EVENT_READ, self.receive)

    def receive(self) -> None:
        """Reads what has arrived, up to the end of a message. No peer sends a second one before it has a reply."""
        try:
            while (message := self._take_message()) is None:
                part = self._socket.recv(64 << 10)
                if not part:
                    return self.close()
                self._received += part
        except BlockingIOError:
            return
        except (OSError, ValueError):
            return self.close()
        self._on_message(self, message)

    def _take_message(self) -> Message | None:
        head_size = self._received.find(END_OF_HEAD)
        if head_size < 0:
            if len(self._received) > MAX_HEADER_BYTES:
                raise ValueError("the headers are too long")
            return None
        headers, length = parse_head(self._received[:head_size])
        size = head_size + len(END_OF_HEAD) + length
        if len(self._received) < size:
            return None
        message = Message(headers, bytes(self._received[:size]))
        del self._received[:size]
        return message

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self._selector.unregister(self._socket)
            self._socket.close()
