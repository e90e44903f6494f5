import socket
import time
from pathlib import Path

from celery import shared_task
from django.core.mail import send_mail


@shared_task
def wait_for_file(name: str) -> None:
    """Reports its start and its end by mail, and runs until the spec creates mail/NAME."""
    send_mail(f"{name} started on {socket.gethostname()}", "", None, ["spec@example.com"])
    while not Path("mail", name).exists():
        time.sleep(0.2)
    send_mail(f"{name} ended on {socket.gethostname()}", "", None, ["spec@example.com"])
