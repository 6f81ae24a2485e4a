"""Lists the backups available for a playbook input, so that users can select one instead of typing its ID."""

from __future__ import annotations

from collections.abc import Iterator

from apps.deployments.models import Environment
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.connections.credentials import DecryptionError, EncryptionKeysError
from rollback_portal.sdk.capabilities.backups import Backup, SupportsBackups
from rollback_portal.sdk.contract import ProviderError


def fetch_backups(environment: Environment, definition: Definition) -> dict[str, list[Backup]]:
    """Fetch the provider's backups for each backup input. Call outside a transaction.

    An input whose backups cannot be listed is omitted, and the user types the ID instead.
    """
    backups_by_input: dict[str, list[Backup]] = {}
    for name, role, action in _iter_backup_inputs(definition):
        binding = environment.connections.filter(role=role).select_related("connection").first()
        provider = registry.get_provider(binding.connection.provider) if binding else None
        if binding is None or not isinstance(provider, SupportsBackups):
            continue
        if action not in {provider_action.name for provider_action in provider.actions}:
            continue
        try:
            backups_by_input[name] = list(provider.backups(credentials.load_config(binding.connection)))
        except (ProviderError, DecryptionError, EncryptionKeysError):
            continue
    return backups_by_input


def _iter_backup_inputs(definition: Definition) -> Iterator[tuple[str, str, str]]:
    """Yield (input, role, action) for each input that is the entire value of a backup parameter."""
    names_by_placeholder = {f"{{inputs.{input_spec.name}}}": input_spec.name for input_spec in definition.inputs}
    actions = [action for provider in registry.list_providers() for action in provider.actions]
    backup_parameters = {
        (action.name, parameter_spec.name)
        for action in actions
        for parameter_spec in action.parameters
        if parameter_spec.is_backup
    }
    for step in definition.steps:
        if isinstance(step, ActionStep):
            for parameter, value in step.parameters.items():
                if (
                    (step.action, parameter) in backup_parameters
                    and isinstance(value, str)
                    and value in names_by_placeholder
                ):
                    yield names_by_placeholder[value], step.role, step.action
