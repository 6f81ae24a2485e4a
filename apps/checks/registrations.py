"""Imports the modules that declare this app's event handlers."""

from apps.checks import first_checks
