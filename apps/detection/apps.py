"""App configuration."""

from django.apps import AppConfig


class DetectionConfig(AppConfig):
    name = "apps.detection"
