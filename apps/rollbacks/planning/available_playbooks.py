"""Lists the playbooks that can be proposed for an incident."""

from __future__ import annotations

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import ROLES, Environment
from apps.incidents.models import Incident
from apps.playbooks.defaults import PlaybookOption, is_offered, is_replacement, sort_for_environment, yields_default
from apps.playbooks.definition import (
    DataLoss,
    Definition,
    can_run_in,
    get_installed_catalogue,
    get_playbook_impacts,
    only_starts_service,
)
from apps.playbooks.library import get_available, preference_key, with_definitions
from apps.playbooks.models import Playbook, Revision
from rollback_portal.text import join_names

NO_PLAYBOOK_MESSAGE = "No published playbook can run with this environment's connections."


PlaybookOptions = list[PlaybookOption]


def list_available(environment: Environment, kind: str) -> PlaybookOptions:
    """Return the published playbooks of this kind that the environment has all connections for, default first."""
    available = [
        PlaybookOption(playbook, definition)
        for playbook, definition, missing_roles in list_with_missing_roles(environment, kind)
        if not missing_roles
    ]
    if kind == "forward":  # rolling forward after a fix
        # Prefer playbooks that resume GitOps, then the shortest that promotes a selected release.
        available.sort(
            key=lambda option: (
                not option.definition.resumes_gitops,
                option.definition.keeps_release,
                len(option.definition.steps),
            )
        )
    else:
        available.sort(key=lambda option: preference_key(option.definition))
    return sort_for_environment(available, environment)


def list_service_starts(environment: Environment, kind: str = "rollback") -> PlaybookOptions:
    """Return the playbooks that only start or restart a service, if the runner allows that. No other list has them."""
    if environment.host_state.restartable_services is None:
        return []
    options = [
        PlaybookOption(playbook, definition)
        for playbook, definition in with_definitions(get_available(environment.organisation_id).filter(kind=kind))
        if only_starts_service(definition) and can_run_in(definition, environment.kind)
        if definition.required_roles <= environment.connected_roles
        if definition.applies_to.includes_service(environment.service.known_slugs)
    ]
    return sorted(options, key=lambda option: preference_key(option.definition))


def find_option(options: PlaybookOptions, slug: str | None) -> PlaybookOption | None:
    """Return the option with this slug, else the default one, or None if there are no options."""
    default = options[0] if options else None
    return next((option for option in options if option.playbook.slug == slug), default)


def select_default_playbook(incident: Incident) -> Revision:
    """Return the rollback playbook that the proposal form preselects. Raises `InvalidInputError` if there is none."""
    for playbook, _ in list_available(incident.environment, "rollback"):
        if playbook.published:
            return playbook.published
    raise InvalidInputError(NO_PLAYBOOK_MESSAGE, field="playbook")


def select_only_applicable(incident: Incident) -> Playbook:
    """Return the only rollback playbook for the incident's service that can run in its environment.

    Playbooks that keep the release count only if there is no other.
    Raises `InvalidInputError`, with slugs in `candidates`, if there is not exactly one or it is destructive.
    """
    available = list_available(incident.environment, "rollback")
    if not available:
        raise InvalidInputError(NO_PLAYBOOK_MESSAGE, field="playbook")
    service_slugs = incident.service.known_slugs
    applicable = [option for option in available if option.definition.applies_to.includes_service(service_slugs)]
    if any(is_replacement(option, incident.environment) for option in applicable):  # ignore those deleted in Git
        applicable = [option for option in applicable if not option.playbook.file_deleted_at]
    applicable = [option for option in applicable if not yields_default(option, applicable, incident.environment)]
    applicable = [option for option in applicable if not option.definition.keeps_release] or applicable

    if not applicable:
        reason = "No playbook is written for this service"
    elif len(applicable) > 1:
        reason = "More than one playbook applies"
    elif _is_destructive(applicable[0].definition):
        reason = "The only playbook that applies can delete or overwrite data"
    else:
        return applicable[0].playbook

    candidates = [option.playbook.slug for option in applicable or available]
    raise InvalidInputError(
        f"{reason}. Nothing was changed. Specify {join_names(candidates, 'or')}.",
        code="playbook_required",
        field="playbook",
        candidates=candidates,
    )


def _is_destructive(definition: Definition) -> bool:
    """Return True if the playbook declares data loss, or a step could be destructive or a restore at any provider."""
    if definition.recovery and definition.recovery.data_loss != DataLoss.NEVER:
        return True
    return bool(get_playbook_impacts(definition, get_installed_catalogue()))


def list_unavailable(environment: Environment, kind: str) -> list[tuple[str, str]]:
    """Return (playbook, roles) for each playbook that is unavailable because those roles are not connected."""
    unavailable = []
    for playbook, _, missing_roles in list_with_missing_roles(environment, kind):
        if missing_roles:
            role_labels = [ROLES[role] for role in missing_roles]
            unavailable.append((playbook.name, join_names(role_labels, "and")))
    return unavailable


def list_with_missing_roles(environment: Environment, kind: str) -> list[tuple[Playbook, Definition, list[str]]]:
    """Return the published playbooks of this kind, or of any, each with the connection roles that are missing."""
    published = get_available(environment.organisation_id)
    playbooks = with_definitions(published.filter(kind=kind) if kind else published)
    candidates = []
    for playbook, definition in playbooks:
        if not is_offered(definition, environment):
            continue
        missing_roles = sorted(definition.required_roles - environment.connected_roles)
        candidates.append((playbook, definition, missing_roles))
    return candidates
