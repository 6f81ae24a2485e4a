"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.status_pages.status_page import check_summaries, outage_recording
from apps.status_pages.subscribers import maintenance_notifications, start_notices, subscriptions
from apps.status_pages.updates import lifecycle
