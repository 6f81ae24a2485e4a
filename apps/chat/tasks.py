"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.chat import incident_channels, live_messages, submissions
