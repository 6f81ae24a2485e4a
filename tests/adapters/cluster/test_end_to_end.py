"""The built-in hosting playbook rolls back a cluster and verifies it through the public URL."""

from __future__ import annotations

import socket

import pytest

from apps.deployments.services import lifecycle
from apps.playbooks.shipped import PLAYBOOKS_DIR
from apps.releases.targets import hosted_releases
from apps.releases.tracking import host_polling
from apps.timeline.audit_log import SYSTEM
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.conftest import Serve
from tests.adapters.support.raw import RawRequest, respond_with
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario, scenario

__all__ = ["scenario"]


@pytest.fixture
def production(scenario: Scenario, shop: Shop, serve: Serve) -> Scenario:
    """A scenario with production in the cluster; its public URL reports the version that is live there."""
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)

    def serve_version(request: RawRequest, connection: socket.socket) -> None:
        live = shop.provider.live(shop.access).reference
        version = next(
            release.version
            for release in shop.provider.deployments(shop.access).deployments
            if release.reference == live
        )
        respond_with(200, {"version": version})(request, connection)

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
        public_url=serve(serve_version).url,
        version_endpoint={"path": "/", "json": "version"},
        connections={"hosting": connection},
    )
    scenario.waits = True
    return scenario


def test_builtin_playbook_rolls_back_and_kubectl_undo_is_detected(production: Scenario, shop: Shop) -> None:
    # Import revision 1 from the cluster as the rollback target.
    environment = host_polling.poll_host_now(production.environment)
    assert (environment.live.version, environment.live.reference) == ("2.31.0", "2")
    offer = hosted_releases.list_importable_releases(environment)
    assert [release.version for release in offer.releases] == ["2.30.4"]
    (target,) = hosted_releases.import_releases(environment, ["1"], by=production.rae)
    production.incident.refresh_from_db()
    # Run the built-in playbook, with the approver roles that the scenario has.
    builtin_yaml = (PLAYBOOKS_DIR / "instant-rollback.yaml").read_text()
    playbook_yaml = builtin_yaml.replace(
        "any_of: [incident-commander, technical-lead]", "all_of: [founder, client-success-lead]"
    )
    run = production.run(production.approve(production.propose(playbook_yaml, target=target)))
    assert run.state == "succeeded", [(step.name, step.state, step.message) for step in run.steps.all()]
    assert shop.get_image() == GOOD_IMAGE
    environment = host_polling.poll_host_now(environment)
    assert environment.live == target, "a renumbered revision is still the same release"

    # The next poll detects a change made outside the portal.
    shop.kubectl("rollout", "undo", "deployment/web")
    shop.wait_for_rollout()
    assert host_polling.poll_host_now(environment).live.version == "2.31.0"
