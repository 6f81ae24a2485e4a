"""Reads whether feature flags are on or off, from their provider or from a planned step."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from apps.deployments.models import Environment
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.rollbacks.planning.plan_types import StepSpec
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.sdk.results import ErrorCategory

TURN_OFF_ACTION = "flags_off"
TURN_ON_ACTION = "flags_on"
STATE_LABELS = {True: "On", False: "Off", None: "Unknown"}
STATE_KEYS = frozenset({"enabled", "on", "active", "value"})  # in a request's body, these are not the names of flags

FlagStates = dict[str, bool | None]  # whether each flag is on, or None if that is unknown


class FlagChange(NamedTuple):
    """The state that a step gives a flag. `was_on` is None if the state before could not be read."""

    name: str
    is_on: bool
    was_on: bool | None
    step: StepSpec

    @property
    def is_redundant(self) -> bool:
        return self.is_on == self.was_on

    @property
    def label(self) -> str:
        return format_flag_change(self.was_on, self.is_on)


def format_flag_change(was_on: bool | None, is_on: bool) -> str:
    state = STATE_LABELS[is_on]
    return f"Already {state.lower()}" if was_on == is_on else f"{STATE_LABELS[was_on]} → {state}"


def fetch_flag_states(environment: Environment, flags: Sequence[str], *, role: str = "flags") -> FlagStates:
    """Fetch the current state of each flag. Call outside a transaction.

    This checks no permission, so pass only flags that a release or a published playbook names.
    """
    states: FlagStates = dict.fromkeys(flags)
    binding = environment.connections.filter(role=role).select_related("connection").first()
    if binding is None:
        return states
    provider = registry.get_provider(binding.connection.provider)
    if all(action.name != TURN_OFF_ACTION for action in provider.actions):
        return states
    try:
        config = load_config(binding.connection)
    except DecryptionError, EncryptionKeysError:
        return states
    for flag in states:  # one at a time, so that a deleted flag does not hide the others
        observation = provider.observe(config, ActionCall(TURN_OFF_ACTION, {"flags": [flag]}))
        if observation.cause and observation.cause.category is not ErrorCategory.REJECTED:
            break  # the provider is unavailable, and each further request could wait for a timeout
        is_on = observation.identity.get(flag)
        states[flag] = is_on if isinstance(is_on, bool) else None
    return states


def is_flag_toggle(step: StepSpec) -> bool:
    """Return True for a flag provider's own action, as opposed to a generic request."""
    return get_standard_name(step.get("action", "")) in (TURN_OFF_ACTION, TURN_ON_ACTION)


def list_flag_changes(step: StepSpec, observed: Mapping[str, object] | None = None) -> list[FlagChange]:
    """Return the flags that a step sets, or nothing unless it only turns named flags on or off.

    Their earlier states are those in `observed`, or else those that were read during planning.
    """
    planned = {key: value for identity in step.get("baseline", {}).values() for key, value in identity.items()}
    before = {key: value for key, value in {**planned, **(observed or {})}.items() if isinstance(value, bool)}
    if is_flag_toggle(step):
        turns_on = get_standard_name(step["action"]) == TURN_ON_ACTION
        return [FlagChange(name, turns_on, before.get(name), step) for name in step["parts"] if name]

    body = step["parameters"].get("json")
    if not isinstance(body, Mapping) or not STATE_KEYS.isdisjoint(body):
        return []
    changes = []
    for name, setting in body.items():
        is_on = setting["enabled"] if isinstance(setting, Mapping) and set(setting) == {"enabled"} else setting
        if not isinstance(is_on, bool):
            return []
        was_on = before.get(f"/{name}/enabled", before.get(f"/{name}"))  # an HTTP state is keyed by JSON path
        changes.append(FlagChange(name, is_on, was_on, step))
    return changes
