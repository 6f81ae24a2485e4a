"""App configuration."""

from django.apps import AppConfig


class RollbacksConfig(AppConfig):
    name = "apps.rollbacks"

    def ready(self) -> None:
        """Register the event kinds of groups, which discovery does not find in a subpackage."""
        from apps.rollbacks import group_events  # noqa: F401
