"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class DetectionConfig(AppConfig):
    """The detection app."""

    name = "apps.detection"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.approvals.requests.lifecycle import when_decided
        from apps.detection import alerts, measuring_rounds, pre_approvals, thresholds
        from apps.incidents.health import measure_by
        from apps.periodic_tasks import register_periodic_task
        from apps.providers.connections.webhooks import hook_received

        # Questions: when the last vote decides one of them, or its time is up.
        when_decided(
            pre_approvals.KIND,
            granted=pre_approvals.when_granted,
            rejected=pre_approvals.when_rejected,
            expired=pre_approvals.when_expired,
            facts=pre_approvals.facts,
        )

        # Webhooks: once for each signed delivery, in the transaction that takes it.
        hook_received.connect(alerts.hear)

        # Pages: how each environment does.
        measure_by(thresholds.measurements)

        register_periodic_task("evaluate triggers", measuring_rounds.look_due, interval_seconds=10)
