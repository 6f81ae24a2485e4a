"""A real runner with its own service account rolls back a cluster that the portal may not connect to."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import urlsplit

import pytest

from apps.deployments.services import lifecycle as deployment_lifecycle
from apps.providers.connections import lifecycle
from apps.providers.models import RunnerJob
from apps.releases.targets import hosted_releases
from apps.releases.tracking import host_polling
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario, scenario
from tests.runners.conftest import StartRunner, portal_url, start_runner

__all__ = ["portal_url", "scenario", "start_runner"]
PLAYBOOK = """
version: 1
slug: roll-back
name: Roll back
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def test_rollback_through_a_runner_needs_no_token_in_the_portal(
    scenario: Scenario, shop: Shop, start_runner: StartRunner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    (tmp_path / "token").write_text(shop.access.credentials["token"])
    (tmp_path / "ca.crt").write_text(shop.cluster.authority)
    runner, _ = start_runner(
        f'[http.cluster]\nhosts = ["{urlsplit(shop.cluster.address).netloc}"]\n'
        f'bearer_token_file = "{tmp_path}/token"\nca_file = "{tmp_path}/ca.crt"',
        scenario.organisation,
    )
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="kubernetes",
        base_url=shop.cluster.address,
        settings=shop.access.settings,
        runner=runner.pk,
    )
    connection = lifecycle.run_connection_check(connection, by=SYSTEM)
    assert connection.check_ok, connection.findings
    deployment_lifecycle.change_environment(
        scenario.environment, by=SYSTEM, public_url="", version_endpoint={}, connections={"hosting": connection}
    )
    environment = host_polling.poll_host_now(scenario.environment)
    (target,) = hosted_releases.import_releases(environment, ["1"], by=scenario.rae)
    scenario.incident.refresh_from_db()
    scenario.waits = True

    rollback = scenario.run(scenario.approve(scenario.propose(PLAYBOOK, target=target)))

    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert shop.get_image() == GOOD_IMAGE
    assert host_polling.poll_host_now(environment).live == target
    event_count = Event.objects.count()
    host_polling.poll_host_now(environment)
    assert (Event.objects.count(), RunnerJob.objects.count()) == (event_count, 0), "requests must leave nothing behind"
