"""Revisions are identified by content: reused numbers and moved tags never stand for other code."""

from __future__ import annotations

from dataclasses import replace

import pytest

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle
from apps.releases.marking import mark_good
from apps.releases.tracking import host_polling
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.kubernetes.workloads import images
from rollback_portal.sdk.contract import ObservedState, OutcomeKind, VerificationStatus
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.support.helm import helm_shop, run_helm
from tests.adapters.support.release_identity import BAD_DIGEST, GOOD_DIGEST
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.waiting import wait_until

__all__ = ["helm_shop", "scenario"]

LATEST = "registry.example/shop/web:latest"
PLAYBOOK = """
version: 1
slug: revision-rollback
name: Revision rollback
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Terminate old pods, use: hosting.drain_release, with: {deployment: "{release.reference}"}}
"""


def connect(scenario: Scenario, shop: Shop) -> None:
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="kubernetes",
        base_url=shop.access.base_url,
        settings=shop.access.settings,
        credentials=shop.access.credentials,
    )
    lifecycle.change_environment(
        scenario.environment, by=SYSTEM, version_endpoint={}, connections={"hosting": connection}
    )
    scenario.waits = True


def poll_live(scenario: Scenario) -> Deployment:
    """Poll as the worker does, and return the live deployment."""
    Environment.objects.update(next_poll_at=None)
    host_polling.poll_due()
    scenario.incident.refresh_from_db()
    return Environment.objects.get(pk=scenario.environment.pk).live


def wait_for_digest(shop: Shop, digest: str) -> None:
    def is_serving() -> bool:
        live = shop.provider.live(shop.access)
        return any((hosted.reference, hosted.image_digest) == (live.reference, digest) for hosted in live.deployments)

    wait_until(is_serving, timeout=30, description=f"pods on {digest}")


def test_moved_tag_is_pinned_and_recreated_workload_inherits_nothing(scenario: Scenario, shop: Shop) -> None:
    shop.kubelet.registry[LATEST] = GOOD_DIGEST
    shop.deploy(LATEST)
    connect(scenario, shop)
    good = mark_good(poll_live(scenario), by=scenario.rae, reason="Stable")

    # The team deploys by pushing the tag and restarting.
    shop.kubelet.registry[LATEST] = BAD_DIGEST
    shop.kubectl("rollout", "restart", "deployment/web")
    shop.wait_for_rollout()
    bad = poll_live(scenario)
    assert (bad.reference, bad.image_digest, bad.good) == ("2", BAD_DIGEST, None)
    # Without a pin, verification fails, whether or not the target's digest is known.
    for parameters in ({}, {"image_digest": GOOD_DIGEST}):
        call = shop.plan_call("rollback", deployment="1", **parameters)
        unpinned = replace(call, parameters={**call.parameters, "pin_digest": False})
        assert shop.provider.verify(shop.access, unpinned, shop.attempt_context).status is VerificationStatus.VIOLATED

    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK, target=good)))
    assert run.state == "succeeded", [(step.name, step.state, step.message) for step in run.steps.all()]
    assert shop.get_image() == f"{LATEST}@{GOOD_DIGEST}"
    assert poll_live(scenario) == good

    shop.kubectl("delete", "deployment/web", "--cascade=foreground")
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    live = poll_live(scenario)
    assert (live.reference, live.version, live.good, live.rolled_back_by) == ("2", "2.31.0", None, "")
    host_polling.poll_host_now(scenario.incident.environment)  # as every proposal does
    with pytest.raises(InvalidInputError) as error:
        scenario.propose(PLAYBOOK.replace("revision-rollback", "second"), target=Deployment.objects.get(pk=good.pk))
    assert error.value.code == "target_gone"
    assert shop.provider.resolve_parameters(
        shop.access, replace(call, parameters={"deployment": "1", "immutable_id": good.immutable_id})
    ).refusals


def test_helm_pins_the_digest_and_reinstalling_changes_identities(helm_shop: Shop) -> None:
    shop = helm_shop
    for digest, values in ((GOOD_DIGEST, "tag=latest"), (BAD_DIGEST, "tag=2.32.0")):
        shop.kubelet.registry.update({LATEST: digest, LATEST.replace("latest", "2.32.0"): digest})
        run_helm(shop, "upgrade", "shop", shop.chart, f"--set={values}")
        wait_for_digest(shop, digest)
    ids = {hosted.reference: hosted.immutable_id for hosted in shop.provider.deployments(shop.access).deployments}

    call = shop.plan_call("rollback", deployment="3", immutable_id=ids["3"], image_digest=GOOD_DIGEST)
    before = shop.provider.observe(shop.access, call)
    assert shop.apply(call).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(call)
    wait_for_digest(shop, GOOD_DIGEST)
    assert shop.provider.observe(shop.access, call).state is ObservedState.DESIRED
    assert shop.provider.live(shop.access).reference == "3"
    assert shop.provider.inverse_of(call, before).parameters["image_digest"] == BAD_DIGEST

    # The team's next upgrade removes the pin, and earlier revisions keep their identities.
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=latest,theme=blue")
    image = shop.kubectl("get", "deployment/web", "--output=jsonpath={.spec.template.spec.containers[0].image}")
    assert not images.get_digest(image)
    assert set(ids.values()) < {hosted.immutable_id for hosted in shop.provider.live(shop.access).deployments}

    run_helm(shop, "uninstall", "shop")
    run_helm(shop, "install", "shop", shop.chart)
    assert shop.provider.resolve_parameters(
        shop.access, replace(call, parameters={"deployment": "1", "immutable_id": ids["1"]})
    ).refusals
