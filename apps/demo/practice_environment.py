"""A place to practise: Pulse, who drill every month, have a staging environment with accounts of its own."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from django.db.models import QuerySet

from apps.accounts.models import Organisation
from apps.demo.world import Team
from apps.deployments import lifecycle
from apps.deployments.models import Environment, EnvironmentConnection
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.providers.simulation import Simulators
from apps.timeline.audit_log import SYSTEM

STAGING = "staging"
PRACTISING = {"pulse": ("v1.2.2", "v1.2.3")}  # whose releases are there, the newest last
OWN = {"hosting": "vercel", "flags": "http"}  # connection role → provider; a drill touches nothing of production


def join(outside: Simulators, team: Team) -> dict[str, Any]:
    """Let the team's staging join the simulated providers; return what they say of it, or nothing for other teams."""
    if team.slug not in PRACTISING:
        return {}
    order = {"organisation": f"{team.slug}{STAGING}", "versions": list(PRACTISING[team.slug])}
    return {slug: outside.do(slug, "join", **order) for slug in (*OWN.values(), "site")}


def make_staging(
    organisation: Organisation, production: Environment, joined: Mapping[str, Any], about: Mapping[str, Any]
) -> Environment:
    """Make the environment beside production, with its own releases; the team's chat is told of drills as well."""
    own = {role: _connect(organisation, slug, joined[slug], about) for role, slug in OWN.items()}
    chat = {use.role: use.connection for use in production.connections.filter(role="chat").select_related("connection")}
    environment = lifecycle.create_environment(
        production.service,
        by=SYSTEM,
        name=STAGING,
        kind=STAGING,
        public_url=f"{about['site']['base_url']}/{organisation.slug}{STAGING}",
        serving=production.serving,
        connections={**own, **chat},
    )
    for one in joined["vercel"]["objects"]["deployments"]:
        lifecycle.register_deployment(
            environment, by=SYSTEM, reference=one["id"], version=one["version"], commit=one["commit"],
            author=one["author"], summary=one["message"], good=True, preview_reviewed=True,
            deployed_at=datetime.fromtimestamp(one["promoted_at"] / 1000, UTC),
        )  # fmt: skip
    return environment


def base_url(slug: str, about: Mapping[str, Any]) -> str:
    """Return the base URL of staging's connection to a simulator.

    An `http` connection can change anything under its base URL, so staging's must not overlap production's.
    """
    url: str = about[slug]["base_url"]
    return f"{url}.{STAGING}" if slug == "http" else url


def staging_only_connections(organisation: Organisation) -> QuerySet[Connection]:
    """Return the connections that the staging environment uses and production does not."""
    uses = EnvironmentConnection.objects.filter(organisation=organisation)
    return Connection.objects.filter(pk__in=uses.filter(environment__name=STAGING).values("connection")).exclude(
        pk__in=uses.filter(environment__kind="production").values("connection")
    )


def _connect(organisation: Organisation, slug: str, said: Mapping[str, Any], about: Mapping[str, Any]) -> Connection:
    return connections.connect(
        organisation, by=SYSTEM, name=f"{registry.provider(slug).name} for practice", provider=slug,
        base_url=base_url(slug, about), settings=said["settings"], credentials=said["credentials"],
    )  # fmt: skip
