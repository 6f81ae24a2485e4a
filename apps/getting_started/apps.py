"""App configuration."""

from django.apps import AppConfig


class GettingStartedConfig(AppConfig):
    name = "apps.getting_started"
