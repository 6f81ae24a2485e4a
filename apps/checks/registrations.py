"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.health import readings
from apps.health.status import register_measurement_source

register_measurement_source(readings.iter_measurements)
