"""Imports the modules that declare this app's event handlers."""

from apps.health.conditions import removal
