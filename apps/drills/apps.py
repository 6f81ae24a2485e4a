"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class DrillsConfig(AppConfig):
    """The drills app."""

    name = "apps.drills"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.accounts.permission_codes import DECLARE
        from apps.accounts.permissions import may_somewhere
        from apps.accounts.pickers.registry import offer_picker
        from apps.drills import pickers, reminders
        from apps.incidents.next_step import offer_promises
        from apps.periodic_tasks import register_periodic_task

        register_periodic_task("send drill reminders", reminders.remind, interval_seconds=900)

        # Pages: what is due in the organisation.
        offer_promises(reminders.promises)

        # Pickers: what forms let people choose from.
        offer_picker("practice-places", pickers.practice_places, to=lambda person: may_somewhere(person, DECLARE))
