"""Lists the backups available for a playbook input, so that users can select one instead of typing its ID."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from apps.deployments.models import Environment
from apps.playbooks.definition import ActionStep, Definition
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.backups import Backup, SupportsBackups
from rollback_portal.sdk.contract import ProviderError


@dataclass(frozen=True)
class BackupParameter:
    """A step parameter that names a backup to restore. `input_name` is set if an input is its entire value."""

    role: str
    action: str
    input_name: str


@dataclass(frozen=True)
class BackupListing:
    """The backups that a parameter can name, or in `problem` the reason why they could not be listed."""

    input_name: str
    connection: Connection
    backups: Sequence[Backup] = ()
    problem: str = ""

    @property
    def newest(self) -> Backup | None:
        return max(self.backups, key=lambda backup: backup.made_at, default=None)


def fetch_backups(environment: Environment, definition: Definition) -> dict[str, list[Backup]]:
    """Fetch the choices for each playbook input that names a backup, by input name. Call outside a transaction.

    An input whose backups cannot be listed is omitted, and the user types the ID instead.
    """
    parameters = [parameter for parameter in list_backup_parameters(definition) if parameter.input_name]
    listings = fetch_listings(environment, parameters)
    return {listing.input_name: list(listing.backups) for listing in listings if not listing.problem}


def fetch_listings(environment: Environment, parameters: Sequence[BackupParameter]) -> list[BackupListing]:
    """Fetch the backups for each parameter whose provider can list them. Call outside a transaction."""
    listings: list[BackupListing] = []
    for parameter in parameters:
        binding = environment.connections.filter(role=parameter.role).select_related("connection").first()
        if binding is None:
            continue
        provider = registry.get_provider(binding.connection.provider)
        if not isinstance(provider, SupportsBackups):
            continue
        if parameter.action not in {provider_action.name for provider_action in provider.actions}:
            continue
        try:
            backups = provider.backups(load_config(binding.connection))
        except (ProviderError, DecryptionError, EncryptionKeysError) as error:
            listings.append(BackupListing(parameter.input_name, binding.connection, problem=str(error)))
        else:
            listings.append(BackupListing(parameter.input_name, binding.connection, backups))
    return listings


def list_backup_parameters(definition: Definition) -> list[BackupParameter]:
    """Return the parameters of the playbook's steps that name a backup, without duplicates."""
    names_by_placeholder = {f"{{inputs.{input_spec.name}}}": input_spec.name for input_spec in definition.inputs}
    backup_names_by_action = _map_backup_parameter_names()
    action_steps = [step for step in definition.steps if isinstance(step, ActionStep)]
    parameters = []
    for step in action_steps:
        for name, value in step.parameters.items():
            if name in backup_names_by_action[step.action]:
                input_name = names_by_placeholder.get(str(value), "")  # empty unless the value is exactly one input
                parameters.append(BackupParameter(step.role, step.action, input_name))
    return list(dict.fromkeys(parameters))


def _map_backup_parameter_names() -> defaultdict[str, set[str]]:
    """Return the names of the parameters that identify a backup, by action name, across all providers."""
    names_by_action: defaultdict[str, set[str]] = defaultdict(set)
    for provider in registry.list_providers():
        for action in provider.actions:
            names_by_action[action.name].update(spec.name for spec in action.parameters if spec.is_backup)
    return names_by_action
