"""Lists the backups that an input of a playbook can name, so that people choose one instead of typing its number."""

from __future__ import annotations

from collections.abc import Iterator

from apps.deployments.models import Environment
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.connections.credentials import KeysMissing, SealBroken
from rollback_portal.sdk.capabilities.backups import Backup, Backups
from rollback_portal.sdk.contract import ProviderError


def offered(environment: Environment, definition: Definition) -> dict[str, list[Backup]]:
    """Return for each input that names a backup those that the provider lists. Asks it; call it in no transaction.

    What cannot be read is left out: then people type the number.
    """
    found: dict[str, list[Backup]] = {}
    for name, role, action in _inputs(definition):
        use = environment.connections.filter(role=role).select_related("connection").first()
        provider = registry.provider(use.connection.provider) if use else None
        if use is None or not isinstance(provider, Backups):
            continue
        if action not in {one.name for one in provider.actions}:
            continue
        try:
            found[name] = list(provider.backups(credentials.access(use.connection)))
        except (ProviderError, SealBroken, KeysMissing):
            continue
    return found


def _inputs(definition: Definition) -> Iterator[tuple[str, str, str]]:
    """Yield input, role and action where an input is the whole value of a parameter that names a backup."""
    inputs = {f"{{inputs.{one.name}}}": one.name for one in definition.inputs}
    actions = [action for provider in registry.providers() for action in provider.actions]
    naming = {(action.name, one.name) for action in actions for one in action.parameters if one.is_backup}
    for step in definition.steps:
        if isinstance(step, ActionStep):
            for parameter, value in step.parameters.items():
                if (step.action, parameter) in naming and isinstance(value, str) and value in inputs:
                    yield inputs[value], step.role, step.action
