"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.portal.database import clock_jumps, retention
