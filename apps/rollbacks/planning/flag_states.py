"""Reads whether feature flags are on or off."""

from __future__ import annotations

from collections.abc import Sequence

from apps.deployments.models import Environment
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.sdk.results import ErrorCategory

TURN_OFF_ACTION = "flags_off"

FlagStates = dict[str, bool | None]  # whether each flag is on, or None if that is unknown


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
    except (DecryptionError, EncryptionKeysError):
        return states
    for flag in states:  # one at a time, so that a deleted flag does not hide the others
        observation = provider.observe(config, ActionCall(TURN_OFF_ACTION, {"flags": [flag]}))
        if observation.cause and observation.cause.category is not ErrorCategory.REJECTED:
            break  # the provider is unavailable, and each further request could wait for a timeout
        is_on = observation.identity.get(flag)
        states[flag] = is_on if isinstance(is_on, bool) else None
    return states
