"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.deployments.targets.listeners import register_target_listener
from apps.readiness import rechecks

register_target_listener(rechecks.request_recheck_if_started)
