"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.status_pages import removed_references
from apps.status_pages.status_page import check_summaries
from apps.status_pages.subscribers import maintenance_notifications, subscriptions
