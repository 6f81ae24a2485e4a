"""Imports the modules that declare this app's event handlers."""

from apps.readiness import change_events
from apps.readiness.notifications import tracking
