"""Registers the wiring: its commands, and Celery, so that hints leave through our own broker settings."""

import gc

from django.apps import AppConfig


class PortalConfig(AppConfig):
    """The portal itself."""

    name = "rollback_portal"

    def ready(self) -> None:
        """Load Celery once the settings stand, and say from whom files are taken and what workers do besides."""
        from apps.accounts.upload_auth import is_known
        from apps.periodic_tasks import register_periodic_task
        from apps.providers.views.webhooks import get_request_limit
        from rollback_portal import (
            celery,  # noqa: F401  (loading it is the point)
            clock_jumps,
            retention,
        )
        from rollback_portal.request_body import may_send_files, register_limit

        may_send_files(is_known)
        register_limit(get_request_limit)
        retention.days_kept()  # a wrong KEEP_DAYS is told now, and not by a worker in the night
        register_periodic_task("apply retention", retention.throw_away, interval_seconds=3600)
        register_periodic_task("detect clock jumps", clock_jumps.Clock().look, interval_seconds=3)
        gc.freeze()  # what is loaded now stays to the end, and is never looked through again
        gc.enable()
