"""A Helm rollback deletes what `helm rollback` deletes, and only if the approved plan lists it."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from apps.deployments import lifecycle
from apps.deployments.production import host_watch
from apps.deployments.targets import hosted_releases
from apps.providers.adapters.kubernetes import helm as helm_adapter
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.contract import Call, OutcomeKind
from tests.providers.cluster.conftest import Shop
from tests.providers.cluster.test_helm import helm, released
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Stage, stage

__all__ = ["released", "stage"]

KEEP = "helm.sh/resource-policy"
CLAIM = """
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s, annotations: {%s}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
STATEFUL_SET = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  replicas: 0
  persistentVolumeClaimRetentionPolicy: {whenDeleted: %s}
  selector: {matchLabels: {app: queue}}
  template: {metadata: {labels: {app: queue}}, spec: {containers: [{name: queue, image: "registry.example/queue:1"}]}}
  volumeClaimTemplates:
    - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
"""


def upgrade_with(shop: Shop, manifest: str) -> None:
    (Path(shop.chart) / "templates/z.yaml").write_text(manifest)
    helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.32.0,banner=Sale")


def objects(shop: Shop) -> set[str]:
    """Return the names of the claims and ConfigMaps that are not being deleted."""
    items = json.loads(shop.kubectl("get", "persistentvolumeclaims,configmaps", "--output=json"))["items"]
    return {item["metadata"]["name"] for item in items if "deletionTimestamp" not in item["metadata"]}


def propose(stage: Stage, shop: Shop) -> Rollback:
    """Connect the release to the portal and propose a rollback to revision 1."""
    connection = ConnectionFactory(
        organisation=stage.organisation,
        provider="kubernetes",
        base_url=shop.access.base_url,
        settings=shop.access.settings,
        credentials=shop.access.credentials,
    )
    lifecycle.change_environment(
        stage.environment, by=SYSTEM, public_url="", serving={}, connections={"hosting": connection}
    )
    (target,) = hosted_releases.take_over(host_watch.look(stage.environment), ["1"], by=stage.rae)
    stage.incident.refresh_from_db()
    stage.waits = True
    return stage.propose(ONLY_HOSTING, target=target)


@pytest.mark.parametrize("tool", ["helm", "portal"])
def test_keep_policy_is_read_from_the_live_object(released: Shop, tool: str) -> None:
    claims = {"plain": "", "kept-live": "", "kept-in-chart": f"{KEEP}: keep", "no-longer-kept": f"{KEEP}: keep"}
    upgrade_with(released, "".join(CLAIM % claim for claim in claims.items()))
    released.kubectl("annotate", "pvc/kept-live", f"{KEEP}=keep")
    released.kubectl("annotate", "pvc/no-longer-kept", f"{KEEP}-")

    if tool == "helm":
        helm(released, "rollback", "shop", "1")
    else:
        assert released.apply(released.planned("rollback", deployment="1")).kind is OutcomeKind.SUCCEEDED
    assert objects(released) == {"web", "kept-live", "kept-in-chart"}


def test_plan_lists_deletions_and_approvers_must_accept_the_claim(stage: Stage, released: Shop) -> None:
    upgrade_with(released, CLAIM % ("uploads", "") + CLAIM % ("kept", f"{KEEP}: keep"))
    rollback = propose(stage, released)

    plan = json.loads(bytes(rollback.plan.canonical))
    claim = f"PersistentVolumeClaim {released.namespace}/uploads"
    assert plan["steps"][0]["parameters"].get("deletes") == [f"ConfigMap {released.namespace}/banner", claim]
    assert [claim in loss for loss in plan["losses"]] == [True]
    assert plan["stays"] == list(helm_adapter.WAY.stays)
    with pytest.raises(Unacceptable):
        rollbacks.vote(
            rollback, by=stage.ava, decision="approve", plan_hash=rollback.plan_hash, confirm=plan["confirm"]
        )
    assert stage.run(stage.approve(rollback)).state == "succeeded"
    assert objects(released) == {"web", "kept"}


def test_keep_policy_changes_after_approval_never_add_a_deletion(released: Shop) -> None:
    upgrade_with(released, CLAIM % ("protected-later", "") + CLAIM % ("unlisted", f"{KEEP}: keep"))
    call = released.planned("rollback", deployment="1")
    released.kubectl("annotate", "pvc/protected-later", f"{KEEP}=keep")
    released.kubectl("annotate", "pvc/unlisted", f"{KEEP}-")

    outcome = released.apply(call)
    assert objects(released) == {"web", "protected-later", "unlisted"}
    assert outcome.evidence["not_deleted"] == [f"PersistentVolumeClaim {released.namespace}/unlisted"]


def test_plan_stored_by_an_earlier_version_deletes_nothing(released: Shop) -> None:
    upgrade_with(released, CLAIM % ("uploads", ""))
    call = released.planned("rollback", deployment="1")
    stored_call = replace(call, parameters={name: call.parameters[name] for name in ("deployment", "template")})

    assert released.apply(stored_call).kind is OutcomeKind.SUCCEEDED
    assert objects(released) == {"web", "banner", "uploads"}


def test_undo_deletes_what_the_rollback_recreated_except_claims(released: Shop) -> None:
    upgrade_with(released, CLAIM % ("uploads", ""))
    (Path(released.chart) / "templates/z.yaml").unlink()
    helm(released, "upgrade", "shop", released.chart, "--set=tag=2.33.0")
    released.kubectl("patch", "pvc/uploads", "--type=merge", '--patch={"metadata": {"finalizers": null}}')
    call = released.planned("rollback", deployment="3")
    undo = released.provider.inverse_of(call, released.provider.observe(released.access, call))
    assert undo

    assert released.apply(call).kind is OutcomeKind.SUCCEEDED
    assert objects(released) == {"web", "banner", "uploads"}
    assert released.apply(undo).kind is OutcomeKind.SUCCEEDED
    assert objects(released) == {"web", "uploads"}


def test_stateful_set_is_a_loss_only_if_its_claims_are_deleted_with_it(released: Shop) -> None:
    for policy, losses in (("Retain", 0), ("Delete", 1)):
        upgrade_with(released, STATEFUL_SET % policy)
        assert len(released.provider.settle(released.access, released.call("rollback", "1")).losses) == losses


def test_playbook_cannot_supply_the_deletion_list(released: Shop) -> None:
    call = Call("rollback", {"deployment": "1", "deletes": [f"PersistentVolumeClaim {released.namespace}/uploads"]})
    assert released.provider.settle(released.access, call).refusals
