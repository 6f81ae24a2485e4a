"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.providers.connections import anchor_webhooks, rechecks
from apps.providers.runners import late_results
