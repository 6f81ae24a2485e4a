"""A proposal's choice to start the target without the host's hooks, such as Compose's `pre_start`."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.provider_state import PartReading
from rollback_portal.sdk.shared.runner_hosting import SKIP_HOOKS


def add_skip_hooks_parameter(readings: Iterable[PartReading]) -> None:
    """Set the parameter in each call that accepts it."""
    for reading in readings:
        if SKIP_HOOKS in reading.provider.action(reading.call.action).parameters:
            parameters = {**reading.call.parameters, SKIP_HOOKS.name: True}
            reading.spec["parameters"] = parameters
            reading.call = replace(reading.call, parameters=parameters)


def runs_hooks(steps: Iterable[StepSpec]) -> bool:
    """Return whether a step runs hooks. Planning sets the parameter to false only if the host reports some."""
    return any(step.get("parameters", {}).get(SKIP_HOOKS.name) is False for step in steps)
