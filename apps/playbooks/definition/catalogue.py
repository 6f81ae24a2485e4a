"""The providers' actions and checks, and an organisation's roles and playbooks, as data for the linter and editor."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache, cached_property
from typing import TypeVar

from apps.deployments.models import READ_ONLY_ROLES
from apps.playbooks.definition.playbook import Definition
from apps.providers.registry import list_providers
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.contract import Action, Check, Provider

T = TypeVar("T")


@dataclass(frozen=True)
class ProviderAction:
    """One provider's implementation of an action. `reports_loss` is True if it reports what would be lost."""

    provider: str
    name: str
    action: Action
    reports_loss: bool = False


@dataclass(frozen=True)
class ProviderCheck:
    """One provider's implementation of a check."""

    provider: Provider
    check: Check


@dataclass(frozen=True)
class OrganisationContext:
    """Facts about the organisation that the linter needs. None means unknown, and produces no findings.

    `holders` are the active people in each role, and `permissions_by_role` each role's permissions in any scope.
    `playbooks` maps every slug to its definition, or to None if the playbook is unavailable. `stale` explains
    why this playbook may be out of date, if it is the published revision. `service_count` excludes archived services.
    `hosts_by_service` maps service slugs to the slugs of their connected hosting providers.
    """

    holders: Mapping[str, frozenset[str]] | None = None
    playbooks: Mapping[str, Definition | None] | None = None
    stale: tuple[tuple[str, str], ...] = ()  # (field, message)
    permissions_by_role: Mapping[str, frozenset[str]] | None = None
    hosts_by_service: Mapping[str, frozenset[str]] | None = None
    service_count: int | None = None
    has_legacy_approval_defaults: bool = True
    role_names: Mapping[str, str] | None = None
    playbook_names: Mapping[str, str] | None = None


@dataclass(frozen=True)
class Catalogue:
    """All actions and checks by connection role, the organisation's roles, and its other context.

    An empty field means unknown, and produces no findings.
    """

    actions_by_use: tuple[tuple[str, tuple[ProviderAction, ...]], ...] = ()
    people_roles: frozenset[str] = frozenset()
    checks_by_use: tuple[tuple[str, tuple[ProviderCheck, ...]], ...] = ()
    context: OrganisationContext = OrganisationContext()

    def get_actions(self, use: str) -> tuple[ProviderAction, ...]:
        """Return the providers' implementations of `<role>.<action>`."""
        return self._action_index.get(get_standard_name(use), ())

    def get_actions_on(self, use: str, hosts: Collection[str]) -> tuple[ProviderAction, ...]:
        """Return the providers' implementations of the action `use`, such as "hosting.rollback".

        For a hosting action, return only those of the providers in `hosts`, unless none of them implements it.
        """
        implementations = self.get_actions(use)
        if not use.startswith("hosting."):
            return implementations
        on_hosts = tuple(candidate for candidate in implementations if candidate.provider in hosts)
        return on_hosts or implementations

    def get_hosts(self, definition: Definition) -> frozenset[str]:
        """Return the connected hosting providers of the services that the playbook applies to. Empty if unknown."""
        hosts_by_service = self.context.hosts_by_service or {}
        services = definition.applies_to.services or hosts_by_service.keys()  # without a list, it applies to all
        return frozenset(host for service in services for host in hosts_by_service.get(service, ()))

    def get_checks(self, use: str) -> tuple[ProviderCheck, ...]:
        """Return the providers' implementations of `<role>.<check>`."""
        return self._check_index.get(get_standard_name(use), ())

    def iter_uses(self) -> Iterator[str]:
        """Yield every known `<role>.<action>`."""
        return (use for use, _ in self.actions_by_use)

    @cached_property
    def _action_index(self) -> Mapping[str, tuple[ProviderAction, ...]]:
        return dict(self.actions_by_use)

    @cached_property
    def _check_index(self) -> Mapping[str, tuple[ProviderCheck, ...]]:
        return dict(self.checks_by_use)


def build_provider_catalogue(providers: Iterable[Provider]) -> Catalogue:
    """Index the providers' actions and checks by `<connection role>.<name>`."""
    actions: dict[str, list[ProviderAction]] = {}
    checks: dict[str, list[ProviderCheck]] = {}
    for provider in providers:
        # A provider reports data loss by overriding `preview_data_loss`.
        previews_data_loss = type(provider).preview_data_loss is not Provider.preview_data_loss
        for role in provider.roles:
            for check in provider.checks:
                if provider.offers(role, check):
                    check_id = f"{role}.{get_standard_name(check.name)}"
                    checks.setdefault(check_id, []).append(ProviderCheck(provider, check))
            for action in provider.actions:
                if role in READ_ONLY_ROLES or not provider.offers(role, action):
                    continue
                action_id = f"{role}.{get_standard_name(action.name)}"
                provider_action = ProviderAction(provider.slug, provider.name, action, reports_loss=previews_data_loss)
                actions.setdefault(action_id, []).append(provider_action)
    return Catalogue(_freeze_sorted(actions), checks_by_use=_freeze_sorted(checks))


def _freeze_sorted(by_use: dict[str, list[T]]) -> tuple[tuple[str, tuple[T, ...]], ...]:
    return tuple((use, tuple(implementations)) for use, implementations in sorted(by_use.items()))


@cache
def get_installed_catalogue() -> Catalogue:
    return build_provider_catalogue(list_providers())
