"""Connects the demo teams to the simulators of the providers that their playbooks use."""

from __future__ import annotations

from apps.accounts.dual_control import record_change
from apps.accounts.models import Organisation
from apps.demo import practice_environment
from apps.demo.history.data import SCENARIO_SERVICE
from apps.demo.simulator_info import SimulatorInfo, get_account_url
from apps.demo.teams import Team
from apps.deployments.models import Environment
from apps.deployments.services import lifecycle
from apps.providers import registry
from apps.providers.connections import credential_release, credentials, destinations
from apps.providers.connections import lifecycle as connections
from apps.providers.connections.changes import select_uses
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM


def connect(organisation: Organisation, slug: str, simulator_info: SimulatorInfo) -> Connection:
    """Create a connection to the organisation's account on one simulator, as described in `simulator_info`."""
    account = simulator_info[slug]["organisations"][organisation.slug]
    socket_credentials = {}
    if "app_token" in account["objects"]:  # needed for callbacks
        socket_credentials["app_token"] = account["objects"]["app_token"]
    return connections.add_connection(
        organisation,
        by=SYSTEM,
        name=f"{registry.get_provider(slug).name} of {organisation.name}",
        provider=slug,
        base_url=simulator_info[slug]["base_url"],
        settings=account["settings"],
        credentials={**account["credentials"], **socket_credentials},
    )


def connect_extra_providers(team: Team, organisation: Organisation, simulator_info: SimulatorInfo) -> None:
    """Connect the team's providers that fill no environment role."""
    connected_providers = set(Connection.objects.filter(organisation=organisation).values_list("provider", flat=True))
    for slug in team.extra_providers:
        if slug not in connected_providers:
            connect(organisation, slug, simulator_info)


def check_new_connections(team: Team) -> None:
    """Check the team's unchecked connections, as a user would after adding them. Call outside a transaction."""
    for connection in Connection.objects.filter(organisation__slug=team.slug, checked_at=None):
        connections.run_connection_check(connection, by=SYSTEM)


def update_connections(team: Team, organisation: Organisation, simulator_info: SimulatorInfo) -> None:
    """Point connections at the simulators' current URLs, and add those that an older demo lacked."""
    staging_only = set(practice_environment.staging_only_connections(organisation))
    for connection in Connection.objects.filter(organisation=organisation, provider__in=list(simulator_info)):
        new_url = simulator_info[connection.provider]["base_url"]
        if connection in staging_only:  # staging is the demo's practice environment, which has its own URLs
            new_url = get_account_url(connection.provider, new_url, practice_environment.STAGING)
        elif connection.base_url.endswith(f".{SCENARIO_SERVICE.slug}"):
            new_url = get_account_url(connection.provider, new_url, SCENARIO_SERVICE.slug)
        if connection.base_url != new_url:
            _change_base_url(connection, new_url)

    production = Environment.objects.filter(organisation=organisation, kind="production")
    for environment in production.filter(service__slug=team.service.slug):
        filled_roles = set(environment.connections.values_list("role", flat=True))
        missing_connections = {
            role: _get_or_create_connection(organisation, slug, simulator_info)
            for role, slug in team.connections.items()
            if role not in filled_roles
        }
        if missing_connections:
            lifecycle.change_environment(environment, by=SYSTEM, connections=missing_connections)
    connect_extra_providers(team, organisation, simulator_info)


def _change_base_url(connection: Connection, new_url: str) -> None:
    """Replace the URL, including in the settings, and bind the stored credentials to the new destination."""
    old_url = connection.base_url
    connection.settings = {name: new_url if value == old_url else value for name, value in connection.settings.items()}
    connection.base_url = new_url
    connection.save(update_fields=["base_url", "settings"])
    stored_credentials = credentials.read_credentials_or_empty(connection)
    credential_release.bind(connection, destinations.get_current(connection, stored_credentials))
    record_change(connection.organisation_id, SYSTEM, *select_uses(connection))


def _get_or_create_connection(organisation: Organisation, slug: str, simulator_info: SimulatorInfo) -> Connection:
    """Return the organisation's connection to this provider, or create it. A user may have added an environment."""
    existing = Connection.objects.filter(organisation=organisation, provider=slug).order_by("created_at").first()
    return existing or connect(organisation, slug, simulator_info)
