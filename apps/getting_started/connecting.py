"""Makes a connection, a service and its production from one place that a token reaches."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from django.utils.text import slugify

from apps.accounts.models import Organisation
from apps.deployments import lifecycle as services
from apps.deployments import validation
from apps.deployments.environment_kinds import elsewhere
from apps.deployments.models import Environment, Service
from apps.deployments.production import host_watch
from apps.getting_started.discovery import Choice
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.timeline.exceptions import Unacceptable


def connect_production(organisation: Organisation, chosen: Choice, *, by: Any) -> Environment:
    """Add the service that is served there, and look at once what is live. Call it outside transactions.

    Raises Forbidden, Unacceptable or Refused; then nothing was saved.
    """
    place = chosen.place
    with transaction.atomic():
        connection = _connect(organisation, chosen, by)
        service = services.create_service(
            organisation, by=by, slug=_free_slug(organisation, place.name), name=place.name[:120]
        )
        environment = services.create_environment(
            service, by=by, name="production", public_url=_public(place.address), connections={"hosting": connection}
        )
    connections.check(connection, by=by)
    return host_watch.look(Environment.objects.select_related("service", "live").get(pk=environment.pk))


def connect_beside(organisation: Organisation, chosen: Choice, *, by: Any, role: str) -> Connection:
    """Connect something beside the host, and let every production use it that has nothing in this role yet."""
    with transaction.atomic():
        connection = _connect(organisation, chosen, by)
        production = Environment.objects.filter(organisation=organisation).exclude(elsewhere())
        for environment in production.exclude(connections__role=role).order_by("pk"):
            services.change_environment(environment, by=by, connections={role: connection})
    return connections.check(connection, by=by)


def _connect(organisation: Organisation, chosen: Choice, by: Any) -> Connection:
    return connections.connect(
        organisation,
        by=by,
        name=_free_name(organisation, f"{chosen.provider.name} {chosen.place.name}"[:110]),
        provider=chosen.provider.slug,
        base_url=chosen.base_url,
        settings=chosen.place.settings,
        credentials=chosen.credentials,
    )


def _free_name(organisation: Organisation, wanted: str) -> str:
    taken = set(Connection.objects.filter(organisation=organisation).values_list("name", flat=True))
    return _first_free(wanted, " ", taken)


def _free_slug(organisation: Organisation, name: str) -> str:
    taken = set(Service.objects.filter(organisation=organisation).values_list("slug", flat=True))
    return _first_free(slugify(name)[:50] or "service", "-", taken)


def _first_free(wanted: str, between: str, taken: set[str]) -> str:
    numbered = (f"{wanted}{between}{number}" for number in range(2, len(taken) + 3))
    return wanted if wanted not in taken else next(name for name in numbered if name not in taken)


def _public(address: str) -> str:
    """Return the address where the portal may ask it; a name that leads to a private network can be entered later."""
    try:
        return validation.public_url(address)
    except Unacceptable:
        return ""
