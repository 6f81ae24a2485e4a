"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.readiness import rechecks
from apps.releases.targets.listeners import register_target_listener

register_target_listener(rechecks.request_recheck_if_started)
