"""Decides whether contract checks may use a connection. They need no approval, so they never touch production."""

from __future__ import annotations

from django.db import transaction

from apps.deployments.freezes import (
    NARROW_SCOPES,
    find_shared_blocks,
    format_scope,
    join_global_freezes,
    lock_organisation,
)
from apps.deployments.models import Freeze
from apps.deployments.production import AccountUse, find_shared_use, list_account_uses
from apps.providers.connections import get_target_accounts
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback


def get_read_refusal(connection: Connection) -> str:
    """Return why contract checks (live tests of a provider adapter) may not read through the connection, or "".

    They need no approval, so the connection must share neither resources nor credentials with production.
    """
    for use in _list_uses(connection):
        if use.in_production:
            verb = "previously used by" if use.is_past else "used by"
            return f"“{connection.name}” targets resources {verb} {use.environment}. Connect a separate test project."
    if production_use := find_shared_use(connection):
        return (
            f"“{connection.name}” shares a credential with {production_use.environment}. Give it other credentials, or "
            "mark it as separate on its page."
        )
    return ""


def get_change_refusal(connection: Connection) -> str:
    """Return why contract checks (live tests of a provider adapter) may not write through the connection, or "".

    Evaluated again before each mutating request.
    """
    if not Connection.objects.filter(pk=connection.pk, version=connection.version, removed_at=None).exists():
        return f"“{connection.name}” was changed or removed during the checks."
    if connection.runner_id:
        return "A runner makes changes only for approved rollbacks. Use a direct connection, or run a drill."
    if refusal := get_read_refusal(connection) or _get_freeze_refusal(connection):
        return refusal
    environments_on_same_account = [use.environment for use in _list_uses(connection)]
    if run := Rollback.objects.active().filter(environment__in=environments_on_same_account).first():
        return f"{run.reference} is in progress on the same project."
    return ""


def _list_uses(connection: Connection) -> list[AccountUse]:
    """Return the environments' uses of this connection, and of any other with the same account."""
    accounts = get_target_accounts(connection)
    uses = list_account_uses(connection.organisation_id)
    return [use for use in uses if use.connection.pk == connection.pk or use.acts_on(accounts)]


def _get_freeze_refusal(connection: Connection) -> str:
    """Return a message if a freeze blocks the connection, or "".

    Both rollback and deployment freezes apply, because a contract check rolls back and then deploys again.
    """
    # A global freeze is copied to each organisation. An organisation without environments may have no copy yet.
    with transaction.atomic():
        lock_organisation(connection.organisation_id)
        join_global_freezes(connection.organisation_id)
    freezes = Freeze.objects.filter(organisation_id=connection.organisation_id).list_in_effect()
    # A freeze of one service or environment applies only if the connection acts on the same provider account.
    blocking = [freeze for freeze in freezes if freeze.scope not in NARROW_SCOPES]
    blocking += [block.freeze for block in find_shared_blocks(freezes) if block.connection.pk == connection.pk]
    if not blocking:
        return ""
    first_freeze = blocking[0]
    frozen_operations = first_freeze.stops  # such as "rollbacks"
    return f"{frozen_operations.capitalize()} for {format_scope(first_freeze)} are frozen."
