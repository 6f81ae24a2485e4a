"""Binds a connection's stored secrets to a new destination, under dual control.

Except for `request_release` and `apply_approved_release`, the caller must hold the connection's row lock.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from uuid import UUID

from django.db import transaction
from django.utils.text import Truncator

from apps.accounts.dual_control import (
    PendingChange,
    SensitiveChange,
    request_second_approval,
    withdraw_pending_changes,
)
from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import Actor
from apps.core.exceptions import ApplicationError
from apps.providers import events, permissions
from apps.providers.connections import destinations
from apps.providers.connections.changes import select_uses
from apps.providers.connections.credentials import get_withheld_reason, read_credentials, read_credentials_or_empty
from apps.providers.connections.destinations import Destination
from apps.providers.encryption import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.contract import ConnectionConfig, Provider

logger = logging.getLogger(__name__)

RELEASE_ACTION = "connection.release_credentials"
MAX_DETAIL_LENGTH = 300  # of an approval request


@transaction.atomic
def request_release(connection: Connection, *, by: Actor) -> PendingChange | None:
    """Ask a second user to release withheld credentials. If there is no such user, release them and return None.

    Raises ForbiddenError, or ApplicationError if they are not withheld or no one can approve independently.
    """
    connection = Connection.objects.select_for_update().get(pk=connection.pk)
    permissions.may_connect(by).raise_if_denied()
    credentials = _require_credentials(connection)
    if not destinations.list_differences(connection, credentials):
        raise ApplicationError(f"The credentials for “{connection}” are not withheld.", code="not_withheld")
    pending_change = request_second_approval(_build_change(connection, credentials), by=by)
    if pending_change is None:
        _release(connection, credentials, by)
    return pending_change


def apply_approved_release(by: Person, arguments: Mapping[str, Any]) -> None:
    """Release the credentials after approval. Raises ApplicationError if the destination has changed again."""
    connections = Connection.objects.select_for_update().filter(organisation_id=by.organisation_id)
    connection = connections.get(pk=arguments["connection"])
    permissions.may_connect(by).raise_if_denied()
    credentials = _require_credentials(connection)
    if destinations.get_current(connection, credentials).as_json() != arguments["destination"]:
        raise ApplicationError(
            f"The connection “{connection}” has changed since this request. Nothing was released. Request approval "
            "again on the connection's page.",
            code="destination_changed",
        )
    _release(connection, credentials, by)


def handle_move(connection: Connection, *, by: Actor) -> None:
    """After a connection's URL or runner changes, withhold its secrets until a second user approves the change.

    If there is no second user to ask, it is approved immediately.
    """
    withdraw_requests(connection, by=by, reason="the connection's destination changed")
    credentials = read_credentials_or_empty(connection)
    differences = destinations.list_differences(connection, credentials)
    if not differences:
        return

    has_no_second_user = False
    try:
        with transaction.atomic():
            # After a runner enrols, `by` is whoever issued its token, who may have lost this permission since.
            permissions.may_connect(by).raise_if_denied()
            pending_change = request_second_approval(_build_change(connection, credentials), by=by)
        has_no_second_user = pending_change is None
    except ApplicationError as error:
        # Keep the connection change and withhold the secrets. The user sees this error on requesting approval manually.
        logger.info("Could not request the release of the credentials of connection %s: %s", connection.pk, error.code)

    if has_no_second_user:
        bind(connection, destinations.get_current(connection, credentials))  # records it as approved
    else:
        changes = destinations.join_labels(differences)
        record_event(events.CREDENTIALS_WITHHELD, connection, by=by, name=connection.name, changes=changes)


def handle_enrolment(connection: Connection, *, by: Actor) -> None:
    """After a machine enrols as the connection's runner, approve sending it the secrets or request that approval.

    `by` is the user who issued the enrolment token.
    """
    credentials = read_credentials_or_empty(connection)
    approved = destinations.get_bound(connection)  # where the secrets may be sent so far
    current = destinations.get_current(connection, credentials)
    is_first_enrolment = approved.runner_id == current.runner_id and approved.enrolled_at is None
    actor_id = str(by.pk) if by.pk else None
    if is_first_enrolment and approved.token_issuer_id == actor_id:
        # The secrets were entered for the machine that would use this user's token, so it needs no second approval.
        newly_approved = replace(approved, enrolled_at=current.enrolled_at, token_issuer_id=None)
        bind(connection, newly_approved)

    differences = destinations.list_differences(connection, credentials)
    is_otherwise_unchanged = all(difference.is_enrolment for difference in differences)
    if is_otherwise_unchanged:
        handle_move(connection, by=by)  # asks a second user to approve the machine, unless it was approved above
    else:
        # Something else, such as the URL, changed too. Issuing a token is not consent to that, so request nothing.
        withdraw_requests(connection, by=by, reason="the connection's runner was enrolled")


def exposes_portal_identity(
    provider: Provider, access: ConnectionConfig, organisation_id: UUID, runner_id: Any
) -> bool:
    """Return True if the connection would send the portal's own cloud tokens to a server that is not approved.

    The name of a cloud role is not secret, so anyone could enter it with their own server's URL and collect its tokens.
    Only Kubernetes is at risk, because other adapters never send those tokens to a custom URL or a runner.
    """
    if not access.may_use_portal_identity or not access.credentials:
        return False
    has_custom_destination = bool(access.base_url or runner_id)
    if not has_custom_destination:
        return False
    if provider.signs_in_as_portal(access):  # uses the pod's service account, not a cloud identity
        return False
    if not provider.list_ambient_credentials(access):  # uses only stored secrets
        return False

    # The server is approved if an existing connection has the same credentials and is allowed to send them there.
    same_destination = Connection.objects.filter(
        organisation_id=organisation_id, provider=provider.slug, base_url=access.base_url, runner_id=runner_id
    )
    is_approved = any(
        read_credentials_or_empty(other) == access.credentials and not get_withheld_reason(other)
        for other in same_destination
    )
    return not is_approved


def withhold(connection: Connection, credentials: Mapping[str, object], *, by: Actor) -> None:
    """Treat saved credentials as if they had been moved from the provider's default destination."""
    current = destinations.get_current(connection, credentials)
    bind(connection, replace(current, url="", runner_id=None, enrolled_at=None, token_issuer_id=None))
    handle_move(connection, by=by)


