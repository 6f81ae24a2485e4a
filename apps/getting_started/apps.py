"""App configuration. `ready()` registers this app's callbacks with other apps."""

from django.apps import AppConfig


class GettingStartedConfig(AppConfig):
    """The onboarding app."""

    name = "apps.getting_started"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """Register the setup hints that the overview shows until a rollback is possible."""
        from apps.getting_started.stages import get_rollback_blocker, get_setup_hint
        from apps.incidents.page.home import register_setup_providers

        register_setup_providers(get_setup_hint, get_rollback_blocker)
