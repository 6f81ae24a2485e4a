"""Warnings on connection pages that a connection acts on the same accounts as production."""

from __future__ import annotations

from uuid import UUID

from apps.deployments.production.account_usage import AccountUse, find_production_use, list_production_uses
from apps.providers.connections import get_target_accounts
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import WILDCARD_KIND

COUNTS_AS_PRODUCTION_MESSAGE = "Changes made through this connection count as production changes."


def get_warnings(organisation_id: UUID) -> dict[UUID, list[str]]:
    """Return warnings by ID for the connections that production does not use now. Three queries.

    A connection gets one if it shares a provider account or credential with production, or if a user has declared that
    it is separate from production.
    """
    production_uses = list_production_uses(organisation_id)
    current_production_ids = {use.connection.pk for use in production_uses if not use.is_past}
    warnings = {}
    connections = Connection.objects.filter(organisation_id=organisation_id).select_related("runner")
    for connection in connections.exclude(pk__in=current_production_ids):
        if shared_use := find_production_use(production_uses, connection):
            warnings[connection.pk] = [f"{_describe_overlap(connection, shared_use)} {COUNTS_AS_PRODUCTION_MESSAGE}"]
        elif connection.is_marked_separate:
            warnings[connection.pk] = ["Marked as separate from production until its target or credentials change."]
    return warnings


def _describe_overlap(connection: Connection, shared_use: AccountUse) -> str:
    """Describe how a connection shares an account with production: currently, formerly or possibly."""
    quoted_name = f"“{shared_use.connection.name}”"
    if shared_use.shared_credential:
        verb = "previously used" if shared_use.is_past else "uses"
        return (
            f"Uses the same {shared_use.shared_credential} that production {verb} through {quoted_name}, and is not "
            "marked as separate."
        )
    if shared_use.connection.pk == connection.pk:
        return "Production previously used this connection's resources, and they still have production status."
    if shared_use.is_past:
        return f"Targets the same account or project that production previously used through {quoted_name}."
    if not _has_certain_match(connection, shared_use):
        return (
            f"May target the same account or project as the production connection {quoted_name}: one uses an "
            "ID and the other a name. Check both connections to confirm."
        )
    return f"Targets the same account or project as the production connection {quoted_name}."


def _has_certain_match(connection: Connection, shared_use: AccountUse) -> bool:
    """Return True if the connection definitely shares a provider account with production."""
    for account in get_target_accounts(connection):
        for production_account in shared_use.accounts:
            if not account.is_same(production_account):
                continue
            # `is_same` only guesses if the identifiers are not comparable, such as an ID and a name.
            is_matched_by_url = WILDCARD_KIND in (account.kind, production_account.kind)  # a generic HTTP connection
            if is_matched_by_url or account.is_comparable(production_account):
                return True
    return False