def bind(connection: Connection, destination: Destination) -> None:
    """Store the destination that the connection's secrets may be sent to."""
    connection.credentials_destination = destination.as_json()
    connection.save(update_fields=["credentials_destination"])


def withdraw_requests(connection: Connection, *, by: Actor, reason: str) -> None:
    """Withdraw the open requests to release the connection's credentials."""
    withdraw_pending_changes(connection, RELEASE_ACTION, by=by, reason=reason)


def _release(connection: Connection, credentials: Mapping[str, object], by: Actor) -> None:
    """Allow credentials that were blocked by a change of server to be sent to the new one, and clear the last check."""
    differences = destinations.list_differences(connection, credentials)
    if not differences:
        return
    bind(connection, destinations.get_current(connection, credentials))
    connection.checked_at = None
    connection.check_ok = None
    connection.findings = []
    connection.save(update_fields=["checked_at", "check_ok", "findings"])
    changes = destinations.join_labels(differences)
    record_event(events.CREDENTIALS_RELEASED, connection, by=by, name=connection.name, changes=changes)


def _build_change(connection: Connection, credentials: Mapping[str, object]) -> SensitiveChange:
    """Build the request for a second user to approve sending the stored credentials to a changed destination."""
    differences = destinations.list_differences(connection, credentials)  # such as a new URL or runner
    # Truncate each line separately, so that a long one cannot push another out of the approver's view.
    max_length = MAX_DETAIL_LENGTH // len(differences) - len("; ")
    lines = [Truncator(f"{difference.label}: {difference.value}").chars(max_length) for difference in differences]
    destination = destinations.get_current(connection, credentials)
    return SensitiveChange(
        action=RELEASE_ACTION,
        subject=connection,
        title=f"Send the stored credentials for “{connection}” to a new destination",
        arguments={"connection": str(connection.pk), "destination": destination.as_json()},
        affected_permissions=frozenset({APPROVE}),
        detail="; ".join(lines),
        depends_on=select_uses(connection),
    )


def _require_credentials(connection: Connection) -> Mapping[str, object]:
    try:
        return read_credentials(connection)
    except (DecryptionError, EncryptionKeysError) as error:
        raise ApplicationError(str(error), code="credentials_unreadable") from None
