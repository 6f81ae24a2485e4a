"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.detection.alerts import ingestion, resumption
from apps.detection.monitors import watch_polling
from apps.detection.response import loop, wakeups
