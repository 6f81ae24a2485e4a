"""Finds who may self-approve. For a run, only the users who can propose or approve where it reaches are colleagues.

Postgres enforces the same rule in `may_self_approve_run`, except for sharing between different connections.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple
from uuid import UUID

from django.db import connection as database

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.approvals.baseline.entries import Entry, load_entries
from apps.approvals.rules.matching import ANY_ROLE, ChangeTarget, Situation
from apps.approvals.rules.vocabulary import RUN_KINDS
from apps.providers.connections import get_target_accounts, list_ambient_credentials
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import Account, any_account_matches

TEAM_SQL = """
SELECT find_self_approver(%(organisation)s), (SELECT count(*) > 1 FROM list_participants(%(organisation)s, '{}'))
"""
PAST_ACCOUNTS_SQL = """
SELECT environment_id, accounts::text FROM deployments_productionplace
 WHERE organisation_id = %s AND released_at IS NULL
"""


class Team(NamedTuple):
    self_approver_id: UUID | None  # set in a team of one
    has_colleagues_everywhere: bool  # several users can propose or approve organisation-wide


@dataclass(frozen=True)
class Access:
    """What a connection can change. `credentials` are its ambient ones, unless it is marked as separate."""

    accounts: tuple[Account, ...]
    credentials: tuple[Account, ...] = ()

    def overlaps(self, other: Access) -> bool:
        return any_account_matches(self.accounts, other.accounts) or any_account_matches(
            self.credentials, other.credentials
        )


class SelfApprovers:
    """Lazy lookups for one organisation. Never invalidated, so keep it for one evaluation.

    One query, unless the organisation has colleagues and all but one are limited to some services or environments.
    """

    def __init__(self, organisation_id: UUID) -> None:
        self.organisation_id = organisation_id
        self._access_by_connection: dict[UUID, Access] = {}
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
        key = (environment_ids, situation.targets)
        if key not in self._ids_by_run:
            reach = [pk for own_id in environment_ids for pk in self.list_reach(own_id, situation.targets)]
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
        used = [self._get_access(pk) for pk in connection_ids if pk in self._connections]
        for access, environment_ids in self._environment_ids_by_access.items():
            if any(map(access.overlaps, used)):
                reach |= environment_ids
        return reach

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
    def _connections(self) -> dict[UUID, Connection]:
        return Connection.objects.filter(organisation_id=self.organisation_id).select_related("runner").in_bulk()

    @cached_property
    def _environment_ids_by_access(self) -> dict[Access, set[UUID]]:
        """The baseline counts too, so that one user cannot exclude a colleague by editing their environment."""
        environment_ids = defaultdict(set)
        for link in self._links:
            for content in filter(None, [link.live, link.approved]):
                if UUID(content["id"]) in self._connections:
                    environment_ids[self._get_access(UUID(content["id"]))].add(link.subject_id)
            if link.approved and link.is_changed:
                former = Connection(
                    organisation_id=self.organisation_id,
                    provider=link.approved["provider"],
                    base_url=link.approved["base_url"],
                    settings=link.approved["settings"],
                    runner_id=link.approved["runner"],
                )
                environment_ids[_build_access(former)].add(link.subject_id)
        # Credentials are not in the baseline, but replacing one can change the account. Production keeps a history.
        with database.cursor() as cursor:
            cursor.execute(PAST_ACCOUNTS_SQL, [self.organisation_id])
            for environment_id, stored in cursor.fetchall():
                accounts = tuple(map(Account.from_json, json.loads(stored)))
                environment_ids[Access(accounts, credentials=accounts)].add(environment_id)
        return environment_ids

    def _get_access(self, connection_id: UUID) -> Access:
        if connection_id not in self._access_by_connection:  # hundreds of environments can share a connection
            self._access_by_connection[connection_id] = _build_access(self._connections[connection_id])
        return self._access_by_connection[connection_id]


def _build_access(connection: Connection) -> Access:
    credentials = () if connection.is_marked_separate else list_ambient_credentials(connection)
    return Access(get_target_accounts(connection), credentials)
