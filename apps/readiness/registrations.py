"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.readiness import change_events, rechecks
from apps.releases.targets.listeners import register_target_listener

register_target_listener(rechecks.request_recheck_if_started)
