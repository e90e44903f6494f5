"""Runs moto with one correction, on the port that the first argument names.

When the visibility timeout of several messages of a FIFO group ends, moto delivers the last of
them first. SQS keeps their order.
"""

import sys

from moto.server import main
from moto.sqs.models import Queue

visible_messages = Queue.messages.fget


def messages(queue: Queue) -> list:
    pending = queue.pending_messages
    pending -= {message for message in pending if message.visible}
    return [message for message in visible_messages(queue) if message not in pending]


Queue.messages = property(messages)
main(["--host", "127.0.0.1", "--port", sys.argv[1]])
