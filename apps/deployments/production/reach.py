"""Finds every other production environment that a run changes, for break-glass."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

from apps.accounts.permissions import Scope, get_scope
from apps.approvals.rules import ANY_ROLE, START_KIND, ChangeTarget, Configuration, EnvironmentScope, Situation
from apps.deployments.models import Environment
from apps.deployments.production.account_usage import AccountUse, find_production_use, list_account_uses
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import Account


@dataclass(frozen=True)
class Reach:
    """What a run changes outside its environment. Lazy, because it reads all of the organisation's connections."""

    environment: Environment
    targets: tuple[ChangeTarget, ...]

    @cached_property
    def scopes(self) -> set[Scope]:
        return find_reached_scopes(self.environment, self.targets) if self.targets else set()


def find_reached_scopes(environment: Environment, targets: Sequence[ChangeTarget]) -> set[Scope]:
    """Return the other production environments whose resources the targets act on now.

    `ChangeTarget.reached` is not enough: it has only what rule matching needed when the plan was made.
    """
    scopes: set[Scope] = set()
    if not environment.is_production:  # Postgres requires these too, in `list_break_glass_environments`
        scopes = {Scope(UUID(other.service), UUID(other.environment)) for target in targets for other in target.reached}
    uses = [
        use
        for use in list_account_uses(environment.organisation_id)
        if use.in_production and use.environment != environment
    ]
    if not uses:
        return scopes

    own_scope = EnvironmentScope.from_environment(environment)
    configuration = Configuration.load(environment.organisation_id, [Situation(START_KIND, scopes=(own_scope,))])
    for target in targets:
        # Production cannot release its resources or mark its connections as separate. So once its connection has been
        # reviewed, it reaches only the active environments that use the same resources now.
        is_reviewed = environment.is_production and configuration.is_target_approved(own_scope, target)
        candidates = [use for use in uses if not (is_reviewed and (use.is_past or use.environment.archived_at))]
        for connection in _list_connections(environment, target):
            shared_uses = _iter_shared_uses(candidates, connection, match_credentials=not is_reviewed)
            scopes.update(get_scope(use.environment) for use in shared_uses)
    return scopes


def _list_connections(environment: Environment, target: ChangeTarget) -> list[Connection]:
    if target.connection_id:  # a plan keeps its connection even if the environment has since been given another
        return list(Connection.objects.filter(pk=target.connection_id).select_related("runner"))
    links = environment.connections.select_related("connection__runner")
    return [link.connection for link in links if target.role in (link.role, ANY_ROLE)]


def _iter_shared_uses(
    uses: Sequence[AccountUse], connection: Connection, *, match_credentials: bool
) -> Iterator[AccountUse]:
    # Hundreds of environments can share a connection, so compare it once for all of them.
    groups: dict[tuple[Connection, tuple[Account, ...], bool], list[AccountUse]] = defaultdict(list)
    for use in uses:
        groups[use.connection, use.accounts, use.is_past].append(use)
    for (other_connection, _, is_past), group in groups.items():
        is_same_connection = other_connection == connection and not is_past  # even if its adapter names no account
        match = find_production_use(group[:1], connection)
        if is_same_connection or (match and (match_credentials or not match.shared_credential)):
            yield from group
