"""Fuzzes the HTTP parser of run(processes=True), with a fixed seed."""

import random
import selectors
import socket

from workpulling._answer import Answer
from workpulling._stream import Stream, encode


def received(data, rng):
    """Returns the first message, if any, after data has arrived in random parts."""
    messages = []
    ours, theirs = socket.socketpair()
    with ours, theirs, selectors.SelectSelector() as selector:
        stream = Stream(ours, selector, lambda _, message: messages.append(message.raw))
        while data and not stream.closed and not messages:
            data = data[theirs.send(data[: rng.randint(1, 60)]) :]
            stream.receive()
    return messages


def test_a_message_reads_the_same_in_any_parts_and_damage_raises_nothing():
    rng = random.Random(1)
    for _ in range(1000):
        message = encode(Answer(200, bytes(rng.choices(b"\r\n:a", k=rng.randrange(40)))))
        assert received(message, rng) == [message]
        damaged = bytearray(message)
        for _ in range(rng.randint(1, 4)):
            at = rng.randrange(len(damaged))
            damaged[at : at + rng.randrange(3)] = rng.choice([b"\r\n", b":", b"-", b"9" * 30, rng.randbytes(1)])
        messages = received(damaged, rng)
        assert messages == received(damaged, rng)
        assert all(map(damaged.startswith, messages))
