"""A Helm rollback deletes what `helm rollback` deletes, and only if the approved plan lists it."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import InvalidInputError
from apps.rollbacks import lifecycle as rollbacks
from rollback_portal.adapters.kubernetes.helm import rollback as helm_rollback
from rollback_portal.sdk.contract import ActionCall, OutcomeKind
from tests.adapters.cluster.conftest import Shop
from tests.adapters.cluster.next_deployment import assert_next_upgrade_succeeds
from tests.adapters.support.helm import helm_shop, run_helm
from tests.adapters.support.helm_deletions import list_object_names, propose, upgrade_with
from tests.rollbacks.conftest import Scenario, scenario

__all__ = ["helm_shop", "scenario"]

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


@pytest.mark.parametrize("tool", ["helm", "portal"])
def test_keep_policy_is_read_from_the_live_object(helm_shop: Shop, tool: str) -> None:
    # PVC name -> its annotations in the chart. The live annotations are changed after the upgrade.
    claims = {"plain": "", "kept-live": "", "kept-in-chart": f"{KEEP}: keep", "no-longer-kept": f"{KEEP}: keep"}
    upgrade_with(helm_shop, "".join(CLAIM % claim for claim in claims.items()))
    helm_shop.kubectl("annotate", "pvc/kept-live", f"{KEEP}=keep")
    helm_shop.kubectl("annotate", "pvc/no-longer-kept", f"{KEEP}-")

    if tool == "helm":
        run_helm(helm_shop, "rollback", "shop", "1")
    else:
        assert helm_shop.apply(helm_shop.plan_call("rollback", deployment="1")).kind is OutcomeKind.SUCCEEDED
    # "web" belongs to revision 1. Of the claims, only those whose live object has the keep policy survive.
    assert list_object_names(helm_shop) == {"web", "kept-live", "kept-in-chart"}
    assert_next_upgrade_succeeds(helm_shop)


def test_plan_lists_deletions_and_approvers_must_accept_the_claim(scenario: Scenario, helm_shop: Shop) -> None:
    upgrade_with(helm_shop, CLAIM % ("uploads", "") + CLAIM % ("kept", f"{KEEP}: keep"))
    rollback = propose(scenario, helm_shop)

    plan = json.loads(bytes(rollback.plan.canonical))
    claim = f"PersistentVolumeClaim {helm_shop.namespace}/uploads"
    assert plan["steps"][0]["parameters"].get("deletes") == [f"ConfigMap {helm_shop.namespace}/banner", claim]
    # The claim is the plan's only loss. "stays" lists the effects that the rollback does not undo.
    assert [claim in loss for loss in plan["losses"]] == [True]
    assert plan["stays"] == list(helm_rollback.ROLLBACK_HANDLER.lasting_effects)
    # An approval that does not accept the loss is rejected.
    with pytest.raises(InvalidInputError):
        rollbacks.vote_on_run(rollback, Ballot("approve", rollback.plan_hash, confirm=plan["confirm"]), by=scenario.ava)
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"
    assert list_object_names(helm_shop) == {"web", "kept"}


def test_keep_policy_changes_after_approval_never_add_a_deletion(helm_shop: Shop) -> None:
    upgrade_with(helm_shop, CLAIM % ("protected-later", "") + CLAIM % ("unlisted", f"{KEEP}: keep"))
    call = helm_shop.plan_call("rollback", deployment="1")
    helm_shop.kubectl("annotate", "pvc/protected-later", f"{KEEP}=keep")
    helm_shop.kubectl("annotate", "pvc/unlisted", f"{KEEP}-")

    outcome = helm_shop.apply(call)
    assert list_object_names(helm_shop) == {"web", "protected-later", "unlisted"}
    assert outcome.evidence["not_deleted"] == [f"PersistentVolumeClaim {helm_shop.namespace}/unlisted"]


def test_plan_stored_by_an_earlier_version_deletes_nothing(helm_shop: Shop) -> None:
    upgrade_with(helm_shop, CLAIM % ("uploads", ""))
    call = helm_shop.plan_call("rollback", deployment="1")
    # Earlier versions stored only these parameters, with no "deletes" list.
    stored_call = replace(call, parameters={name: call.parameters[name] for name in ("deployment", "template")})

    assert helm_shop.apply(stored_call).kind is OutcomeKind.SUCCEEDED
    assert list_object_names(helm_shop) == {"web", "banner", "uploads"}


def test_undo_deletes_what_the_rollback_recreated_except_claims(helm_shop: Shop) -> None:
    upgrade_with(helm_shop, CLAIM % ("uploads", ""))
    (Path(helm_shop.chart) / "templates/z.yaml").unlink()
    run_helm(helm_shop, "upgrade", "shop", helm_shop.chart, "--set=tag=2.33.0")
    helm_shop.kubectl("patch", "pvc/uploads", "--type=merge", '--patch={"metadata": {"finalizers": null}}')
    # Revision 3 is the only one that includes the PVC.
    call = helm_shop.plan_call("rollback", deployment="3")
    undo = helm_shop.provider.inverse_of(call, helm_shop.provider.observe(helm_shop.access, call))
    assert undo

    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED
    assert list_object_names(helm_shop) == {"web", "banner", "uploads"}
    assert helm_shop.apply(undo).kind is OutcomeKind.SUCCEEDED
    assert list_object_names(helm_shop) == {"web", "uploads"}


def test_stateful_set_is_a_loss_only_if_its_claims_are_deleted_with_it(helm_shop: Shop) -> None:
    for policy, expected_loss_count in (("Retain", 0), ("Delete", 1)):
        upgrade_with(helm_shop, STATEFUL_SET % policy)
        assert (
            len(helm_shop.provider.resolve_parameters(helm_shop.access, helm_shop.build_call("rollback", "1")).losses)
            == expected_loss_count
        )


def test_playbook_cannot_supply_the_deletion_list(helm_shop: Shop) -> None:
    call = ActionCall(
        "rollback", {"deployment": "1", "deletes": [f"PersistentVolumeClaim {helm_shop.namespace}/uploads"]}
    )
    assert helm_shop.provider.resolve_parameters(helm_shop.access, call).refusals
