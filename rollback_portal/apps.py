"""App config of the project package: provides its commands and loads Celery with our broker settings."""

import gc

from django.apps import AppConfig

GC_THRESHOLD = 20_000  # allocations between collections; Python's default of 700 collects dozens of times per page


class PortalConfig(AppConfig):
    """App config of the project package."""

    name = "rollback_portal"

    def ready(self) -> None:
        """Load Celery, then register the search sources and the periodic tasks."""
        from apps.accounts.search.registry import ResultKind, register_search_source
        from apps.core.periodic_tasks import register_periodic_task
        from rollback_portal import (
            celery,  # noqa: F401  (imported to configure the Celery app)
            clock_jumps,
            page_search,
            retention,
        )

        register_search_source(ResultKind.ACTION, page_search.search_actions, has_suggestions=True)
        register_search_source(ResultKind.PAGE, page_search.search_pages, has_suggestions=True)
        retention.get_retention_days()  # fail on an invalid RETENTION_DAYS now, not later in a worker
        register_periodic_task("apply retention", retention.delete_expired, interval_seconds=3600)
        register_periodic_task("detect clock jumps", clock_jumps.ClockMonitor().check, interval_seconds=3)

        # Garbage collection is disabled during start-up. Enable it, without ever scanning the objects created so far.
        gc.freeze()
        gc.set_threshold(GC_THRESHOLD)
        gc.enable()
