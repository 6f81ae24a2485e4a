"""Connect the demo's teams with the simulators of the systems that their own plans name."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from apps.accounts.models import Organisation
from apps.demo import practice_environment
from apps.demo.world import Team
from apps.deployments import lifecycle
from apps.deployments.models import Environment
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM


def connect(organisation: Organisation, slug: str, about: Mapping[str, Any]) -> Connection:
    """Return a new connection to the organisation's account at one simulator, `about` being what they describe."""
    account = about[slug]["organisations"][organisation.slug]
    line = {
        name: account["objects"][name] for name in ("app_token",) if name in account["objects"]
    }  # they call us back
    return connections.connect(
        organisation,
        by=SYSTEM,
        name=f"{registry.provider(slug).name} of {organisation.name}",
        provider=slug,
        base_url=about[slug]["base_url"],
        settings=account["settings"],
        credentials={**account["credentials"], **line},
    )


def connect_besides(team: Team, organisation: Organisation, about: Mapping[str, Any]) -> None:
    """Connect what the team has and no environment uses by a role."""
    had = set(Connection.objects.filter(organisation=organisation).values_list("provider", flat=True))
    for slug in team.besides:
        if slug not in had:
            connect(organisation, slug, about)


def ask_what_we_may(team: Team) -> None:
    """Check what nobody has checked yet, as whoever connects something does next. Outside of any transaction."""
    for connection in Connection.objects.filter(organisation__slug=team.slug, checked_at=None):
        connections.check(connection, by=SYSTEM)


def bring_up_to_date(team: Team, organisation: Organisation, about: Mapping[str, Any]) -> None:
    """Follow the simulators to their new addresses, and connect what an older demo did not have."""
    staging_only = set(practice_environment.staging_only_connections(organisation))
    for connection in Connection.objects.filter(organisation=organisation, provider__in=list(about)):
        old, new = connection.base_url, about[connection.provider]["base_url"]
        if connection in staging_only:
            new = practice_environment.base_url(connection.provider, about)
        if old != new:
            connection.settings = {name: new if value == old else value for name, value in connection.settings.items()}
            connection.base_url = new
            connection.save(update_fields=["base_url", "settings"])
    for environment in Environment.objects.filter(organisation=organisation, kind="production"):
        had = set(environment.connections.values_list("role", flat=True))
        new = {role: _one(organisation, slug, about) for role, slug in team.connections.items() if role not in had}
        if new:
            lifecycle.change_environment(environment, by=SYSTEM, connections=new)
    connect_besides(team, organisation, about)


def _one(organisation: Organisation, slug: str, about: Mapping[str, Any]) -> Connection:
    """Return what the organisation has there already, or a new connection: somebody may have added an environment."""
    had = Connection.objects.filter(organisation=organisation, provider=slug).order_by("created_at").first()
    return had or connect(organisation, slug, about)
