# The spec appends this to the example's settings.
import workpulling.celery  # noqa: F401

CELERY_BROKER_URL = "workpulling://shop"
CELERY_BEAT_SCHEDULE = {"missed": {"task": "shop.tasks.confirm_missed", "schedule": 5}}
CELERY_IMPORTS = ["long_task"]
