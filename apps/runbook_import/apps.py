"""App configuration."""

from django.apps import AppConfig


class RunbookImportConfig(AppConfig):
    name = "apps.runbook_import"
