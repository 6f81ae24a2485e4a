"""The provider accounts, projects and databases that production's connections act on, now or in the past.

Production safeguards depend on these, not on the name of an environment, service or connection. A resource has too
many spellings to recognise them all, so sharing an ambient credential with production counts too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from uuid import UUID

from django.db.models import OuterRef, Subquery

from apps.accounts.permissions import ScopedText, get_scope
from apps.approvals.models import Rule
from apps.approvals.rules import PRODUCTION, EnvironmentScope, is_production, list_rule_versions
from apps.deployments.models import (
    NOTIFICATION_ROLES,
    Environment,
    EnvironmentConnection,
    ProductionAccount,
    non_production_filter,
)
from apps.providers.connections import get_target_accounts, list_ambient_credentials
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import Account, any_account_matches


@dataclass(frozen=True)
class AccountUse:
    """An environment's use of a connection and its accounts. `is_past` marks a former use that still counts.

    `shared_credential` is set on a match that rests only on an ambient credential, and names its type.
    """

    environment: Environment
    connection: Connection
    accounts: tuple[Account, ...]
    role: str = ""
    is_past: bool = False
    shared_credential: str = ""

    @cached_property
    def ambient_credentials(self) -> tuple[Account, ...]:
        """The connection's ambient credentials. A past use has them among its accounts."""
        return self.accounts if self.is_past else list_ambient_credentials(self.connection)

    @property
    def can_change_systems(self) -> bool:
        """Whether the connection can change a running system, rather than only send notifications."""
        return self.role not in NOTIFICATION_ROLES

    @property
    def in_production(self) -> bool:
        """Whether the accounts count as production."""
        return self.is_past or (self.can_change_systems and is_production(self.environment.kind))

    @property
    def production_name(self) -> ScopedText:
        """The name of the environment, for a use by production."""
        return ScopedText(str(self.environment), get_scope(self.environment), redacted_text="a production environment")

    def acts_on(self, accounts: Iterable[Account]) -> bool:
        """Return True if this use includes any of the accounts."""
        return any_account_matches(self.accounts, accounts)


def list_account_uses(organisation_id: UUID) -> list[AccountUse]:
    """Return which provider accounts each environment uses, and which production used in the past. Four queries.

    Hundreds of environments share a few connections, so each is loaded once and its accounts are resolved once.
    """
    links = EnvironmentConnection.objects.filter(organisation_id=organisation_id).order_by("pk")
    rows = links.values_list("environment_id", "connection_id", "role", named=True)
    environments = Environment.objects.select_related("service").in_bulk({row.environment_id for row in rows})
    connections = Connection.objects.in_bulk({row.connection_id for row in rows})
    accounts_by_connection = {pk: get_target_accounts(connection) for pk, connection in connections.items()}

    uses = []
    for environment_id, connection_id, role in rows:
        environment = environments.get(environment_id)
        connection = connections.get(connection_id)
        if environment and connection:  # either may have been deleted concurrently
            uses.append(AccountUse(environment, connection, accounts_by_connection[connection_id], role))
    return uses + _list_past_uses(organisation_id)


def list_production_uses(organisation_id: UUID) -> list[AccountUse]:
    """Return production's current uses of provider accounts (one per connection), then its past uses. Three queries."""
    links = EnvironmentConnection.objects.filter(organisation_id=organisation_id).exclude(role__in=NOTIFICATION_ROLES)
    production_links = links.exclude(non_production_filter("environment__"))
    # Many environments can share a connection, so load only one production link for each connection.
    first_link_subquery = production_links.filter(connection=OuterRef("pk")).order_by("pk").values("pk")[:1]
    connections = Connection.objects.filter(organisation_id=organisation_id)
    first_link_ids = list(connections.values_list(Subquery(first_link_subquery), flat=True))

    first_links = links.filter(pk__in=first_link_ids).select_related("connection__runner", "environment__service")
    current_uses = [_build_use(link) for link in first_links.order_by("pk")]
    return current_uses + _list_past_uses(organisation_id)


