"""Creates the services that the history takes place in, each with its own simulated project and site."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from apps.accounts.models import Organisation
from apps.demo.history.data import REGIONS, SCENARIO_SERVICE, SERVICES
from apps.demo.teams import ServiceSpec
from apps.deployments.models import Environment, MonitoringChange, Service
from apps.deployments.services import lifecycle
from apps.providers.connections import lifecycle as connections
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators

PROBE_INTERVAL_SECONDS = 30
REQUESTS_PER_ROUND = 2
MAIN_REGION = "production"


class HostedEnvironment(NamedTuple):
    environment: Environment
    deployments_by_version: dict[str, Any]


def create_production(
    spec: ServiceSpec,
    region: str,
    main_environment: Environment,
    simulators: Simulators,
    releases: Sequence[Mapping[str, object]],
) -> HostedEnvironment:
    """Create a production environment with its own simulated Vercel account and website.

    It reuses the chat connection and simulator URLs of the demo's `main_environment`.
    """
    params = {"organisation": _get_account_name(spec.slug, region), "releases": releases}
    # The "join" action creates an account on a simulator, and returns the account's resources under "objects".
    vercel_account = simulators.run_action("vercel", "join", **params)
    site = simulators.run_action("site", "join", **params)["objects"]
    hosting = connections.add_connection(
        main_environment.organisation,
        by=SYSTEM,
        name=f"Vercel ({spec.name})" if region == MAIN_REGION else f"Vercel ({spec.name}, {region.upper()})",
        provider="vercel",
        base_url=main_environment.connections.get(role="hosting").connection.base_url,
        settings=vercel_account["settings"],
        credentials=vercel_account["credentials"],
    )
    service = Service.objects.filter(organisation=main_environment.organisation, slug=spec.slug).first()
    if service is None:
        service = lifecycle.create_service(
            main_environment.organisation,
            by=SYSTEM,
            slug=spec.slug,
            name=spec.name,
            rto_minutes=spec.rto_minutes,
            audience=spec.audience,
        )

    site_base_url, _, _ = main_environment.public_url.rpartition("/")
    environment = lifecycle.create_environment(
        service,
        by=SYSTEM,
        name=region,
        kind="production",
        public_url=site_base_url + site["path"],
        version_endpoint=main_environment.version_endpoint,
        connections={"hosting": hosting, "chat": main_environment.connections.get(role="chat").connection},
        monitoring=MonitoringChange(
            paths=spec.probe_paths, interval_seconds=PROBE_INTERVAL_SECONDS, requests_per_path=REQUESTS_PER_ROUND
        ),
    )
    deployments = vercel_account["objects"]["deployments"]
    return HostedEnvironment(environment, {deployment["version"]: deployment for deployment in deployments})


def update_public_urls(organisation: Organisation, site_base_url: str) -> None:
    """Point the services at the site simulator's current URL."""
    main_regions = [(spec.slug, MAIN_REGION) for spec in (*SERVICES, SCENARIO_SERVICE)]
    extra_regions = [(region.service, region.name) for region in REGIONS]
    for slug, region in main_regions + extra_regions:
        environments = Environment.objects.filter(organisation=organisation, service__slug=slug, name=region)
        environments.update(public_url=f"{site_base_url}/{_get_account_name(slug, region)}")


def _get_account_name(service_slug: str, region: str) -> str:
    return service_slug if region == MAIN_REGION else f"{service_slug}{region}"
