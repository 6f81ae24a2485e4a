"""Says who can use a production credential without approval, because a connection that shares it is marked as separate.

The confirmation before the mark and the readiness note afterwards come from the same prediction.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass
from functools import cached_property
from itertools import product
from uuid import UUID

from django.db import transaction
from django.db.models import F
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import Actor, Visibility, get_people_with_permissions, get_scope, get_visibility, may
from apps.approvals.rules import (
    SEVERITIES,
    START_KIND,
    ChangeTarget,
    SelfApprovers,
    Situation,
    get_environment_scopes,
)
from apps.deployments.models import Environment
from apps.deployments.permissions import may_manage_services
from apps.deployments.production import (
    AccountUse,
    find_production_use,
    find_separable_use,
    list_account_uses,
    mark_separate,
)
from apps.playbooks.definition import ActionStep, PlaybookKind
from apps.playbooks.library import list_applicable
from apps.playbooks.models import Revision
from apps.providers.models import Connection
from apps.readiness.results import Note, NoteCode
from apps.rollbacks.advice import build_unsaved_incident
from apps.rollbacks.planning import PlanningCache, build_prediction_input, predict_run
from rollback_portal.text import join_names

MAX_LISTED_ENVIRONMENTS = 5


@dataclass(frozen=True)
class SeparationPreview:
    """The type of credential that is shared, and a sentence for each way in which the mark relaxes its use."""

    shared_credential: str
    effects: list[str]


class SeparatedCredential:
    """Lazy lookups for one connection that is marked as separate. `uses` are all of the organisation's."""

    def __init__(self, connection: Connection, uses: Sequence[AccountUse]) -> None:
        unmarked = copy(connection)
        unmarked.separate_version = None
        self.connection = connection
        self.production_uses = [
            use
            for use in uses
            if use.in_production and (match := find_production_use([use], unmarked)) and match.shared_credential
        ]
        # The mark changes nothing for a connection that production itself uses.
        self.own_uses = [
            use
            for use in uses
            if use.connection == connection and use.can_change_systems and not use.in_production and _is_active(use)
        ]
        self._self_approvers = SelfApprovers(connection.organisation_id)

    @property
    def active_uses(self) -> list[AccountUse]:
        """The present uses on both sides of the mark. There are none if it separates nothing."""
        if not (self.own_uses and self.production_uses):
            return []
        return [*filter(_is_active, self.production_uses), *self.own_uses]

    def describe(self, visibility: Visibility) -> list[str]:
        """Return a sentence for each way to use the credential without approval, naming only visible environments."""
        sentences = [
            f"{names} can then use the credential without approval, in {_name_environments(environments, visibility)}."
            for names, environments in self._environments_by_users.items()
        ]
        if limited_names := self._list_limited_proposers():
            sentences.append(
                f"{join_names(limited_names)} cannot propose in production, but can propose runs that use the "
                "credential. Those will need only their own environment's approvers."
            )
        self_approvals = defaultdict(list)
        for use in self.active_uses:
            if person_id := self._find_resumed_self_approver(use):
                self_approvals[person_id].append(use.environment)
        for person_id, environments in self_approvals.items():
            sentences.append(
                f"Self-approval resumes: {Person.objects.get(pk=person_id).name} can then use the credential without "
                f"approval in {_name_environments(environments, visibility)}."
            )
        return sentences

    def build_note(self, environment: Environment) -> Note | None:
        """Return the note for an environment on either side. Its readers may see no other, so it names none."""
        uses = [use for use in self.active_uses if use.environment == environment]
        if not uses:
            return None
        is_own = uses[0] in self.own_uses
        sentences = []
        for names, environments in self._environments_by_users.items():
            if not is_own or environment in environments:
                sentences.append(f"{names} can use it {'here' if is_own else 'elsewhere'} without approval.")
        if person_id := next(filter(None, map(self._find_resumed_self_approver, uses)), None):
            sentences.append(f"Because of that mark, {Person.objects.get(pk=person_id).name} can self-approve here.")
        if not sentences:
            return None
        if is_own:
            summary = f"“{self.connection.name}” shares a credential with production, and is marked as separate."
        else:
            summary = f"“{uses[0].connection.name}” shares a credential with a connection that is marked as separate."
        return Note(NoteCode.SEPARATED_CREDENTIAL, " ".join([summary, *sentences]))

    @cached_property
    def _environments_by_users(self) -> dict[str, list[Environment]]:
        """The environments in which a run through the connection needs no approval, by the names of their proposers."""
        environments = defaultdict(list)
        for environment in dict.fromkeys(use.environment for use in self.own_uses if self.production_uses):
            proposers = _list_proposers(environment)
            if proposers and self._has_unapproved_run(environment, proposers[0]):
                environments[join_names(person.name for person in proposers)].append(environment)
        return environments

    def _list_limited_proposers(self) -> list[str]:
        """Return who can reach the credential only through the connection, and still needs an approver there."""
        unapproved = {row for environments in self._environments_by_users.values() for row in environments}
        environments = {use.environment for use in self.own_uses} - unapproved
        people = {person for environment in environments for person in _list_proposers(environment)}
        return sorted(
            person.name
            for person in people
            if not any(may(person, PROPOSE, use.environment) for use in self.production_uses)
        )

    def _has_unapproved_run(self, environment: Environment, requester: Person) -> bool:
        """Return whether some playbook could change something through the connection with no approver at all."""
        roles = {use.role for use in self.own_uses if use.environment == environment}
        playbooks = [
            playbook
            for kind in PlaybookKind
            for playbook in list_applicable(environment, kind)
            if any(isinstance(step, ActionStep) and step.role in roles for step in playbook.definition.steps)
        ]
        cache = PlanningCache(environment, [playbook.slug for playbook in playbooks])
        published = Revision.objects.filter(playbook__in=[row.pk for row in playbooks], playbook__published=F("pk"))
        revisions = {revision.playbook_id: revision for revision in published.select_related("playbook")}
        for playbook, severity in product(playbooks, SEVERITIES):
            incident = build_unsaved_incident(environment, by=requester, now=timezone.now(), severity=severity)
            proposal_input = build_prediction_input(
                incident, environment, revisions[playbook.pk], playbook.definition, requester=requester, target=None
            )
            run = predict_run(proposal_input, cache)
            is_unapproved = all(policy.needs_no_approval for policy in (run.start_policy, *run.step_policies.values()))
            uses_connection = any(target.role in roles for target in run.targets)
            if uses_connection and is_unapproved and not run.start_policy.is_self_approval:  # that is reported apart
                return True
        return False

    def _find_resumed_self_approver(self, use: AccountUse) -> UUID | None:
        """Return who can self-approve a run through the use, but could not if the other side's users counted."""
        approvers = self._self_approvers
        targets = (ChangeTarget(use.role, str(use.connection.pk)),)
        person_id = approvers.find_id(
            Situation(START_KIND, scopes=get_environment_scopes(use.environment), targets=targets)
        )
        if person_id is None or approvers.is_team_of_one:
            return None
        other_side = self.own_uses if use.in_production else self.production_uses
        reach = approvers.list_reach(use.environment.pk, targets) | {other.environment.pk for other in other_side}
        return None if approvers.find_id_in(reach) else person_id


