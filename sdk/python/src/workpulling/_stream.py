"""The supervisor's connections. The sidecar sends HTTP requests, and a child exchanges frames that need no parsing."""

import marshal
import os
import selectors
import socket
import struct
from collections.abc import Callable
from typing import Any, Protocol, TypeVar

from ._answer import Answer

# A job's attributes have up to 16 KiB, which the sidecar's percent-encoding can triple.
MAX_HEADER_BYTES = 64 << 10
FRAME_LENGTH = struct.Struct("Q")

Message = TypeVar("Message", covariant=True)


class Reader(Protocol[Message]):
    def feed(self, data: bytes) -> None:
        """Raises ValueError if the data is malformed."""

    def take(self) -> Message | None:
        """Returns the next message if it is complete."""


def encode_answer(answer: Answer) -> bytes:
    fields = [(b"content-type", answer.content_type.encode()), (b"content-length", b"%d" % len(answer.body))]
    head = b"".join(b"%s: %s\r\n" % field for field in (*fields, *answer.headers))
    return b"HTTP/1.1 %d \r\n%s\r\n%s" % (answer.status, head, answer.body)


def encode_frame(*values: Any) -> bytes:
    """A child gets a Blueprint, and then each job's headers and body.

    It returns the encoded answer, its status, and whether that is its last.
    """
    data = marshal.dumps(values)
    return FRAME_LENGTH.pack(len(data)) + data


def read_frame(descriptor: int) -> tuple[Any, ...]:
    """Blocks. It reads ahead, so no second frame may be on its way."""
    os.set_blocking(descriptor, True)  # socket.setdefaulttimeout changes that
    with open(descriptor, "rb", closefd=False) as source:
        (length,) = FRAME_LENGTH.unpack(source.read(FRAME_LENGTH.size))
        values: tuple[Any, ...] = marshal.loads(source.read(length))
    return values


class FrameReader:
    def __init__(self) -> None:
        self._received = bytearray()

    def feed(self, data: bytes) -> None:
        self._received += data

    def take(self) -> tuple[Any, ...] | None:
        if len(self._received) < FRAME_LENGTH.size:
            return None
        (length,) = FRAME_LENGTH.unpack_from(self._received)
        end = FRAME_LENGTH.size + length
        if len(self._received) < end:
            return None
        values: tuple[Any, ...] = marshal.loads(self._received[FRAME_LENGTH.size : end])
        del self._received[:end]
        return values


class Stream:
    """A connection that never blocks, so that a stuck peer cannot hold up the others. Any error closes it."""

    def __init__(
        self,
        peer: socket.socket,
        selector: selectors.BaseSelector,
        reader: Reader[Message],
        on_message: Callable[["Stream", Message], None],
    ) -> None:
        self.closed = False
        self._socket = peer
        self._selector = selector
        self._reader: Reader[Any] = reader
        self._on_message: Callable[[Stream, Any], None] = on_message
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
        message = None
        try:
            while message is None:
                part = self._socket.recv(64 << 10)
                if not part:
                    return self.close()
                self._reader.feed(part)
                message = self._reader.take()
        except BlockingIOError:
            return
        except (OSError, ValueError):
            return self.close()
        self._on_message(self, message)

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self._selector.unregister(self._socket)
            self._socket.close()
