"""Helpers shared by `test_live_release.py` and related tests."""

from __future__ import annotations

from typing import Any

import httpx
import pytest

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.releases.tracking import host as hosted
from apps.releases.tracking import host_polling
from rollback_portal.simulators import Simulators
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def hosted_environment(mavericks: Organisation, simulators: Simulators) -> Environment:
    """Return production after one poll of the host, with no deployments registered."""
    hosted.clear_cache()
    connection = ConnectionFactory(organisation=mavericks, simulators=simulators)
    service = ServiceFactory(organisation=mavericks, slug="portal")
    return host_polling.poll_host_now(EnvironmentFactory(service=service, connections={"hosting": connection}))


def poll_host(environment: Environment) -> Environment:
    """Run a worker's next poll and return the reloaded environment."""
    Environment.objects.filter(pk=environment.pk).update(next_poll_at=None)
    assert host_polling.poll_due() == 1
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)


def get_project_id(environment: Environment) -> str:
    """Return the Vercel project ID of the environment's only connection."""
    return str(environment.connections.get().connection.settings["project_id"])


def find_former_live_reference(environment: Environment) -> str:
    """Return a deployment that served production once and does not now."""
    host_deployments = hosted.fetch_host_report(environment, refresh=True).deployments.values()
    return next(
        deployment.reference
        for deployment in host_deployments
        if deployment.served_production and deployment.reference != environment.live.reference
    )


def call_vercel(simulators: Simulators, method: str, path: str, **body: Any) -> None:
    """Call the host's API directly, as its dashboard does."""
    account = simulators.account("vercel")
    team = {"teamId": account["settings"]["team_id"]} if account["settings"].get("team_id") else {}
    token = {"Authorization": f"Bearer {account['credentials']['token']}"}
    url = simulators.get_url("vercel") + path
    httpx.request(method, url, params=team, json=body, headers=token).raise_for_status()
