# mypy: disable-error-code="import-untyped,import-not-found"
"""Importing this module lets Celery use a flow as its broker: Celery("shop", broker="workpulling://shop").

docs/guides/celery.md in the repository is the manual.
"""

from celery import signals
from kombu.transport import TRANSPORT_ALIASES

from . import _versions  # noqa: F401 (its check precedes the imports of internals)
from ._bootstep import prepare_worker, refuse_unsupported_pool
from ._transport import Transport

__all__ = ["Transport"]

TRANSPORT_ALIASES["workpulling"] = f"{__name__}:Transport"
signals.worker_init.connect(prepare_worker)
signals.celeryd_after_setup.connect(refuse_unsupported_pool)
