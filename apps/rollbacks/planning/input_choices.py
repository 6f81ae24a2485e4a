"""Lists the values that a playbook input can take, based on the parameter that the playbook's steps pass it to."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.databases.sources import DATABASE_ROLES
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import ActionStep, CheckStep, Definition
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.providers.permissions import may_query
from apps.releases.identity import ReleaseIdentity
from apps.rollbacks.planning.flag_states import fetch_flag_states
from apps.rollbacks.planning.promotion import find_rolled_back_release
from apps.rollbacks.planning.restore_times import SchemaHistory, list_restore_times, load_schema_history
from rollback_portal.sdk.capabilities.backups import SupportsBackups
from rollback_portal.sdk.capabilities.choices import Choice, SupportsChoices
from rollback_portal.sdk.capabilities.commits import SupportsCommitComparison
from rollback_portal.sdk.capabilities.variables import SupportsVariables
from rollback_portal.sdk.contract import Action, Check, Parameter, ProviderError, ResourceKind
from rollback_portal.sdk.shared.code_hosts import CODE_ROLE

MAX_DEPLOYMENTS = 20


@dataclass(frozen=True)
class ChoiceSource:
    """The parameter that an input fills, and the connection that lists its values."""

    kind: ResourceKind
    parameter: Parameter
    action: str
    role: str
    connection: Connection


@dataclass(frozen=True)
class ChoiceListing:
    """An input's choices. `release_values` came with the live release, and `problem` says why some may be missing."""

    choices: Sequence[Choice] = ()
    release_values: Sequence[str] = ()
    problem: str = ""
    is_rolled_back: bool = False  # `release_values` came with the releases that were rolled back instead
    schema_history: SchemaHistory | None = None  # of the database that the choices restore


def find_choice_sources(environment: Environment, definition: Definition) -> dict[str, ChoiceSource]:
    """Return the source of each input that is a resource parameter's value or list item. Calls no provider."""
    if not definition.inputs:
        return {}
    connections = {link.role: link.connection for link in environment.connections.select_related("connection")}
    sources: dict[str, ChoiceSource] = {}
    for source, value in _iter_resource_parameters(definition, connections):
        for spec in definition.inputs:
            if f"{{inputs.{spec.name}}}" in (value if isinstance(value, list | tuple) else [value]):
                sources.setdefault(spec.name, source)
    return sources


def _iter_resource_parameters(
    definition: Definition, connections: dict[str, Connection]
) -> Iterator[tuple[ChoiceSource, object]]:
    """Yield each step parameter that identifies a resource, with its value in the playbook."""
    providers = {provider.slug: provider for provider in registry.list_providers()}
    for step in definition.steps:
        if isinstance(step, ActionStep):
            role, name, values = step.role, step.action, step.parameters
        elif isinstance(step, CheckStep):
            role, name, values = step.check.role, step.check.name, step.check.parameters
        else:
            continue
        if role not in connections or not (provider := providers.get(connections[role].provider)):
            continue
        declarations: Sequence[Action | Check] = provider.actions if isinstance(step, ActionStep) else provider.checks
        for parameter in next((declared.parameters for declared in declarations if declared.name == name), ()):
            kind = ResourceKind.BACKUP if parameter.is_backup else parameter.resource
            # A hosting provider can build a branch, but only the code host can list them.
            connection = connections.get(CODE_ROLE if kind is ResourceKind.BRANCH else role)
            if kind and connection:
                yield ChoiceSource(kind, parameter, name, role, connection), values.get(parameter.name)


def fetch_choices(
    source: ChoiceSource, environment: Environment, *, by: Person, incident_started_at: datetime | None
) -> ChoiceListing:
    """Fetch an input's choices, or the reason why they cannot be listed. Call outside a transaction."""
    live = environment.live
    try:
        match source.kind:
            case ResourceKind.RESTORE_TIME:
                history = load_schema_history(environment, source.connection)
                shows_names = bool(may(by, SEE_INTERNAL, environment))
                times = list_restore_times(history, live, incident_started_at, shows_names=shows_names)
                return ChoiceListing(times, schema_history=history)
            case ResourceKind.BACKUP if source.role in DATABASE_ROLES:
                history = load_schema_history(environment, source.connection)
                return ChoiceListing(_fetch_from_provider(source), schema_history=history)
            case ResourceKind.DEPLOYMENT | ResourceKind.COMMIT | ResourceKind.MIGRATION:
                return ChoiceListing(_list_from_deployments(environment, source.kind))
            case ResourceKind.MERGED_PULL_REQUEST:
                return _fetch_merged_pull_requests(source, live, find_rolled_back_release(environment))
            case ResourceKind.FLAG:
                return _fetch_flags(source, environment, by)
            case ResourceKind.VARIABLE:
                return ChoiceListing(_fetch_from_provider(source), live.changed_variables if live else ())
            case _:
                return ChoiceListing(_fetch_from_provider(source))
    except (ProviderError, DecryptionError, EncryptionKeysError) as error:
        return ChoiceListing(problem=str(error))


