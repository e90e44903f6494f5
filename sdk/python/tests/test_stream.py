"""Fuzzes the connections of run(processes=True), with a fixed seed."""

import random
import selectors
import socket

import pytest

from workpulling._request_reader import RequestReader
from workpulling._stream import FrameReader, Stream, encode_frame


def received(reader, data, rng):
    """Returns the first message, if any, after data has arrived in random parts."""
    messages = []
    ours, theirs = socket.socketpair()
    with ours, theirs, selectors.SelectSelector() as selector:
        stream = Stream(ours, selector, reader, lambda _, message: messages.append(message))
        while data and not stream.closed and not messages:
            data = data[theirs.send(data[: rng.randint(1, 60)]) :]
            stream.receive()
    return messages


def random_body(rng):
    return bytes(rng.choices(b"\r\n:a", k=rng.randrange(40)))


def test_a_request_reads_the_same_in_any_parts_and_damage_raises_nothing():
    rng, reader = random.Random(1), RequestReader()
    for _ in range(1000):
        body = random_body(rng)
        request = b"POST / HTTP/1.1\r\nHost: \xe9\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
        assert received(reader, request, rng) == [("POST", {"host": "é", "content-length": str(len(body))}, body)]
        damaged = bytearray(request)
        for _ in range(rng.randint(1, 4)):
            at = rng.randrange(len(damaged))
            damaged[at : at + rng.randrange(3)] = rng.choice([b"\r\n", b":", b"-", b"9" * 30, rng.randbytes(1)])
        assert received(RequestReader(), damaged, rng) == received(RequestReader(), damaged, rng)


def test_endless_headers_are_refused():
    reader = RequestReader()
    reader.feed(b"POST / HTTP/1.1\r\nA: " + b"a" * 60_000)
    with pytest.raises(ValueError, match="too long"):
        reader.feed(b"a" * 10_000)


def test_a_frame_reads_the_same_in_any_parts():
    rng, reader = random.Random(1), FrameReader()
    for _ in range(1000):
        values = (random_body(rng), rng.choice([False, True]))
        assert received(reader, encode_frame(*values), rng) == [values]
        assert received(FrameReader(), encode_frame(*values)[:-1], rng) == []
