"""App configuration."""

from django.apps import AppConfig


class CommunicationsConfig(AppConfig):
    name = "apps.communications"