def _fetch_from_provider(source: ChoiceSource) -> Sequence[Choice]:
    provider = registry.get_provider(source.connection.provider)
    config = load_config(source.connection)
    if source.kind is ResourceKind.BACKUP and isinstance(provider, SupportsBackups):
        backups = sorted(provider.backups(config), key=lambda backup: backup.made_at, reverse=True)
        return [Choice(backup.reference, detail=backup.holds, timestamp=backup.made_at) for backup in backups]
    if source.kind is ResourceKind.VARIABLE and isinstance(provider, SupportsVariables):
        variables = provider.variables(config, config.fingerprint_key)
        return [Choice(variable.name, timestamp=variable.changed_at) for variable in variables]
    return provider.list_choices(config, source.kind) if isinstance(provider, SupportsChoices) else ()


def _fetch_flags(source: ChoiceSource, environment: Environment, person: Person) -> ChoiceListing:
    """Fetch the live release's flags and, for a person who may query the connection, the others too."""
    release_flags = environment.live.flags if environment.live else []
    choices = _fetch_from_provider(source) if may_query(person, source.connection) else ()
    listed_flags = {choice.value for choice in choices}
    unlisted_flags = [flag for flag in release_flags if flag not in listed_flags]
    states = fetch_flag_states(environment, unlisted_flags, role=source.role)
    return ChoiceListing([*choices, *(Choice(flag, is_on=is_on) for flag, is_on in states.items())], release_flags)


def _fetch_merged_pull_requests(
    source: ChoiceSource, live: Deployment | None, rolled_back: Deployment | None
) -> ChoiceListing:
    """Fetch the recently merged pull requests, and those that were rolled back or else came with the live release."""
    recent = _fetch_from_provider(source)
    provider = registry.get_provider(source.connection.provider)
    commits = _find_release_commits(live) if live else None
    if live and rolled_back:
        commits = (
            ReleaseIdentity(commit=rolled_back.commit).commit_hash,
            ReleaseIdentity(commit=live.commit).commit_hash,
        )
    if commits is None or not all(commits) or not isinstance(provider, SupportsCommitComparison):
        return ChoiceListing(recent)
    try:
        commit_range = provider.compare_commits(load_config(source.connection), *commits).removed
    except ProviderError as error:
        return ChoiceListing(recent, problem=f"The release's changes are not marked. {error}")
    released = [
        Choice(request.reference.lstrip("#!"), f"{request.reference} {request.title}", request.author)
        for request in commit_range.pull_requests
    ]
    choices = {choice.value: choice for choice in (*released, *recent)}
    return ChoiceListing(
        list(choices.values()),
        [choice.value for choice in released],
        commit_range.pull_request_error,
        is_rolled_back=bool(rolled_back),
    )


def _find_release_commits(live: Deployment) -> tuple[str, str] | None:
    """Return the live commit and that of the latest earlier deployment of other code, if both are known."""
    identity = ReleaseIdentity(commit=live.commit)
    earlier = Deployment.objects.filter(environment=live.environment_id, deployed_at__lt=live.deployed_at)
    for commit in earlier.order_by("-deployed_at").values_list("commit", flat=True)[:MAX_DEPLOYMENTS]:
        sha = ReleaseIdentity(commit=commit).commit_hash
        if identity.commit_hash and sha and not identity.has_recorded_commit(sha):
            return identity.commit_hash, sha
    return None


def _list_from_deployments(environment: Environment, kind: ResourceKind) -> list[Choice]:
    """List the references, commits or migrations of the latest deployments."""
    choices: dict[str, Choice] = {}
    for deployment in environment.deployments.order_by("-deployed_at")[:MAX_DEPLOYMENTS]:
        version = f"{deployment.version} (live)" if deployment.pk == environment.live_id else deployment.version
        choice = Choice(deployment.reference, version, deployment.summary, deployment.deployed_at)
        if kind is ResourceKind.DEPLOYMENT:
            choices[choice.value] = choice
        elif kind is ResourceKind.MIGRATION:
            for migration in reversed(deployment.migrations):
                choices[migration["id"]] = Choice(migration["id"], detail=version, timestamp=deployment.deployed_at)
        elif deployment.commit:
            choices.setdefault(deployment.commit, replace(choice, value=deployment.commit))
    return list(choices.values())
