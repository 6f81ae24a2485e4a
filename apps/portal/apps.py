"""App config of the top app, which is the last to become ready."""

import gc

from django.apps import AppConfig
from django.conf import settings
from django.db.backends.signals import connection_created

from apps.portal.database import parameter_limit

GC_THRESHOLD = 20_000  # allocations between collections; Python's default of 700 collects dozens of times per page


class PortalConfig(AppConfig):
    name = "apps.portal"

    def ready(self) -> None:
        """Lift the limit on query parameters, validate RETENTION_DAYS and enable garbage collection."""
        connection_created.connect(parameter_limit.install)
        if settings.RETENTION_DAYS:
            from apps.portal.database import retention

            retention.get_retention_days()  # fail on an invalid value now, not later in a worker

        # Garbage collection is disabled during start-up. Enable it, without ever scanning the objects created so far.
        gc.freeze()
        gc.set_threshold(GC_THRESHOLD)
        gc.enable()
