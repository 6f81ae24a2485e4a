"""App configuration."""

from django.apps import AppConfig


class PlaybooksConfig(AppConfig):
    name = "apps.playbooks"
