"""Gives the demo's staging environments their own provider accounts and releases."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime

from django.db.models import QuerySet

from apps.accounts.models import Organisation
from apps.demo.history.verification import verify_release
from apps.demo.simulator_info import SimulatorAccount, SimulatorInfo, get_account_url
from apps.demo.teams import Team
from apps.deployments.models import Environment, EnvironmentConnection
from apps.deployments.services import lifecycle
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators

STAGING = "staging"
STAGING_VERSIONS = {  # by team slug, oldest first
    "motion-mavericks": ("v2.32.0-rc.1", "v2.32.0-rc.2"),
    "pulse": ("v1.2.2", "v1.2.3"),
}
DEDICATED_ROLES = {  # by team slug; drills must not touch production's accounts
    "motion-mavericks": ("hosting", "flags", "cache", "code", "metrics"),
    "pulse": ("hosting", "flags"),
}
SHARED_ROLES = {"motion-mavericks": ("chat", "paging", "tracker"), "pulse": ("chat",)}  # these only notify


def create_simulator_accounts(simulators: Simulators, team: Team) -> dict[str, SimulatorAccount]:
    """Create the team's staging accounts on the simulators and return their details, or {} if it has no staging."""
    if team.slug not in STAGING_VERSIONS:
        return {}
    params = {"organisation": f"{team.slug}{STAGING}", "versions": list(STAGING_VERSIONS[team.slug])}
    providers = [team.connections[role] for role in DEDICATED_ROLES[team.slug]]
    # "join" creates an account. The "site" simulator serves the environment's public URL.
    return {slug: simulators.run_action(slug, "join", **params) for slug in (*providers, "site")}


def create_staging(
    team: Team,
    production: Environment,
    staging_accounts: Mapping[str, SimulatorAccount],
    simulator_info: SimulatorInfo,
) -> Environment:
    """Create the staging environment and its releases. It shares production's chat, so drills are announced there."""
    organisation = production.organisation
    dedicated_connections = {
        role: _connect(organisation, slug, staging_accounts[slug], simulator_info)
        for role, slug in team.connections.items()
        if slug in staging_accounts
    }
    shared_bindings = production.connections.filter(role__in=SHARED_ROLES[team.slug]).select_related("connection")
    environment = lifecycle.create_environment(
        production.service,
        by=SYSTEM,
        name=STAGING,
        kind=STAGING,
        public_url=f"{simulator_info['site']['base_url']}/{organisation.slug}{STAGING}",
        version_endpoint=production.version_endpoint,
        connections={**dedicated_connections, **{binding.role: binding.connection for binding in shared_bindings}},
    )
    for release in staging_accounts["vercel"]["objects"]["deployments"]:
        deployment = register_deployment(
            environment,
            by=SYSTEM,
            reference=release["id"],
            version=release["version"],
            commit=release["commit"],
            author=release["author"],
            summary=release["message"],
            preview_reviewed=True,
            migrations=[],
            deployed_at=datetime.fromtimestamp(release["promoted_at"] / 1000, UTC),
        )
        verify_release(deployment)
    return environment


def staging_only_connections(organisation: Organisation) -> QuerySet[Connection]:
    """Return the connections that the staging environment uses and production does not."""
    uses = EnvironmentConnection.objects.filter(organisation=organisation)
    staging_ids = uses.filter(environment__name=STAGING).values("connection")
    production_ids = uses.filter(environment__kind="production").values("connection")
    return Connection.objects.filter(pk__in=staging_ids).exclude(pk__in=production_ids)


def _connect(
    organisation: Organisation, slug: str, account: SimulatorAccount, simulator_info: SimulatorInfo
) -> Connection:
    return connections.add_connection(
        organisation,
        by=SYSTEM,
        name=f"{registry.get_provider(slug).name} (staging)",
        provider=slug,
        base_url=get_account_url(slug, simulator_info[slug]["base_url"], STAGING),
        settings=account["settings"],
        credentials=account["credentials"],
    )
