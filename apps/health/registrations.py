"""Registers this app's hooks with the apps below it."""

from apps.deployments.services import register_measurement_listener
from apps.health.conditions.removal import end_unmeasured_conditions

register_measurement_listener(end_unmeasured_conditions)
