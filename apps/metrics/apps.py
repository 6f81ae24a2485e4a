"""App configuration."""

from django.apps import AppConfig


class MetricsConfig(AppConfig):
    name = "apps.metrics"
    label = "figures"  # stored in table names, content types and the migration history
