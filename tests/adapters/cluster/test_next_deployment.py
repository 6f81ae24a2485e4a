"""After any action, the team's next deployment succeeds without --force-conflicts and leaves nothing stale."""

from __future__ import annotations

import itertools
from dataclasses import replace
from typing import Any

import pytest

from rollback_portal.adapters.kubernetes import field_ownership
from rollback_portal.sdk.contract import ActionCall, OutcomeKind
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop, build_workload
from tests.adapters.cluster.next_deployment import FIXED_IMAGE, assert_next_apply_succeeds, kubectl_apply


def build_deployment(image: str, **container_fields: Any) -> dict[str, Any]:
    manifest = build_workload("Deployment", image, 1)
    manifest["spec"]["template"]["spec"]["containers"][0].update(container_fields)
    return manifest


def read_spec(shop: Shop) -> Any:
    return shop.cluster.request("GET", shop.build_path("Deployment", "web"))["spec"]


@pytest.mark.parametrize(
    ("was_server_side", "is_server_side", "manager"),
    [(True, True, "kustomize-controller"), (False, False, ""), (False, True, "")],
)
def test_next_apply_removes_what_the_rollback_restored(
    shop: Shop, was_server_side: bool, is_server_side: bool, manager: str
) -> None:
    # A probe may have only one handler, so a leftover httpGet would make the next apply invalid.
    old_fields = {"env": [{"name": "LEGACY", "value": "1"}], "readinessProbe": {"httpGet": {"port": 80}}}
    new_fields = {"env": [{"name": "MODE", "value": "new"}], "readinessProbe": {"tcpSocket": {"port": 80}}}
    if was_server_side != is_server_side:  # kubectl converts the client-side fields only after its first apply
        old_fields["readinessProbe"] = new_fields["readinessProbe"]
    for manifest in (build_deployment(GOOD_IMAGE, **old_fields), build_deployment(BAD_IMAGE, **new_fields)):
        kubectl_apply(shop, manifest, server_side=was_server_side, manager=manager)
        shop.wait_for_rollout()
    assert shop.apply(shop.plan_call("rollback", deployment="1")).kind is OutcomeKind.SUCCEEDED
    kubectl_apply(shop, build_deployment(FIXED_IMAGE, **new_fields), server_side=is_server_side, manager=manager)
    container = read_spec(shop)["template"]["spec"]["containers"][0]
    assert (container["image"], container["env"]) == (FIXED_IMAGE, new_fields["env"])
    assert "httpGet" not in container["readinessProbe"]


def test_next_apply_keeps_a_replica_count_and_restart_that_the_manifest_omits(shop: Shop) -> None:
    manifest = build_deployment(GOOD_IMAGE)
    del manifest["spec"]["replicas"]
    kubectl_apply(shop, manifest)
    for call in (ActionCall("scale", {"replicas": 3}), ActionCall("restart", {})):
        assert shop.apply(call).kind is OutcomeKind.SUCCEEDED
    spec = read_spec(shop)
    kubectl_apply(shop, manifest)
    assert read_spec(shop) == spec
    assert spec["replicas"] == 3


def test_next_apply_overrides_a_pause(shop: Shop) -> None:
    manifest = build_workload("Deployment", GOOD_IMAGE, 1, paused=False)
    kubectl_apply(shop, manifest)
    assert shop.apply(ActionCall("pause_rollout", {})).kind is OutcomeKind.SUCCEEDED
    kubectl_apply(shop, manifest)
    assert not read_spec(shop).get("paused")


def test_interrupted_transfer_is_reported_and_completed_by_the_next_action(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    requests = itertools.count()
    frozen_after_one_request = replace(shop.attempt_context, permit=lambda: next(requests) == 0)
    outcome = shop.provider.apply(shop.access, shop.plan_call("rollback", deployment="1"), frozen_after_one_request)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert outcome.message.endswith(field_ownership.CONFLICT_ADVICE)
    assert "field_ownership" in [finding.code for finding in shop.provider.check_connection(shop.access)]
    assert shop.apply(ActionCall("restart", {})).kind is OutcomeKind.SUCCEEDED
    assert "field_ownership" not in [finding.code for finding in shop.provider.check_connection(shop.access)]
    assert_next_apply_succeeds(shop)
