"""App configuration."""

from django.apps import AppConfig


class DashboardConfig(AppConfig):
    name = "apps.dashboard"
