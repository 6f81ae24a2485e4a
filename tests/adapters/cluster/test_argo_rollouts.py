"""Argo Rollouts: a progressive release is aborted and the earlier template restored.

The custom resource is in the real API server; the tests fake its controller.
"""

from __future__ import annotations

from rollback_portal.sdk.contract import ActionCall, ObservedState, OutcomeKind, VerificationStatus
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.support.argo_rollouts import FakeRolloutController


def test_rollback_aborts_canary_and_restores_stable_template(shop: Shop, rollouts: None) -> None:
    # Revision 2 is a canary that receives 20% of traffic.
    controller = FakeRolloutController(shop)
    controller.release(BAD_IMAGE, share=20)
    live = shop.provider.live(shop.access)
    assert (live.reference, live.moving_to, live.shares) == ("1", "2", {"1": 80, "2": 20})
    assert {finding.level for finding in shop.provider.check_connection(shop.access) if finding.code == "live"} == {
        "ok"
    }
    deployments = shop.provider.deployments(shop.access).deployments
    assert [(deployment.reference, deployment.version) for deployment in deployments] == [
        ("2", "2.31.0"),
        ("1", "2.30.4"),
    ]
    # settle() resolves the call at plan time; its notes are (level, text) pairs.
    rollback = shop.plan_call("rollback", deployment="1")
    notes = [text for _, text in shop.provider.resolve_parameters(shop.access, rollback).notes]
    assert notes[2:] == ["This step aborts the in-progress rollout of revision 2."]
    before = shop.provider.observe(shop.access, rollback)
    assert before.state is ObservedState.OTHER

    # The rollback stays in progress until the controller reconciles the abort.
    assert shop.provider.apply(shop.access, rollback, shop.attempt_context).kind is OutcomeKind.RETRY_LATER
    rollout = controller.get_rollout()
    assert rollout["status"]["abort"] is True
    assert rollout["spec"]["template"]["spec"]["containers"][0]["image"] == GOOD_IMAGE
    assert shop.provider.verify(shop.access, rollback, shop.attempt_context).status is VerificationStatus.NOT_YET, (
        "the controller has not reconciled yet"
    )
    assert shop.provider.observe(shop.access, rollback).in_progress
    controller.reconcile()
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert (
        shop.wait_for_verification(rollback).message
        == f"All 2 pods of rollout/web are ready on revision 1 ({GOOD_IMAGE})."
    )
    assert shop.provider.observe(shop.access, rollback).state is ObservedState.DESIRED
    assert shop.provider.live(shop.access).reference == "1"
    # Argo Rollouts removes the canary pods itself.
    old_pods = shop.provider.observe(shop.access, shop.build_call("drain_release", "2"))
    assert (old_pods.state, old_pods.summary) == (
        ObservedState.DESIRED,
        "2 pods remain from revision 2. They receive no traffic, and Argo Rollouts will terminate them.",
    )
    roll_forward = shop.provider.inverse_of(rollback, before)
    assert roll_forward
    assert roll_forward.parameters["deployment"] == "2"


def test_rollback_with_workload_ref_skips_canary_steps(shop: Shop, rollouts: None) -> None:
    shop.deploy(GOOD_IMAGE, replicas=0)
    controller = FakeRolloutController(shop, workloadRef={"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"})
    shop.kubectl("set", "image", "deployment/web", f"web={BAD_IMAGE}")
    controller.reconcile()
    assert shop.provider.live(shop.access).reference == "2"
    rollback = shop.plan_call("rollback", deployment="1")
    assert shop.provider.apply(shop.access, rollback, shop.attempt_context).kind is OutcomeKind.RETRY_LATER
    deployment = shop.cluster.request("GET", shop.build_path(name="web"))
    assert deployment["spec"]["template"]["spec"]["containers"][0]["image"] == GOOD_IMAGE
    # The controller treats the restored template as a new canary, so the provider requests a full promotion.
    controller.reconcile(share=20)
    observation = shop.provider.observe(shop.access, rollback)
    assert (observation.state, observation.in_progress) == (ObservedState.OTHER, True)
    assert observation.summary.endswith("The rollout is still progressing through its steps.")
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert controller.get_rollout()["status"]["promoteFull"] is True
    verification = shop.provider.verify(shop.access, rollback, shop.attempt_context)
    assert verification.status is VerificationStatus.NOT_YET
    assert "CanaryPauseStep" in verification.message
    controller.reconcile()
    shop.wait_for_verification(rollback)


def test_pause_and_restart_use_rollout_spec_fields(shop: Shop, rollouts: None) -> None:
    controller = FakeRolloutController(shop)
    assert {finding.level for finding in shop.provider.check_connection(shop.access)} <= {"ok", "warning"}
    assert "rollout/web" in [
        resource.settings["workload"] for resource in shop.provider.discover_resources(shop.access)
    ]
    for action, field, value in (("pause_rollout", "paused", True), ("resume_rollout", "paused", False)):
        assert shop.apply(ActionCall(action, {})).kind is OutcomeKind.SUCCEEDED
        assert controller.get_rollout()["spec"][field] is value
        shop.wait_for_verification(ActionCall(action, {}))
    restart = ActionCall("restart", {})
    assert shop.apply(restart).kind is OutcomeKind.SUCCEEDED
    rollout = controller.get_rollout()
    assert rollout["spec"]["restartAt"].endswith("Z")
    assert "annotations" not in rollout["spec"]["template"]["metadata"], "a restart must not change the pod template"
    assert shop.provider.verify(shop.access, restart, shop.attempt_context).status is VerificationStatus.NOT_YET
    controller.reconcile()
    shop.wait_for_verification(restart)
