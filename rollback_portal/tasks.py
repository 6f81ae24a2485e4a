"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from rollback_portal import clock_jumps, retention
