"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class ProvidersConfig(AppConfig):
    """The providers app."""

    name = "apps.providers"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.accounts.people.erasure import hinder_erasure
        from apps.periodic_tasks import register_periodic_task
        from apps.providers.connections import anchor_webhooks, target_accounts
        from apps.timeline.anchors import writer

        hinder_erasure(target_accounts.signed_in_as)  # people: why somebody cannot be erased yet

        register_periodic_task(
            "deliver anchor webhooks", anchor_webhooks.hand_on_anchors, interval_seconds=writer.TICK_SECONDS
        )