def preview_separation(connection: Connection, *, by: Actor) -> SeparationPreview | None:
    """Return what the mark would allow, or None if the connection has it. Raises ForbiddenError or ApplicationError."""
    return _preview(connection, by, get_visibility(by))


def request_separation(connection: Connection, *, by: Actor) -> bool:
    """Like `mark_separate`, but tell a second approver what the mark would allow."""
    preview = _preview(connection, by, Visibility())  # that approver may be limited to one environment
    return mark_separate(connection, by=by, effects=preview.effects if preview else ())


@transaction.atomic
def _preview(connection: Connection, by: Actor, visibility: Visibility) -> SeparationPreview | None:
    """Try the mark and roll it back, so that the real approval rules give the answer."""
    may_manage_services(by).raise_if_denied()
    production_use = find_separable_use(connection)
    if production_use is None:
        return None
    Connection.objects.filter(pk=connection.pk).update(separate_version=F("version"))
    effects = SeparatedCredential(connection, list_account_uses(connection.organisation_id)).describe(visibility)
    transaction.set_rollback(True)
    return SeparationPreview(production_use.shared_credential, effects)


def iter_separation_notes(environment: Environment) -> Iterator[Note]:
    """Yield a note for each mark that lets someone use one of the environment's credentials without approval."""
    connections = Connection.objects.filter(organisation=environment.organisation_id, removed_at=None)
    marked = list(connections.filter(separate_version=F("version")).select_related("runner").order_by("name"))
    uses = list_account_uses(environment.organisation_id) if marked else []
    for connection in marked:
        if note := SeparatedCredential(connection, uses).build_note(environment):
            yield note


def _list_proposers(environment: Environment) -> list[Person]:
    people = get_people_with_permissions(environment.organisation_id, get_scope(environment), PROPOSE)
    return list(people.order_by("name"))


def _is_active(use: AccountUse) -> bool:
    return not use.is_past and use.environment.archived_at is None


def _name_environments(environments: Iterable[Environment], visibility: Visibility) -> str:
    names = [str(row) if visibility.includes(get_scope(row)) else "" for row in dict.fromkeys(environments)]
    visible_names = sorted(filter(None, names))
    if len(visible_names) < len(names):
        visible_names.append("another environment" if names.count("") == 1 else "other environments")
    return join_names(visible_names, limit=MAX_LISTED_ENVIRONMENTS)
