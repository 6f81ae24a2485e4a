"""A failed attempt blocks neither a retry nor `helm upgrade`, and an unreadable revision excludes only itself."""

from __future__ import annotations

import base64
import gzip
import itertools
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.sdk.contract import ActionCall, ObservedState, Outcome, OutcomeKind
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.kubelet import MERGE_PATCH, Kubelet
from tests.adapters.cluster.next_deployment import FIXED_IMAGE, assert_next_upgrade_succeeds
from tests.adapters.support.helm import CHART, get_helm_history, helm_shop, run_helm, write_chart
from tests.adapters.support.helm_deletions import list_object_names
from tests.support.waiting import wait_until

__all__ = ["helm_shop"]

# Create the revision, apply two objects, delete one, supersede the old revision and mark the new one as deployed.
WRITE_COUNT = 6
INVALID_YAML = {"version": 2, "info": {"status": "deployed"}, "manifest": "kind: a: b"}
POST_UPGRADE_HOOK = """
apiVersion: v1
kind: ConfigMap
metadata: {name: migrate, annotations: {helm.sh/hook: post-upgrade}}
"""


def apply_with_permit(shop: Shop, call: ActionCall, permit: Callable[[int], bool]) -> Outcome:
    """Make one attempt. `permit` gets the number of earlier writes, and decides whether the next is sent."""
    writes = itertools.count()
    return shop.provider.apply(shop.access, call, replace(shop.attempt_context, permit=lambda: permit(next(writes))))


def get_image(shop: Shop) -> str:
    deployment = shop.cluster.request("GET", shop.build_path(name="web"))
    return str(deployment["spec"]["template"]["spec"]["containers"][0]["image"])


def get_secret_path(shop: Shop, number: int) -> str:
    return f"/api/v1/namespaces/{shop.namespace}/secrets/sh.helm.release.v1.shop.v{number}"


def overwrite_record(shop: Shop, number: int, content: bytes) -> None:
    data = {"release": base64.b64encode(base64.b64encode(gzip.compress(content))).decode()}
    shop.cluster.request("PATCH", get_secret_path(shop, number), {"data": data}, MERGE_PATCH)
    helm_records._revision_cache.clear()


@pytest.mark.parametrize("sent_count", range(1, WRITE_COUNT))
def test_helm_can_upgrade_after_an_attempt_stops_at_any_write(helm_shop: Shop, sent_count: int) -> None:
    call = helm_shop.plan_call("rollback", deployment="1")
    assert apply_with_permit(helm_shop, call, lambda count: count < sent_count).partial
    assert_next_upgrade_succeeds(helm_shop)
    assert get_image(helm_shop) == FIXED_IMAGE
    # The engine now reports drift instead of retrying over the fix.
    assert not helm_shop.provider.observe(helm_shop.access, call).is_partial


@pytest.mark.parametrize("server_side", ["true", "false"])
@pytest.mark.parametrize("sent_count", range(1, WRITE_COUNT))
def test_retry_finishes_the_same_revision(helm_shop: Shop, sent_count: int, server_side: str) -> None:
    for values in ("tag=2.30.4", "tag=2.31.0,banner=Sale"):
        run_helm(helm_shop, "upgrade", "shop", helm_shop.chart, f"--set={values}", f"--server-side={server_side}")
    call = helm_shop.plan_call("rollback", deployment="3")
    assert apply_with_permit(helm_shop, call, lambda count: count < sent_count).partial
    observation = helm_shop.provider.observe(helm_shop.access, call)
    assert (observation.state, observation.is_partial) == (ObservedState.OTHER, True)
    assert not helm_shop.provider.live(helm_shop.access).stuck_reason, "the target must not count as a failed release"

    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED
    assert get_helm_history(helm_shop)[-2:] == [(4, "superseded", "Upgrade complete"), (5, "deployed", "Rollback to 3")]
    assert (get_image(helm_shop), list_object_names(helm_shop)) == (GOOD_IMAGE, {"web"})


def test_rejected_attempt_fails_its_revision(helm_shop: Shop) -> None:
    call = helm_shop.plan_call("rollback", deployment="1")
    helm_shop.kubectl("patch", "configmap/web", '--patch={"immutable": true}')
    outcome = helm_shop.apply(call)
    assert (outcome.kind, outcome.retryable) == (OutcomeKind.REJECTED, False)
    assert get_helm_history(helm_shop)[-1][:2] == (3, "failed")
    assert not helm_shop.provider.observe(helm_shop.access, call).is_partial
    assert_next_upgrade_succeeds(helm_shop, "--reuse-values")


def test_attempt_gives_way_to_an_upgrade_that_starts_meanwhile(helm_shop: Shop) -> None:
    def upgrade_before_first_object(count: int) -> bool:
        if count == 1:
            assert_next_upgrade_succeeds(helm_shop, "--reuse-values")
        return True

    outcome = apply_with_permit(helm_shop, helm_shop.plan_call("rollback", deployment="1"), upgrade_before_first_object)
    assert (outcome.kind, outcome.retryable, outcome.partial) == (OutcomeKind.REJECTED, False, True)
    assert [status for _, status, _ in get_helm_history(helm_shop)[-2:]] == ["failed", "deployed"]
    assert get_image(helm_shop) == FIXED_IMAGE


