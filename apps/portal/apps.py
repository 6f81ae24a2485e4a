"""App config of the top app, which is the last to become ready."""

import gc

from django.apps import AppConfig
from django.conf import settings

GC_THRESHOLD = 20_000  # allocations between collections; Python's default of 700 collects dozens of times per page


class PortalConfig(AppConfig):
    name = "apps.portal"

    def ready(self) -> None:
        """Validate RETENTION_DAYS and enable garbage collection."""
        if settings.RETENTION_DAYS:
            from apps.portal.database import retention

            retention.get_retention_days()  # fail on an invalid value now, not later in a worker

        # Garbage collection is disabled during start-up. Enable it, without ever scanning the objects created so far.
        gc.freeze()
        gc.set_threshold(GC_THRESHOLD)
        gc.enable()
