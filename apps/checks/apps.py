"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class ChecksConfig(AppConfig):
    """The checks app."""

    name = "apps.checks"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.checks import pace, probe, readings
        from apps.deployments.views import service_page
        from apps.incidents.health import measure_by
        from apps.incidents.page.chart import Measuring, measure_with
        from apps.periodic_tasks import register_periodic_task

        # Pages: the chart of an incident and its figures, how each environment does, and how often it is asked.
        measure_with(Measuring(readings.error_series, readings.readings))
        measure_by(readings.measurements)
        service_page.offer_measuring(pace.sentences)

        register_periodic_task("run external probes", probe.probe_due, interval_seconds=2)
