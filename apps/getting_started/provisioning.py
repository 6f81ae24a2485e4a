"""Creates a connection, a service and its production environment from a resource discovered with a token."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import transaction
from django.utils.text import slugify

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import InvalidInputError
from apps.deployments import validation
from apps.deployments.models import Environment, MonitoringChange, Service, non_production_filter
from apps.deployments.services import change_environment, create_environment, create_service
from apps.getting_started.discovery import ResourceChoice
from apps.providers.connections import add_connection, run_connection_check
from apps.providers.models import Connection
from apps.providers.runners import build_probe_route
from apps.releases.targets import probe_targets, store_earlier_releases


@dataclass(frozen=True)
class ConnectedProduction:
    """A new environment, and messages about the parts of its setup that were left out."""

    environment: Environment
    warnings: list[str]


def connect_production(
    organisation: Organisation, choice: ResourceChoice, *, by: Person, is_continuous: bool
) -> ConnectedProduction:
    """Create the service for a hosted resource and sync its releases. Call it outside a transaction.

    Raises `ForbiddenError`, `InvalidInputError` or `ApplicationError`, in which case nothing is saved.
    """
    resource = choice.resource
    warnings = []
    with transaction.atomic():
        connection = _create_connection(organisation, choice, by)
        service = create_service(
            organisation, by=by, slug=_get_unique_slug(organisation, resource.name), name=resource.name[:120]
        )
        route = build_probe_route(connection)
        try:
            url = validation.clean_public_url(route.declared_url if route else resource.url, connection)
        except InvalidInputError as error:
            url = ""
            warnings.append(f"The URL of {service.name} was not saved. {error}")
        environment = create_environment(
            service,
            by=by,
            name="production",
            public_url=url,
            connections={"hosting": connection},
            monitoring=MonitoringChange(is_continuous=is_continuous),
        )
    run_connection_check(connection, by=by)
    host_report = probe_targets(environment)
    if host_report and not host_report.problem:
        store_earlier_releases(environment, host_report)
    environment.refresh_from_db()
    return ConnectedProduction(environment, warnings)


def connect_for_role(organisation: Organisation, choice: ResourceChoice, *, by: Person, role: str) -> Connection:
    """Create a non-hosting connection and attach it to every production environment that lacks this role."""
    with transaction.atomic():
        connection = _create_connection(organisation, choice, by)
        production_environments = (
            Environment.objects.active().filter(organisation=organisation).exclude(non_production_filter())
        )
        for environment in production_environments.exclude(connections__role=role).order_by("pk"):
            change_environment(environment, by=by, connections={role: connection})
    return run_connection_check(connection, by=by)


def _create_connection(organisation: Organisation, choice: ResourceChoice, by: Person) -> Connection:
    base_name = f"{choice.provider.name} {choice.resource.name}"[:110]  # leaves room for a numeric suffix
    return add_connection(
        organisation,
        by=by,
        name=_get_unique_name(organisation, base_name),
        provider=choice.provider.slug,
        base_url=choice.base_url,
        settings=choice.resource.settings,
        credentials=choice.credentials,
        runner=choice.runner.pk if choice.runner else None,
    )


def _get_unique_name(organisation: Organisation, base_name: str) -> str:
    used_names = set(Connection.objects.filter(organisation=organisation).values_list("name", flat=True))
    return _make_unique(base_name, " ", used_names)


def _get_unique_slug(organisation: Organisation, name: str) -> str:
    used_slugs = {slug for service in Service.objects.filter(organisation=organisation) for slug in service.known_slugs}
    return _make_unique(slugify(name)[:50] or "service", "-", used_slugs)


def _make_unique(base_name: str, separator: str, used_names: set[str]) -> str:
    name = base_name
    number = 1
    while name in used_names:
        number += 1
        name = f"{base_name}{separator}{number}"
    return name
