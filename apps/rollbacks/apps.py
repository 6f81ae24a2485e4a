"""App configuration."""

from django.apps import AppConfig


class RollbacksConfig(AppConfig):
    name = "apps.rollbacks"
