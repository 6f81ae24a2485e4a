"""App configuration."""

from django.apps import AppConfig


class DatabasesConfig(AppConfig):
    name = "apps.databases"
