"""App configuration."""

from django.apps import AppConfig


class ProvidersConfig(AppConfig):
    name = "apps.providers"
