"""Tells higher apps, in the same transaction, that what is measured of an environment has changed."""

from __future__ import annotations

from collections.abc import Callable, Collection
from enum import Enum, auto

from apps.core.hooks import HookList
from apps.deployments.models import Environment


class Measured(Enum):
    PUBLIC_URL = auto()
    HOST = auto()


MeasurementListener = Callable[[Environment, Collection[Measured]], None]
_listeners: HookList[MeasurementListener] = HookList("measurement listener")


def register_measurement_listener(listener: MeasurementListener) -> None:
    """Register a listener from `registrations.py`."""
    _listeners.append(listener)


def notify_measurement_change(environment: Environment, removed: Collection[Measured] = ()) -> None:
    """Call it after saving new monitoring settings. `removed` is what was removed or replaced altogether."""
    for listener in _listeners:
        listener(environment, removed)
