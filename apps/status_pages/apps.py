"""App configuration."""

from django.apps import AppConfig


class StatusPagesConfig(AppConfig):
    name = "apps.status_pages"
