"""Marks a connection as separate from production although they share an ambient credential. It takes two people."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from django.db import transaction

from apps.accounts.dual_control import SensitiveChange, request_second_approval
from apps.accounts.models import Person
from apps.accounts.permissions import Actor
from apps.core.exceptions import ApplicationError
from apps.deployments import events, permissions
from apps.deployments.production.account_history import AFFECTED_PERMISSIONS
from apps.deployments.production.account_usage import AccountUse, find_production_use, list_production_uses
from apps.providers.connections import select_uses
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event

SEPARATION_CHANGE_KIND = "production.separation"


def find_shared_use(connection: Connection) -> AccountUse | None:
    """Return the production use that makes the connection count as production, if any."""
    return find_production_use(list_production_uses(connection.organisation_id), connection)


@transaction.atomic
def mark_separate(connection: Connection, *, by: Actor, effects: Sequence[str] = ()) -> bool:
    """Declare that a connection does not target production, although it shares a credential with production.

    Return True if that took effect, or False if it awaits a second approver. Editing the connection cancels it.
    `effects` are sentences for that approver. Raises ForbiddenError or ApplicationError.
    """
    connection = _lock(connection, by)
    production_use = find_separable_use(connection)
    if production_use is None:
        return True
    is_pending = request_second_approval(_build_approval_request(connection, production_use, effects), by=by)
    if is_pending:
        return False
    _save_mark(connection, by)
    return True


def find_separable_use(connection: Connection) -> AccountUse | None:
    """Return the production use whose credential it shares, or None if it is marked. Raises ApplicationError."""
    production_use = find_shared_use(connection)
    if production_use is None:
        if connection.is_marked_separate:
            return None
        raise ApplicationError(
            f"“{connection.name}” shares no credential with production. Nothing was changed.", code="not_shared"
        )
    shares_resources = not production_use.shared_credential  # it shares either a credential or the resources themselves
    if shares_resources:
        raise ApplicationError(
            f"“{connection.name}” targets production's resources, so it cannot be marked as separate. Nothing was "
            "changed. Point it at another account or project first.",
            code="in_use",
        )
    return production_use


def apply_approved_separation(by: Person, payload: Mapping[str, Any]) -> None:
    """Apply an approved request to treat a connection as non-production, unless it has been edited since."""
    connection = _lock(Connection.objects.get(pk=payload["connection"], organisation_id=by.organisation_id), by)
    if connection.version != payload["version"]:
        raise ApplicationError(
            f"“{connection.name}” was changed after this request. Nothing was changed. Reject the request, and ask "
            "for a new one.",
            code="stale",
        )
    _save_mark(connection, by)


def _lock(connection: Connection, by: Actor) -> Connection:
    permissions.may_manage_services(by).raise_if_denied()
    return Connection.objects.select_for_update().get(pk=connection.pk)


def _build_approval_request(connection: Connection, shared_use: AccountUse, effects: Sequence[str]) -> SensitiveChange:
    """Build the request to treat the connection as non-production. It shows the target for the approver to check."""
    setting_values = [str(value) for value in connection.settings.values()]
    target = ", ".join(filter(None, [connection.base_url, *setting_values]))
    summary = " ".join([f"It shares production's {shared_use.shared_credential}.", *effects])
    return SensitiveChange(
        SEPARATION_CHANGE_KIND,
        connection,
        f"Mark “{connection.name}” as separate from production",
        {"connection": str(connection.pk), "version": connection.version},
        AFFECTED_PERMISSIONS,
        detail=f"{summary} Approve only if this target is not production, however it is spelled: {target}",
        depends_on=select_uses(connection),
    )


def _save_mark(connection: Connection, by: Actor) -> None:
    connection.separate_version = connection.version
    connection.save(update_fields=["separate_version"])
    record_event(events.CONNECTION_MARKED_SEPARATE, connection, by=by, connection=connection.name)
