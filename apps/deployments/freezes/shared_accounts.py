"""Extends a freeze to every connection that acts on the same provider accounts, whatever its name.

Only those connections are blocked, not whole environments. If production shares only a repository with a frozen staging
environment, its runs continue except for the steps that change that repository.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from uuid import UUID

from apps.accounts.permissions import ScopedText, get_scope
from apps.deployments.freezes.kill_switch import format_scope, lock_organisation
from apps.deployments.models import Environment, EnvironmentConnection, Freeze, FreezeSwitch
from apps.deployments.production.account_history import record_production_accounts
from apps.deployments.production.account_usage import AccountUse, list_account_uses
from apps.providers.connections import get_target_accounts
from apps.providers.models import Connection

NARROW_SCOPES = ("environment", "service")  # wider freezes cover every environment
RELEASE_ROLES = ("hosting", "backend")  # roles that deploy a release
RELATED_FIELDS = ("service", "environment__service", "created_by")


@dataclass(frozen=True)
class SharedAccountBlock:
    """A connection that is blocked, even outside the scope of `freeze`, because it acts on a frozen account."""

    freeze: Freeze
    connection: Connection
    frozen_use: AccountUse

    @property
    def reason(self) -> ScopedText:
        environment = self.frozen_use.environment
        verb = "previously used by" if self.frozen_use.is_past else "used by"
        overlap = f"“{self.connection.name}” targets resources {verb}"
        text = f"{overlap} {environment}, and {format_scope(self.freeze)} is frozen."
        return ScopedText(
            text, get_scope(environment), redacted_text=f"{overlap} another environment, which is frozen."
        )

    @property
    def quote(self) -> ScopedText:
        """Who set the freeze, and why."""
        author = f"{self.freeze.created_by.name}: " if self.freeze.created_by else ""
        return ScopedText(f"{author}“{self.freeze.reason}”.", self.reason.scope, redacted_text="")


def find_shared_blocks(freezes: Iterable[Freeze]) -> list[SharedAccountBlock]:
    """Return a block for each freeze and each connection that shares a provider account with a frozen environment.

    The freezes must belong to one organisation. At most three queries.
    """
    # Only environment and service freezes matter, because wider ones already cover every environment.
    narrow_freezes = [freeze for freeze in freezes if freeze.scope in NARROW_SCOPES]
    if not narrow_freezes:
        return []
    organisation_id = narrow_freezes[0].organisation_id
    uses = list_account_uses(organisation_id)  # which environment uses which provider accounts
    connections = Connection.objects.filter(organisation_id=organisation_id).order_by("pk")
    accounts_by_connection = {connection: get_target_accounts(connection) for connection in connections}

    blocks = []
    for freeze in narrow_freezes:
        # An account that the frozen environment uses only for notifications is not blocked.
        frozen_uses = [use for use in uses if use.can_change_systems and freeze.covers(use.environment)]
        for connection, accounts in accounts_by_connection.items():
            shared_use = next((use for use in frozen_uses if use.acts_on(accounts)), None)
            if shared_use:
                blocks.append(SharedAccountBlock(freeze, connection, shared_use))
    return blocks


def attach_shared_connections(freezes: list[Freeze]) -> list[Freeze]:
    """Set each freeze's `also_holds` to the IDs of the connections that it blocks through shared accounts.

    The freezes must belong to one organisation. Returns the same list.
    """
    blocks = find_shared_blocks(freezes)
    for freeze in freezes:
        freeze.also_holds = frozenset(str(block.connection.pk) for block in blocks if block.freeze.pk == freeze.pk)
    return freezes


def find_blocks_in_environment(
    environment: Environment, connection_ids: Iterable[UUID | str], stops: str = "rollbacks"
) -> list[SharedAccountBlock]:
    """Return the blocks on these connections that are caused by freezes of other environments.

    Freezing an environment also blocks every connection that shares a provider account with it. `stops` selects
    freezes by what they prevent: "rollbacks" or "deployments".
    """
    freezes = Freeze.objects.filter(organisation_id=environment.organisation_id, stops=stops, scope__in=NARROW_SCOPES)
    connection_keys = {str(pk) for pk in connection_ids}
    blocks = find_shared_blocks(freezes.select_related(*RELATED_FIELDS).order_by("created_at").list_in_effect())
    return [
        block
        for block in blocks
        if str(block.connection.pk) in connection_keys and not block.freeze.covers(environment)
    ]


def find_release_blocks(environment: Environment) -> list[SharedAccountBlock]:
    """Return the blocks that stop a release here because it would also deploy to a frozen environment."""
    release_links = EnvironmentConnection.objects.filter(environment=environment, role__in=RELEASE_ROLES)
    return find_blocks_in_environment(environment, release_links.values_list("connection_id", flat=True), "deployments")


def sync_blocked_connections(organisation_id: UUID) -> None:
    """Store, for each environment, the connections that it may not use because another environment is frozen.

    Those are the connections that share a provider account with the frozen environment. They are stored in the
    environment's FreezeSwitch row even if it no longer uses them, because an existing rollback plan may still name
    them. The caller must have locked the organisation.
    """
    active_freezes = Freeze.objects.active().filter(organisation_id=organisation_id, stops="rollbacks")
    blocks = find_shared_blocks(active_freezes.select_related(*RELATED_FIELDS))
    new_ids_by_switch = {}
    for switch in FreezeSwitch.objects.filter(organisation_id=organisation_id).select_related("environment"):
        blocks_from_elsewhere = [block for block in blocks if not block.freeze.covers(switch.environment)]
        blocked_ids = sorted({str(block.connection.pk) for block in blocks_from_elsewhere})
        if blocked_ids != switch.frozen_connections:
            new_ids_by_switch[switch.pk] = blocked_ids

    # Rollbacks lock the switch before each provider request, so this update cannot race with them.
    for switch in FreezeSwitch.objects.filter(pk__in=new_ids_by_switch).select_for_update().order_by("pk"):
        switch.frozen_connections = new_ids_by_switch[switch.pk]
        switch.generation += 1  # counts changes to the row
        switch.save(update_fields=["frozen_connections", "generation"])


@contextmanager
def track_connection_change(connection: Connection) -> Iterator[None]:
    """Wrap an edit that may point the connection at another provider account.

    If production uses the connection, both the old and the new account are recorded as production accounts. The
    connections that freezes block are then recomputed, because that depends on their accounts.
    """
    lock_organisation(connection.organisation_id)
    environments = [link.environment for link in connection.uses.select_related("environment")]
    for environment in environments:
        record_production_accounts(environment)
    yield
    for environment in environments:
        record_production_accounts(environment)
    sync_blocked_connections(connection.organisation_id)
