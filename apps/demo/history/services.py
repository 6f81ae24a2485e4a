"""Creates the services that the history takes place in, each with its own simulated project and site."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.accounts.models import Organisation
from apps.demo.history.data import SERVICES
from apps.demo.teams import ServiceSpec
from apps.deployments import lifecycle
from apps.deployments.models import Environment
from apps.providers.connections import lifecycle as connections
from apps.providers.simulation import Simulators
from apps.timeline.audit_log import SYSTEM

PROBE_INTERVAL_SECONDS = 30
REQUESTS_PER_ROUND = 2


def create_production(
    spec: ServiceSpec, portal: Environment, simulators: Simulators, releases: Sequence[Mapping[str, Any]]
) -> tuple[Environment, dict[str, Any]]:
    """Create a service that shares the portal's chat. Return its environment and hosted deployments by version."""
    params = {"organisation": spec.slug, "releases": releases}
    account = simulators.run_action("vercel", "join", **params)
    site = simulators.run_action("site", "join", **params)["objects"]
    hosting = connections.connect(
        portal.organisation,
        by=SYSTEM,
        name=f"Vercel ({spec.name})",
        provider="vercel",
        base_url=portal.connections.get(role="hosting").connection.base_url,
        settings=account["settings"],
        credentials=account["credentials"],
    )
    service = lifecycle.create_service(
        portal.organisation,
        by=SYSTEM,
        slug=spec.slug,
        name=spec.name,
        rto_minutes=spec.rto_minutes,
        audience=spec.audience,
    )
    environment = lifecycle.create_environment(
        service,
        by=SYSTEM,
        name="production",
        public_url=portal.public_url.rpartition("/")[0] + site["path"],
        serving=portal.serving,
        connections={"hosting": hosting, "chat": portal.connections.get(role="chat").connection},
    )
    environment.probe = {
        "paths": list(spec.probe_paths),
        "times": REQUESTS_PER_ROUND,
        "every_seconds": PROBE_INTERVAL_SECONDS,
    }
    environment.save(update_fields=["probe"])
    return environment, {deployment["version"]: deployment for deployment in account["objects"]["deployments"]}


def update_public_urls(organisation: Organisation, site_base_url: str) -> None:
    """Point the services at the site simulator's current URL."""
    for spec in SERVICES:
        environments = Environment.objects.filter(organisation=organisation, service__slug=spec.slug, kind="production")
        environments.update(public_url=f"{site_base_url}/{spec.slug}")
