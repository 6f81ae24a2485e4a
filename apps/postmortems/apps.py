"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class PostmortemsConfig(AppConfig):
    """The postmortems app."""

    name = "apps.postmortems"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.periodic_tasks import register_periodic_task
        from apps.postmortems import events, tracked_tasks  # noqa: F401 # the events, so that the record knows them
        from apps.providers.connections.webhooks import hook_received

        # Webhooks: once for each signed delivery, in the transaction that takes it.
        hook_received.connect(tracked_tasks.hear)

        register_periodic_task("sync tracker issues", tracked_tasks.look_due, interval_seconds=60)
