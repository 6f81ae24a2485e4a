"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.timeline import consumers
from apps.timeline.audit import daily_check
