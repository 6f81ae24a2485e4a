"""App configuration."""

from django.apps import AppConfig


class ReleasesConfig(AppConfig):
    name = "apps.releases"
