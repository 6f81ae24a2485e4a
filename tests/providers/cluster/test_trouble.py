"""What goes wrong in a cluster: each has its sentence and its way on, and nothing is half told."""

from __future__ import annotations

from dataclasses import replace
from urllib.error import HTTPError

import pytest

from rollback_portal.sdk.contract import OutcomeKind, Proof, ProviderError, Seen
from tests.free_ports import a_free_port
from tests.instance.watching import eventually
from tests.providers.cluster.conftest import BAD, GOOD, Shop
from tests.providers.cluster.kubelet import MERGE

UNPULLED = "registry.example/shop/web:2.32.0-typo"
NOT_FOUND = ("ImagePullBackOff", f'Back-off pulling image "{UNPULLED}"')
RULE = """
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
def test_a_release_whose_image_cannot_be_pulled_is_told_and_taken_back(shop: Shop, kind: str) -> None:
    shop.machines.broken[UNPULLED] = NOT_FOUND
    shop.deploy(GOOD, kind=kind)
    shop.kubectl("set", "image", f"{kind.lower()}/web", f"web={UNPULLED}")
    forward = shop.planned("promote", deployment="2")

    def told() -> str:
        found = shop.provider.verify(shop.access, forward, shop.sending)
        assert found.proof is Proof.NOT_YET
        return found.message if "ImagePullBackOff" in found.message else ""

    assert f'Back-off pulling image "{UNPULLED}"' in eventually(told, within=30, what="the pod's own reason")
    assert shop.provider.live(shop.access).reference == "1", "the old pods still serve"
    back = shop.planned("rollback", deployment="1")
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    shop.proven(back)


def test_a_quota_and_a_rule_of_the_cluster_are_told_in_its_words(shop: Shop) -> None:
    shop.deploy(GOOD, BAD, replicas=1)
    back = shop.planned("rollback", deployment="1")
    shop.kubectl("create", "quota", "small", "--hard=pods=1")
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED

    def told() -> str:
        found = shop.provider.verify(shop.access, back, shop.sending)
        return found.message if "exceeded quota: small" in found.message else ""

    assert eventually(told, within=30, what="the quota").startswith("0 of 1 pods run revision 1")
    shop.cluster.kubectl("apply", "--filename=-", given=RULE.replace("SHOP", shop.namespace))
    forward = shop.planned("promote", deployment="2")
    eventually(lambda: holds(shop), within=30, what="the rule")
    outcome = shop.apply(forward)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "No releases on a Friday" in outcome.message
    assert "This request changed nothing." in outcome.message
    assert shop.image() == GOOD


def holds(shop: Shop) -> bool:
    """Try a change without making it, since a new rule holds only after some seconds."""
    try:
        shop.cluster.ask("PATCH", f"{shop.path(name='web')}?dryRun=All", {"metadata": {"labels": {"a": "b"}}}, MERGE)
    except HTTPError:
        return True
    return False


def test_a_workload_that_was_made_anew_is_not_taken_for_the_approved_one(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    approved = shop.planned("rollback", deployment="1")
    shop.kubectl("delete", "deployment/web", "--wait", "--cascade=background")
    shop.deploy("registry.example/shop/web:9.0.0", BAD)
    outcome = shop.apply(approved)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "is not the one that was approved: it runs registry.example/shop/web:9.0.0 now" in outcome.message
    assert shop.image() == BAD


def test_a_cluster_that_is_away_is_unknown_and_never_healthy(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    back = shop.planned("rollback", deployment="1")
    away = replace(shop.access, base_url=f"https://127.0.0.1:{a_free_port()}")
    assert shop.provider.observe(away, back).seen is Seen.UNREADABLE
    assert shop.provider.apply(away, back, shop.sending).kind is OutcomeKind.NOT_SENT
    assert shop.provider.verify(away, back, shop.sending).proof is Proof.NOT_YET
    with pytest.raises(ProviderError, match="could not be reached"):
        shop.provider.live(away)


def test_what_an_operator_owns_is_told_before(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    owner = {"apiVersion": "example.com/v1", "kind": "Shop", "name": "main", "uid": "1", "controller": True}
    shop.cluster.ask("PATCH", shop.path(name="web"), {"metadata": {"ownerReferences": [owner]}}, MERGE)
    told = shop.provider.settle(shop.access, shop.call("rollback", "1")).told
    assert told[-1] == (
        "warning", "deployment/web belongs to Shop/main, which may undo this step. Change it there instead.",
    )  # fmt: skip


def test_a_revision_that_was_cleaned_up_is_named_with_those_there_are(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    assert (
        "The cluster no longer has revision 7."
        in shop.provider.observe(shop.access, shop.call("rollback", "7")).summary
    )
