"""Finds the environments whose connections share an account or a credential with the given ones."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

from django.db import connection as database

from apps.approvals.baseline.entries import Entry
from apps.providers.connections import get_target_accounts, list_ambient_credentials
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import Account, any_account_matches

PAST_ACCOUNTS_SQL = """
SELECT environment_id, accounts::text FROM deployments_productionplace
 WHERE organisation_id = %s AND released_at IS NULL
"""


@dataclass(frozen=True)
class Access:
    """What a connection can change. `credentials` are its ambient ones, unless it is marked as separate."""

    accounts: tuple[Account, ...]
    credentials: tuple[Account, ...] = ()

    def overlaps(self, other: Access) -> bool:
        return any_account_matches(self.accounts, other.accounts) or any_account_matches(
            self.credentials, other.credentials
        )


class SharedAccess:
    """Lazy lookups for one organisation. `links` are its environments' connections that can change a system."""

    def __init__(self, organisation_id: UUID, links: Sequence[Entry]) -> None:
        self.organisation_id = organisation_id
        self._links = links
        self._access_by_connection: dict[UUID, Access] = {}

    def list_environment_ids(self, connection_ids: Collection[UUID]) -> set[UUID]:
        used = [self._get_access(pk) for pk in connection_ids if pk in self._connections]
        sharing_ids: set[UUID] = set()
        for access, environment_ids in self._environment_ids_by_access.items():
            if any(map(access.overlaps, used)):
                sharing_ids |= environment_ids
        return sharing_ids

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