def test_running_upgrade_stops_a_retry_but_not_a_new_rollback(helm_shop: Shop) -> None:
    call = helm_shop.plan_call("rollback", deployment="1")
    apply_with_permit(helm_shop, call, lambda count: count < 1)
    assert_next_upgrade_succeeds(helm_shop)
    for number, status in ((2, "deployed"), (4, "pending-upgrade")):  # as during `helm upgrade --wait`
        labels = {"metadata": {"labels": {"status": status}}}
        helm_shop.cluster.request("PATCH", get_secret_path(helm_shop, number), labels, MERGE_PATCH)

    assert helm_shop.apply(call).kind is OutcomeKind.REJECTED
    assert get_image(helm_shop) == FIXED_IMAGE
    helm_shop.attempt_context = replace(helm_shop.attempt_context, idempotency_key="another-run")
    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED


@pytest.mark.parametrize("has_hook", [True, False])
def test_plan_warns_of_an_upgrade_that_the_rollback_lets_finish(
    helm_shop: Shop, kubelet: Kubelet, has_hook: bool
) -> None:
    shop = helm_shop
    kubelet.never_ready.add("registry.example/shop/web:never-ready")
    if has_hook:
        write_chart(Path(shop.chart), {"templates/hook.yaml": POST_UPGRADE_HOOK})
    arguments = ("upgrade", "shop", shop.chart, "--set=tag=never-ready", "--wait", "--timeout=60s")
    with ThreadPoolExecutor() as pool:
        upgrade = pool.submit(run_helm, shop, *arguments)
        wait_until(lambda: get_image(shop).endswith("never-ready"), timeout=30)

        plan = shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "2"))
        assert any("Revision 3 of shop is pending-upgrade" in text for level, text in plan.notes if level == "warning")
        assert ["migrate" in risk for risk in plan.risks] == ([True] if has_hook else [])
        assert shop.apply(shop.plan_call("rollback", deployment="2")).kind is OutcomeKind.SUCCEEDED
        upgrade.result()

    assert ("migrate" in shop.kubectl("get", "configmaps", "--output=name")) is has_hook
    assert get_image(shop) == BAD_IMAGE
    assert not shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "1")).risks


@pytest.mark.parametrize(
    ("valid", "malformed"),
    [("labels: {app: web}", "labels: [app]"), ("containers: [", "containers: {a: b}, other: [")],
    ids=["labels", "containers"],
)
def test_rollback_follows_an_upgrade_with_a_malformed_workload(helm_shop: Shop, valid: str, malformed: str) -> None:
    helm_shop.kubectl("create", "service", "clusterip", "web", "--tcp=80")
    template = CHART["templates/web.yaml"].replace(valid, malformed)
    write_chart(Path(helm_shop.chart), {"templates/web.yaml": template})
    with pytest.raises(AssertionError, match="UPGRADE FAILED"):
        run_helm(helm_shop, "upgrade", "shop", helm_shop.chart)
    assert get_helm_history(helm_shop)[-1][:2] == (3, "failed")

    call = helm_shop.plan_call("rollback", deployment="1")
    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED
    helm_shop.wait_for_verification(call)


@pytest.mark.parametrize("content", [b"not a record", json.dumps(INVALID_YAML).encode()], ids=["record", "manifest"])
@pytest.mark.parametrize("is_deployed", [False, True])
def test_unreadable_revision_excludes_only_itself(helm_shop: Shop, content: bytes, is_deployed: bool) -> None:
    shop = helm_shop
    if not is_deployed:
        assert_next_upgrade_succeeds(shop)
    identity = shop.provider.deployments(shop.access).deployments[-1].immutable_id
    overwrite_record(shop, 2, content)

    findings = shop.provider.check_connection(shop.access)
    assert [finding for finding in findings if finding.level == "error"] == []
    assert ["revision 2" in finding.message for finding in findings if finding.code == "revisions"] == [True]
    deployments = shop.provider.deployments(shop.access).deployments
    assert [deployment.reference for deployment in deployments if deployment.is_candidate is False] == ["2"]
    assert deployments[-1].immutable_id == identity
    (refusal,) = shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "2")).refusals
    assert "revision 2" in refusal
    assert shop.apply(shop.build_call("rollback", "2")).kind is OutcomeKind.REJECTED
    assert get_image(shop) == (BAD_IMAGE if is_deployed else FIXED_IMAGE)

    # What the deployed revision added is unknown if it is the unreadable one.
    assert bool(shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "1")).risks) is is_deployed
    call = shop.plan_call("rollback", deployment="1")
    assert shop.apply(call).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(call)
    assert get_image(shop) == GOOD_IMAGE
