"""Finds who may self-approve. For a run, only the users who can propose or approve where it reaches are colleagues.

Postgres enforces the same rule in `may_self_approve_run`, except for sharing between different connections.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple
from uuid import UUID

from django.db import connection as database

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.approvals.baseline.entries import Entry, load_entries
from apps.approvals.rules.matching import ANY_ROLE, ChangeTarget, Situation
from apps.approvals.rules.vocabulary import RUN_KINDS

if TYPE_CHECKING:
    from apps.approvals.rules.shared_access import SharedAccess

TEAM_SQL = """
SELECT find_self_approver(%(organisation)s), (SELECT count(*) > 1 FROM list_participants(%(organisation)s, '{}'))
"""


class Team(NamedTuple):
    self_approver_id: UUID | None  # set in a team of one
    has_colleagues_everywhere: bool  # several users can propose or approve organisation-wide


class SelfApprovers:
    """Lazy lookups for one organisation. Never invalidated, so keep it for one evaluation.

    One query, unless the organisation has colleagues and all but one are limited to some services or environments.
    """

    def __init__(self, organisation_id: UUID) -> None:
        self.organisation_id = organisation_id
        self._ids_by_run: dict[tuple[frozenset[UUID], tuple[ChangeTarget, ...]], UUID | None] = {}

    @property
    def is_team_of_one(self) -> bool:
        return self._team.self_approver_id is not None

    def find_id(self, situation: Situation) -> UUID | None:
        """Return the ID of the user who needs no approval in the situation, if there is one."""
        team = self._team
        is_about_run = situation.kind in RUN_KINDS and situation.scopes
        if team.self_approver_id or team.has_colleagues_everywhere or not is_about_run:
            return team.self_approver_id
        environment_ids = frozenset(UUID(scope.environment) for scope in situation.scopes)
        targets = situation.targets or situation.run_targets
        key = (environment_ids, targets)
        if key not in self._ids_by_run:
            reach = [pk for own_id in environment_ids for pk in self.list_reach(own_id, targets)]
            self._ids_by_run[key] = self.find_id_in(reach)
        return self._ids_by_run[key]

    def find_id_in(self, environment_ids: Collection[UUID]) -> UUID | None:
        """Return the ID of the user who needs no approval for a run that reaches exactly these environments."""
        with database.cursor() as cursor:
            cursor.execute("SELECT find_self_approver(%s, %s::uuid[])", [self.organisation_id, list(environment_ids)])
            person_id: UUID | None = cursor.fetchone()[0]
        return person_id

    def list_reach(self, environment_id: UUID, targets: Collection[ChangeTarget] = ()) -> set[UUID]:
        """Return the IDs of the environments whose users count. Without `targets`, any connection may be used."""
        connection_ids = {UUID(target.connection_id) for target in targets if target.connection_id}
        roles = {target.role for target in targets if not target.connection_id} if targets else {ANY_ROLE}
        connection_ids.update(
            UUID(link.live["id"])
            for link in self._links
            if link.subject_id == environment_id and link.live and roles & {link.part, ANY_ROLE}
        )
        with database.cursor() as cursor:
            cursor.execute(
                "SELECT list_environments_in_reach(%s, %s, %s::uuid[])",
                [self.organisation_id, environment_id, list(connection_ids)],
            )
            reach = set(cursor.fetchone()[0])
        return reach | self._shared_access.list_environment_ids(connection_ids)

    @cached_property
    def _team(self) -> Team:
        with database.cursor() as cursor:
            cursor.execute(TEAM_SQL, {"organisation": self.organisation_id})
            return Team(*cursor.fetchone())

    @cached_property
    def _links(self) -> list[Entry]:
        """Each environment's connections that can change a system."""
        return load_entries(self.organisation_id, [Selector(EntryKind.CONNECTION)])

    @cached_property
    def _shared_access(self) -> SharedAccess:
        # It loads the adapters, which most commands never need.
        from apps.approvals.rules.shared_access import SharedAccess

        return SharedAccess(self.organisation_id, self._links)
