"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.checks import readings
from apps.incidents.health import register_measurement_source

register_measurement_source(readings.iter_measurements)
