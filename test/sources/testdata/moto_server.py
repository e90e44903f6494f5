"""Runs moto with two corrections, on the port that the first argument names.

When the visibility timeout of several messages of a FIFO group ends, moto delivers the last of
them first. SQS keeps their order.

Moto counts the whole queue whenever it reads an attribute, which it does several times for each
message that it accepts or delivers. Here it counts only when a client asks for a count.
"""

import sys

from moto.core.utils import camelcase_to_underscores
from moto.server import main
from moto.sqs.models import Queue, SQSBackend

visible_messages = Queue.messages.fget
stored_attributes = SQSBackend.get_queue_attributes
counters = {
    name: getattr(Queue, camelcase_to_underscores(name)).fget
    for name in Queue.BASE_ATTRIBUTES
    if name.startswith("ApproximateNumberOf")
}


def messages(queue: Queue) -> list:
    pending = queue.pending_messages
    pending -= {message for message in pending if message.visible}
    return [message for message in visible_messages(queue) if message not in pending]


def get_queue_attributes(backend: SQSBackend, queue_name: str, attribute_names: list) -> dict:
    attributes = stored_attributes(backend, queue_name, attribute_names)
    for name in attributes.keys() & counters.keys():
        attributes[name] = counters[name](backend.get_queue(queue_name))
    return attributes


Queue.messages = property(messages)
SQSBackend.get_queue_attributes = get_queue_attributes
for counter in counters:
    setattr(Queue, camelcase_to_underscores(counter), 0)
main(["--host", "127.0.0.1", "--port", sys.argv[1]])
