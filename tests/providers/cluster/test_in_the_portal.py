"""The shipped playbook for any host rolls a cluster back, proven by its public address."""

from __future__ import annotations

import socket

import pytest

from apps.deployments import lifecycle
from apps.deployments.production import host_watch
from apps.deployments.targets import hosted_releases
from apps.playbooks.shipped import FOLDER
from apps.timeline.audit_log import SYSTEM
from tests.providers.cluster.conftest import BAD, GOOD, Shop
from tests.providers.conftest import Serve
from tests.providers.factories import ConnectionFactory
from tests.providers.raw import Seen, answer
from tests.rollbacks.conftest import Stage, stage

__all__ = ["stage"]


@pytest.fixture
def production(stage: Stage, shop: Shop, serve: Serve) -> Stage:
    """The stage with its production in the cluster; the public address tells the version that really serves there."""
    shop.deploy(GOOD, BAD)

    def tell(request: Seen, connection: socket.socket) -> None:
        live = shop.provider.live(shop.access).reference
        version = next(one.version for one in shop.provider.deployments(shop.access).found if one.reference == live)
        answer(200, {"version": version})(request, connection)

    connection = ConnectionFactory(
        organisation=stage.organisation, provider="kubernetes", base_url=shop.access.base_url,
        settings=shop.access.settings, credentials=shop.access.credentials,
    )  # fmt: skip
    lifecycle.change_environment(
        stage.environment, by=SYSTEM, public_url=serve(tell).url, serving={"path": "/", "json": "version"},
        connections={"hosting": connection},
    )  # fmt: skip
    stage.waits = True
    return stage


def test_the_shipped_playbook_goes_back_and_kubectl_forward(production: Stage, shop: Shop) -> None:
    environment = host_watch.look(production.environment)
    assert (environment.live.version, environment.live.reference) == ("2.31.0", "2")
    offer = hosted_releases.offered(environment)
    assert [one.version for one in offer.releases] == ["2.30.4"]
    (good,) = hosted_releases.take_over(environment, ["1"], by=production.rae)
    production.incident.refresh_from_db()
    shipped = (FOLDER / "instant-rollback.yaml").read_text()
    for_the_cast = shipped.replace(
        "any_of: [incident-commander, technical-lead]", "all_of: [founder, client-success-lead]"
    )
    run = production.run(production.approve(production.propose(for_the_cast, target=good)))
    assert run.state == "succeeded", [(step.name, step.state, step.message) for step in run.steps.all()]
    assert shop.image() == GOOD
    environment = host_watch.look(environment)
    assert environment.live == good, "numbered anew by the cluster, it is still the same release"

    shop.kubectl("rollout", "undo", "deployment/web")
    shop.settled()
    assert host_watch.look(environment).live.version == "2.31.0"
