"""History of the provider accounts that production has used.

An account still counts as production after its connection is detached or repointed. Otherwise one person could detach
the connection from production and reach the same project from “staging”.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

from django.db import transaction
from django.utils import timezone

from apps.accounts.dual_control import SensitiveChange, request_second_approval
from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, APPROVE_RESTORES
from apps.approvals.rules import is_production
from apps.core.exceptions import ApplicationError
from apps.deployments import events, permissions
from apps.deployments.models import NOTIFICATION_ROLES, Environment, ProductionAccount
from apps.deployments.production.account_usage import list_account_uses
from apps.providers.connections import get_target_accounts, list_ambient_credentials
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.account_identity.account import Account, any_account_matches

RELEASE_CHANGE_KIND = "production.release"
AFFECTED_PERMISSIONS = frozenset({APPROVE, APPROVE_RESTORES})


def record_production_accounts(environment: Environment) -> None:
    """Record the provider accounts that a production environment uses, so that they keep counting as production.

    Call it before and after the environment's connections or kind change, to record both the old and the new accounts.
    """
    if not is_production(environment.kind):
        return
    # A record is identified by its connection and accounts. JSON makes the accounts hashable.
    existing = {
        (row.connection_id, json.dumps(row.accounts, sort_keys=True)): row
        for row in ProductionAccount.objects.filter(environment=environment)
    }
    # Chat and other notification channels do not change production.
    links = environment.connections.exclude(role__in=sorted(NOTIFICATION_ROLES))
    to_create = {}
    for link in links.select_related("connection__runner"):
        target_accounts = get_target_accounts(link.connection)
        shared_identities = list_ambient_credentials(link.connection)  # such as an assumed IAM role
        accounts = [account.as_json() for account in (*target_accounts, *shared_identities)]
        if not accounts:
            continue
        key = (link.connection_id, json.dumps(accounts, sort_keys=True))
        if key not in existing:
            to_create[key] = ProductionAccount(
                organisation_id=environment.organisation_id,
                environment=environment,
                connection=link.connection,
                accounts=accounts,
            )
        elif existing[key].released_at:  # a user declared them non-production, which no longer holds
            ProductionAccount.objects.filter(pk=existing[key].pk).update(released_at=None, released_by=None)
    ProductionAccount.objects.bulk_create(to_create.values())


@transaction.atomic
def release_accounts(connection: Connection, *, by: Person) -> bool:
    """Stop treating a connection's provider accounts as production, or request a second person's approval to do so.

    Returns whether the change took effect now. Raises `ForbiddenError`, or `ApplicationError` while production still
    uses the accounts.
    """
    permissions.may_manage_services(by).raise_if_denied()
    _require_unused_by_production(connection)
    title = f"Remove production status from the resources of “{connection.name}”"
    change = SensitiveChange(
        RELEASE_CHANGE_KIND, connection, title, {"connection": str(connection.pk)}, AFFECTED_PERMISSIONS
    )
    change_awaiting_approval = request_second_approval(change, by=by)
    if change_awaiting_approval:
        return False
    _mark_released(connection, by)
    return True


def apply_approved_release(by: Person, payload: Mapping[str, str]) -> None:
    """Release a connection's accounts after a second person has approved it."""
    connection = Connection.objects.get(pk=payload["connection"], organisation_id=by.organisation_id)
    permissions.may_manage_services(by).raise_if_denied()
    _require_unused_by_production(connection)
    _mark_released(connection, by)


def _mark_released(connection: Connection, by: Person) -> None:
    """Stop treating the connection's provider accounts as production, and write the audit event."""
    accounts = get_target_accounts(connection)
    unreleased = ProductionAccount.objects.filter(organisation_id=connection.organisation_id, released_at=None)
    for row in unreleased.select_for_update().order_by("pk"):
        if any_account_matches(accounts, map(Account.from_json, row.accounts)):
            row.released_at = timezone.now()
            row.released_by_id = by.pk
            row.save(update_fields=["released_at", "released_by"])
    record_event(events.PRODUCTION_ACCOUNT_RELEASED, connection, by=by, connection=connection.name)


def _require_unused_by_production(connection: Connection) -> None:
    """Raise ApplicationError if a production environment currently uses any of the connection's provider accounts."""
    accounts = get_target_accounts(connection)
    for use in list_account_uses(connection.organisation_id):
        if use.in_production and not use.is_past and any_account_matches(accounts, use.accounts):
            raise ApplicationError(
                f"{use.environment} still uses these resources through “{use.connection.name}”, so they count "
                "as production. Nothing was changed. Remove that connection from the environment first.",
                code="in_use",
            )
