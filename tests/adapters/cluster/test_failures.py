"""Cluster failure modes: each is reported with its cause and a way to recover."""

from __future__ import annotations

from dataclasses import replace
from urllib.error import HTTPError

import pytest

from rollback_portal.sdk.contract import ObservedState, OutcomeKind, ProviderError, VerificationStatus
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.kubelet import MERGE_PATCH
from tests.free_ports import find_free_port
from tests.support.waiting import wait_until

MISSING_IMAGE = "registry.example/shop/web:2.32.0-typo"
PULL_FAILURE = ("ImagePullBackOff", f'Back-off pulling image "{MISSING_IMAGE}"')
ADMISSION_POLICY = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: SHOP}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [deployments]}]
  validations: [{expression: "false", message: No releases on a Friday}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: SHOP}
spec:
  policyName: SHOP
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: SHOP}}}
"""


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_image_pull_failure_is_reported_and_can_be_rolled_back(shop: Shop, kind: str) -> None:
    shop.kubelet.broken[MISSING_IMAGE] = PULL_FAILURE
    shop.deploy(GOOD_IMAGE, kind=kind)
    shop.kubectl("set", "image", f"{kind.lower()}/web", f"web={MISSING_IMAGE}")
    promote = shop.plan_call("promote", deployment="2")

    def get_pull_error() -> str:
        verification = shop.provider.verify(shop.access, promote, shop.attempt_context)
        assert verification.status is VerificationStatus.NOT_YET
        return verification.message if "ImagePullBackOff" in verification.message else ""

    assert f'Back-off pulling image "{MISSING_IMAGE}"' in wait_until(
        get_pull_error, timeout=30, description="the image pull error"
    )
    assert shop.provider.live(shop.access).reference == "1", "the old pods still serve"
    rollback = shop.plan_call("rollback", deployment="1")
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(rollback)


def test_quota_and_admission_policy_errors_are_quoted(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE, replicas=1)
    rollback = shop.plan_call("rollback", deployment="1")
    # The quota leaves no room for a new pod: the patch succeeds, but the rollout stalls.
    shop.kubectl("create", "quota", "small", "--hard=pods=1")
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED

    def get_quota_error() -> str:
        verification = shop.provider.verify(shop.access, rollback, shop.attempt_context)
        return verification.message if "exceeded quota: small" in verification.message else ""

    assert wait_until(get_quota_error, timeout=30, description="the quota error").startswith(
        "0 of 1 pods are ready on revision 1"
    )
    # An admission policy rejects the patch itself.
    shop.cluster.kubectl("apply", "--filename=-", stdin=ADMISSION_POLICY.replace("SHOP", shop.namespace))
    promote = shop.plan_call("promote", deployment="2")
    wait_until(lambda: is_policy_enforced(shop), timeout=30, description="the admission policy")
    outcome = shop.apply(promote)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "No releases on a Friday" in outcome.message
    assert "This request changed nothing." in outcome.message
    assert shop.get_image() == GOOD_IMAGE


def is_policy_enforced(shop: Shop) -> bool:
    """Probe with a dry run, because a new admission policy takes a few seconds to apply."""
    try:
        shop.cluster.request(
            "PATCH", f"{shop.build_path(name='web')}?dryRun=All", {"metadata": {"labels": {"a": "b"}}}, MERGE_PATCH
        )
    except HTTPError:
        return True
    return False


def test_recreated_workload_does_not_match_approved_plan(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    approved = shop.plan_call("rollback", deployment="1")
    # After recreation, revision 1 is a different image from the one that was approved.
    shop.kubectl("delete", "deployment/web", "--wait", "--cascade=background")
    shop.deploy("registry.example/shop/web:9.0.0", BAD_IMAGE)
    outcome = shop.apply(approved)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "has changed since it was approved and now uses registry.example/shop/web:9.0.0" in outcome.message
    assert shop.get_image() == BAD_IMAGE


def test_unreachable_cluster_is_never_reported_healthy(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    rollback = shop.plan_call("rollback", deployment="1")
    unreachable = replace(shop.access, base_url=f"https://127.0.0.1:{find_free_port()}")
    assert shop.provider.observe(unreachable, rollback).state is ObservedState.UNREADABLE
    assert shop.provider.apply(unreachable, rollback, shop.attempt_context).kind is OutcomeKind.NOT_SENT
    assert shop.provider.verify(unreachable, rollback, shop.attempt_context).status is VerificationStatus.NOT_YET
    with pytest.raises(ProviderError, match="Could not connect to"):
        shop.provider.live(unreachable)


def test_operator_owned_workload_warns_at_plan_time(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    owner = {"apiVersion": "example.com/v1", "kind": "Shop", "name": "main", "uid": "1", "controller": True}
    shop.cluster.request("PATCH", shop.build_path(name="web"), {"metadata": {"ownerReferences": [owner]}}, MERGE_PATCH)
    # settle() resolves the call at plan time; its notes are (level, text) pairs.
    notes = shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "1")).notes
    assert notes[-1] == (
        "warning",
        "deployment/web is owned by Shop/main, which may revert this step. Make the change there instead.",
    )


def test_pruned_revision_is_reported(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    assert (
        "Revision 7 is no longer in the cluster's history"
        in shop.provider.observe(shop.access, shop.build_call("rollback", "7")).summary
    )
