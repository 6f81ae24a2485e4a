"""Remembers what production has reached: it stays production when its connection is taken away or leads elsewhere.

Otherwise one person could take the connection from production and reach the same project from “staging”.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.permission_codes import APPROVE, APPROVE_RESTORES
from apps.approvals.rules.matching import is_production
from apps.deployments import events, permissions
from apps.deployments.connection_roles import ONLY_TELL
from apps.deployments.models import Environment, ProductionPlace
from apps.deployments.production.reach import uses_in
from apps.providers.connections.target_accounts import accounts_of
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused
from rollback_portal.sdk.account_identity.account import Account, any_same

RELEASE = "production.release"
OPENS = frozenset({APPROVE, APPROVE_RESTORES})


def remember(environment: Environment) -> None:
    """Keep what an environment reaches now, if it is production.

    Call it before and after its connections or its kind change. What was released once is production again.
    """
    if not is_production(environment.kind):
        return
    known = {
        (row.connection_id, json.dumps(row.accounts, sort_keys=True)): row
        for row in ProductionPlace.objects.filter(environment=environment)
    }
    new = {}
    for use in environment.connections.exclude(role__in=sorted(ONLY_TELL)).select_related("connection"):
        accounts = [account.as_json() for account in accounts_of(use.connection)]
        key = use.connection_id, json.dumps(accounts, sort_keys=True)
        if accounts and key not in known:
            new[key] = ProductionPlace(
                organisation_id=environment.organisation_id, environment=environment, connection=use.connection,
                accounts=accounts,
            )  # fmt: skip
        elif accounts and known[key].released_at:
            ProductionPlace.objects.filter(pk=known[key].pk).update(released_at=None, released_by=None)
    ProductionPlace.objects.bulk_create(new.values())


@transaction.atomic
def release_place(connection: Connection, *, by: Any) -> bool:
    """Let what a connection acts on no longer count as production, once somebody else has agreed; say whether it is so.

    Raises Forbidden, or Refused while production uses it.
    """
    permissions.may_describe(by).or_refuse()
    _refuse_in_use(connection)
    title = f"What “{connection.name}” acts on is no longer production"
    weaker = Loosening(RELEASE, connection, title, {"connection": str(connection.pk)}, OPENS)
    if agreement_needed(weaker, by=by):
        return False
    _release(connection, by)
    return True


def release_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Release what somebody else has agreed to release."""
    connection = Connection.objects.get(pk=said["connection"], organisation_id=by.organisation_id)
    permissions.may_describe(by).or_refuse()
    _refuse_in_use(connection)
    _release(connection, by)


def _release(connection: Connection, by: Any) -> None:
    accounts = accounts_of(connection)
    places = ProductionPlace.objects.filter(organisation_id=connection.organisation_id, released_at=None)
    rows = list(places.select_for_update().order_by("pk"))
    for row in [row for row in rows if any_same(accounts, map(Account.from_json, row.accounts))]:
        row.released_at, row.released_by_id = timezone.now(), by.pk
        row.save(update_fields=["released_at", "released_by"])
    record(events.PLACE_RELEASED, connection, by=by, connection=connection.name)


def _refuse_in_use(connection: Connection) -> None:
    accounts = accounts_of(connection)
    for use in uses_in(connection.organisation_id):
        if use.in_production and not use.once and any_same(accounts, use.accounts):
            raise Refused(
                f"{use.environment} acts on it by “{use.connection.name}”, so it is production. Nothing was changed. "
                "Take that connection from the environment first.",
                code="in_use",
            )