def _build_use(link: EnvironmentConnection) -> AccountUse:
    return AccountUse(link.environment, link.connection, get_target_accounts(link.connection), link.role)


def _list_past_uses(organisation_id: UUID) -> list[AccountUse]:
    """Return the accounts that production has used. Each counts as production until two people agree to release it."""
    unreleased = ProductionAccount.objects.filter(organisation_id=organisation_id, released_at=None)
    uses = []
    for row in unreleased.select_related("connection", "environment__service").order_by("since", "pk"):
        accounts = tuple(Account.from_json(account) for account in row.accounts)
        uses.append(AccountUse(row.environment, row.connection, accounts, is_past=True))
    return uses


def get_roles_reaching_production(environment: Environment) -> dict[str, AccountUse]:
    """Map the environment's roles that act on production accounts to the matching production use."""
    links = environment.connections.select_related("connection__runner").order_by("pk")
    return match_production_uses(list_production_uses(environment.organisation_id), links)


def list_production_environment_ids(environment: Environment) -> set[UUID]:
    """Return the IDs of all production environments that share an account or credential with this environment."""
    links = environment.connections.exclude(role__in=NOTIFICATION_ROLES).select_related("connection__runner")
    production_uses = [use for use in list_account_uses(environment.organisation_id) if use.in_production]
    return {use.environment.pk for use in production_uses if match_production_uses([use], links)}


def match_production_uses(
    production_uses: Sequence[AccountUse], links: Iterable[EnvironmentConnection]
) -> dict[str, AccountUse]:
    """Map the role of each link that shares an account or credential with production to the matching production use."""
    uses_by_role = {}
    for link in links:
        if shared_use := find_production_use(production_uses, link.connection):
            uses_by_role[link.role] = shared_use
    return uses_by_role


def find_production_use(production_uses: Sequence[AccountUse], connection: Connection) -> AccountUse | None:
    """Return how production uses a provider account or credential that this connection shares, or None."""
    accounts = get_target_accounts(connection)
    for use in production_uses:
        if use.acts_on(accounts):
            return use

    # Also compare the credentials that need no stored secret (ambient ones), such as an assumed AWS role. Skip that if
    # administrators have approved sharing them with production, which `is_marked_separate` records.
    if connection.is_marked_separate or not production_uses:
        return None
    for credential in list_ambient_credentials(connection):
        for use in production_uses:
            if any_account_matches([credential], use.ambient_credentials):
                return replace(use, shared_credential=credential.kind)
    return None


def list_reached_environments(
    environment: Environment, rules: list[Rule] | None = None
) -> dict[str, list[EnvironmentScope]]:
    """Map the environment's roles to the other production environments whose accounts they act on, for rule matching.

    Hundreds of environments can share an account, so those without a rule of their own are left out, except for one
    that stands for production as a whole if this environment is not production. Pass the live and baseline `rules` if
    they are already loaded.
    """
    if rules is None:
        rules = list_rule_versions(environment.organisation_id)
    named_ids = {str(pk) for rule in rules for pk in (rule.service_id, rule.environment_id) if pk}
    if environment.is_production and not named_ids:
        return {}
    candidates: dict[Environment | None, list[AccountUse]] = defaultdict(list)  # None: those without a rule
    for use in list_account_uses(environment.organisation_id):
        has_rule = not named_ids.isdisjoint([str(use.environment.pk), str(use.environment.service_id)])
        if use.in_production and use.environment != environment and (has_rule or not environment.is_production):
            candidates[use.environment if has_rule else None].append(use)
    reached = {}
    for link in environment.connections.select_related("connection__runner").order_by("pk"):
        matches = [find_production_use(uses, link.connection) for uses in candidates.values()]
        others = dict.fromkeys(use.environment for use in matches if use)
        reached[link.role] = [replace(EnvironmentScope.from_environment(other), kind=PRODUCTION) for other in others]
    return reached


def reaches_production(environment: Environment) -> bool:
    """Return True if actions in the environment can change production, regardless of its name or kind."""
    return is_production(environment.kind) or bool(get_roles_reaching_production(environment))
