"""Helpers shared by `cluster/test_stuck_rollouts.py` and related tests."""

from __future__ import annotations

import socket

from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle
from apps.incidents.models import Incident
from apps.playbooks.shipped import PLAYBOOKS_DIR
from apps.releases.marking import mark_good
from apps.releases.tracking import host_polling
from apps.timeline.audit_log import SYSTEM
from tests.adapters.cluster.conftest import Shop
from tests.adapters.conftest import Serve
from tests.adapters.support.raw import RawRequest, respond_with
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.support.waiting import wait_until

PLAYBOOK = (
    (PLAYBOOKS_DIR / "instant-rollback.yaml")
    .read_text()
    .replace("any_of: [incident-commander, technical-lead]", "all_of: [founder, client-success-lead]")
)


def connect(scenario: Scenario, shop: Shop, serve: Serve) -> Deployment:
    """Host the environment in the cluster, and return the serving release, marked as good."""

    def report_version(request: RawRequest, connection: socket.socket) -> None:
        reference = shop.provider.live(shop.access).reference
        versions = {
            deployment.reference: deployment.version
            for deployment in shop.provider.deployments(shop.access).deployments
        }
        respond = respond_with(200, {"version": versions[reference]}) if reference else respond_with(503)
        respond(request, connection)

    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="kubernetes",
        base_url=shop.access.base_url,
        settings=shop.access.settings,
        credentials=shop.access.credentials,
    )
    scenario.environment.deployments.update(confirmed=True)  # by the previous host, so not the cluster's
    lifecycle.change_environment(
        scenario.environment,
        by=SYSTEM,
        public_url=serve(report_version).url,
        version_endpoint={"path": "/", "json": "version"},
        connections={"hosting": connection},
    )
    scenario.waits = True
    scenario.bad.version = "v0"  # the scenario's own release must not share a version with the cluster's
    scenario.bad.save(update_fields=["version"])
    serving = wait_until(
        lambda: (live := poll(scenario).live) != scenario.bad and live, timeout=30, description="the live release"
    )
    Incident.objects.filter(pk=scenario.incident.pk).update(started_at=timezone.now())
    return mark_good(serving, by=scenario.rae, reason="It works")


def poll(scenario: Scenario) -> Environment:
    """Poll the hosting provider as the worker does, and return the refreshed environment."""
    Environment.objects.update(next_poll_at=None)
    host_polling.poll_due()
    scenario.incident.refresh_from_db()
    return scenario.incident.environment
