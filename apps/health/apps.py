"""App configuration."""

from django.apps import AppConfig


class HealthConfig(AppConfig):
    name = "apps.health"
