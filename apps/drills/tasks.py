"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.drills import reminders
from apps.drills.unattended import results, starting
