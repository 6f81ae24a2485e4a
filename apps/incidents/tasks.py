"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.incidents.impact import recovery
