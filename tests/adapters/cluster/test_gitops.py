"""A rollback holds Argo CD or Flux. Each test ends with the controller's next sync."""

from __future__ import annotations

import json
from typing import Any

import pytest

from rollback_portal.adapters.kubernetes import client, outcomes
from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.gitops.holds import HOLDS_ANNOTATION, SUSPENDED_ANNOTATION
from rollback_portal.sdk.contract import (
    ObservedState,
    OutcomeKind,
    VerificationStatus,
)
from rollback_portal.sdk.next_actions import Effect, NextAction
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.gitops_controllers import (
    FIXED_IMAGE,
    SYNC_POLICY,
    FakeApplication,
    FakeKustomization,
    apply,
    build_deployment,
    connect,
    get_running_image,
    grant,
    patch,
)
from tests.adapters.support.gitops import (
    RESUME,
    ROLLBACK,
    add_application_set,
    application,
    apply_once,
    get_status,
    get_warnings,
    run,
    settle,
)

__all__ = ["application"]

pytestmark = pytest.mark.usefixtures("argo")

PRESERVED = {"preservedFields": {"annotations": [SUSPENDED_ANNOTATION, HOLDS_ANNOTATION]}}


def get_check_levels(shop: Shop) -> set[str]:
    findings = shop.provider.check_connection(shop.access)
    return {finding.level for finding in findings if finding.code in ("gitops", "rights", "pinned")}


def test_rollback_survives_the_next_sync_and_its_undo_restores_the_policy(
    shop: Shop, application: FakeApplication
) -> None:
    assert get_check_levels(shop) == {"ok"}
    git_deploy = shop.provider.resolve_parameters(shop.access, ROLLBACK).next_actions[0]
    assert (git_deploy.action, git_deploy.effect) == (NextAction.GIT_DEPLOY, Effect.HELD)
    baseline = shop.provider.observe(shop.access, ROLLBACK)
    rollback = run(shop, "rollback", deployment="1")
    application.reconcile()
    assert shop.get_image() == GOOD_IMAGE
    assert application.live["spec"]["syncPolicy"] == {"syncOptions": ["CreateNamespace=true"]}
    assert shop.provider.pinned(shop.access)

    undo = shop.provider.inverse_of(rollback, baseline)
    assert undo
    assert shop.apply(undo).kind is OutcomeKind.SUCCEEDED
    application.reconcile()
    assert application.live["spec"]["syncPolicy"] == SYNC_POLICY
    assert (shop.get_image(), shop.provider.pinned(shop.access)) == (BAD_IMAGE, None)


def test_sync_resumes_when_the_last_workload_releases_its_hold(shop: Shop) -> None:
    grant(shop, "role-for-argo-cd.yaml", "argocd")
    application, worker = FakeApplication(shop), connect(shop, workload="deployment/worker")
    application.deploy_bad_release("worker")
    assert "deployment/worker" in get_warnings(shop, ROLLBACK), "the plan names what else the hold covers"
    (stale,) = lookup.find_controllers(worker.access).targets
    run(shop, "rollback", deployment="1")
    conflict = stale.acquire(worker.access, worker.attempt_context)
    assert conflict
    assert conflict.kind is OutcomeKind.RETRY_LATER, "a concurrent rollback cannot overwrite the hold"
    assert worker.provider.pinned(worker.access) is None
    run(worker, "rollback", deployment="1")
    application.commit(build_deployment(shop, FIXED_IMAGE), build_deployment(shop, FIXED_IMAGE, "worker"))

    assert "deployment/worker" in get_warnings(shop, RESUME)
    shop.wait_for_verification(run(shop, "resume_gitops"))
    application.reconcile()
    assert (shop.get_image(), worker.get_image()) == (GOOD_IMAGE, GOOD_IMAGE)
    assert shop.provider.pinned(shop.access) is None
    assert worker.provider.pinned(worker.access)

    run(worker, "resume_gitops")
    application.reconcile()
    assert (shop.get_image(), worker.get_image()) == (FIXED_IMAGE, FIXED_IMAGE)
    assert not application.live["metadata"].get("annotations")


@pytest.mark.parametrize("rolled_back_later", ["", "web", "worker"])
def test_hold_of_an_earlier_version_is_kept_and_released(shop: Shop, rolled_back_later: str) -> None:
    grant(shop, "role-for-argo-cd.yaml", "argocd")
    application = FakeApplication(shop)
    application.deploy_bad_release("worker")
    annotations = {SUSPENDED_ANNOTATION: json.dumps(SYNC_POLICY["automated"])}
    patch(
        shop,
        application.manifest,
        {"metadata": {"annotations": annotations}, "spec": {"syncPolicy": {"automated": None}}},
    )
    apply(shop, build_deployment(shop, GOOD_IMAGE), "rollback-portal")
    application.fetch()
    assert shop.provider.pinned(shop.access)
    assert settle(shop, RESUME).refusals, "Git still has the bad release"
    if rolled_back_later:
        run(connect(shop, workload=rolled_back_later), "rollback", deployment="1")
    application.commit(build_deployment(shop, FIXED_IMAGE), build_deployment(shop, FIXED_IMAGE, "worker"))
    if rolled_back_later == "worker":
        run(connect(shop, workload="worker"), "resume_gitops")
        assert not application.is_automated

    run(shop, "resume_gitops")
    application.reconcile()
    assert application.live["spec"]["syncPolicy"] == SYNC_POLICY
    assert shop.get_image() == FIXED_IMAGE


def test_only_the_approved_new_revision_is_deployed(shop: Shop, application: FakeApplication) -> None:
    assert settle(shop, RESUME).refusals, "there is no hold"
    run(shop, "rollback", deployment="1")
    assert settle(shop, RESUME).refusals, "Git still has the bad release"
    application.commit(build_deployment(shop, FIXED_IMAGE))
    assert application.revision[:12] in settle(shop, RESUME).notes[0][1]
    outdated = shop.plan_call("resume_gitops")
    application.commit(build_deployment(shop, FIXED_IMAGE))
    assert apply_once(shop, outdated) is OutcomeKind.REJECTED
    assert not application.is_automated

    call = run(shop, "resume_gitops")
    assert get_status(shop, call) is VerificationStatus.NOT_YET
    application.start_sync()
    application.finish_sync("Failed")
    assert get_status(shop, call) is VerificationStatus.VIOLATED
    application.reconcile()
    assert FIXED_IMAGE in shop.wait_for_verification(call).message


@pytest.mark.parametrize("has_started", [True, False])
def test_rollback_waits_until_a_sync_is_terminated(shop: Shop, application: FakeApplication, has_started: bool) -> None:
    if has_started:
        application.start_sync()
    else:
        patch(shop, application.manifest, {"operation": {"sync": {"revision": application.revision}}})
    assert "terminates" in get_warnings(shop, ROLLBACK)
    assert apply_once(shop, ROLLBACK) is OutcomeKind.RETRY_LATER
    if has_started:
        assert apply_once(shop, ROLLBACK) is OutcomeKind.RETRY_LATER
    assert shop.get_image() == BAD_IMAGE
    application.reconcile()

    assert apply_once(shop, ROLLBACK) is OutcomeKind.SUCCEEDED
    application.reconcile()
    assert shop.get_image() == GOOD_IMAGE


@pytest.mark.parametrize("parent_kind", ["Application", "Kustomization"])
def test_parent_is_held_too_and_resumes_first(
    shop: Shop, application: FakeApplication, flux: None, parent_kind: str
) -> None:
    grant(shop, "role-for-flux.yaml", shop.namespace)
    parent = FakeApplication(shop, "-root") if parent_kind == "Application" else FakeKustomization(shop)
    own_manifests = [parent.manifest] if parent_kind == "Application" else []  # a root that manages itself

    def commit_to_parent(target_revision: str) -> None:
        application.manifest["spec"]["source"]["targetRevision"] = target_revision
        parent.commit(application.manifest, *own_manifests)

    commit_to_parent("bad")
    if isinstance(parent, FakeApplication):
        parent.start_sync()
    parent.reconcile()
    assert parent_kind.lower() in get_warnings(shop, ROLLBACK).lower()
    run(shop, "rollback", deployment="1")
    parent.reconcile()
    application.reconcile()
    assert (shop.get_image(), application.is_automated) == (GOOD_IMAGE, False)
    assert settle(shop, RESUME).refusals

    commit_to_parent("fixed")  # the fix is in the parent's repository
    call = shop.plan_call("resume_gitops")
    assert [apply_once(shop, call), apply_once(shop, call)] == [OutcomeKind.RETRY_LATER] * 2
    assert not application.is_automated, "the child would deploy the bad release again"
    parent.reconcile()
    application.commit(build_deployment(shop, FIXED_IMAGE))
    assert apply_once(shop, call) is OutcomeKind.SUCCEEDED
    application.reconcile()
    shop.wait_for_verification(call)
    assert shop.get_image() == FIXED_IMAGE
    for controller in (parent, application):
        assert "rollback-portal/" not in json.dumps(controller.live["metadata"].get("annotations"))


def test_parent_that_cannot_be_held_is_refused_or_needs_acceptance(shop: Shop, application: FakeApplication) -> None:
    parent = FakeApplication(shop, "-root")
    parent.commit(application.manifest)
    parent.start_sync()
    parent.reconcile()

    def allow(**names_by_verb: list[str]) -> None:
        rules = [
            {"apiGroups": ["argoproj.io"], "resources": ["applications"], "verbs": [verb], "resourceNames": names}
            for verb, names in names_by_verb.items()
        ]
        role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role"}
        patch(
            shop, {**role, "metadata": {"namespace": "argocd", "name": f"{shop.namespace}-argo-cd"}}, {"rules": rules}
        )

    allow(get=[application.name], patch=[application.name])
    assert len(settle(shop, ROLLBACK).risks) == 1
    allow(get=[application.name, parent.name], patch=[application.name])
    assert settle(shop, ROLLBACK).refusals
    assert apply_once(shop, ROLLBACK) is OutcomeKind.REJECTED
    assert "error" in get_check_levels(shop)

    rule = {"group": "argoproj.io", "kind": "Application", "jsonPointers": ["/spec/syncPolicy/automated"]}
    tolerance = {"ignoreDifferences": [rule], "syncPolicy": {"syncOptions": ["RespectIgnoreDifferences=true"]}}
    patch(shop, parent.manifest, {"spec": tolerance})
    run(shop, "rollback", deployment="1")
    application.reconcile()
    assert (shop.get_image(), parent.is_automated) == (GOOD_IMAGE, True)


def test_application_set_needs_acceptance_unless_it_keeps_the_hold(shop: Shop, application: FakeApplication) -> None:
    generator = add_application_set(shop, application)
    pointer = {"jsonPointers": ["/spec/syncPolicy"]}
    for rules, settings, needs_acceptance in (
        ([], PRESERVED, True),
        ([{"jsonPointers": ["/spec/syncPolicy/automated/prune"]}], PRESERVED, True),
        ([{**pointer, "name": "another"}], PRESERVED, True),
        ([pointer], {}, True),
        ([pointer, {"jsonPointers": ["/metadata/annotations"]}], {}, False),
        ([{"jqPathExpressions": [".spec.syncPolicy.automated"], "name": application.name}], PRESERVED, False),
    ):
        apply(shop, {**generator, "spec": {**generator["spec"], **settings, "ignoreApplicationDifferences": rules}})
        assert bool(settle(shop, ROLLBACK).risks) is needs_acceptance, (rules, settings)
        assert ("warning" in get_check_levels(shop)) is needs_acceptance
    run(shop, "rollback", deployment="1")
    application.reconcile()
    assert shop.get_image() == GOOD_IMAGE


def test_argo_cd_in_another_namespace_needs_the_setting(shop: Shop) -> None:
    grant(shop, "role-for-argo-cd.yaml", shop.namespace)
    application = FakeApplication(shop, namespace=shop.namespace)
    application.deploy_bad_release()
    assert get_check_levels(shop) == {"ok", "warning"}
    assert "Argo CD namespace" in get_warnings(shop, ROLLBACK)
    for wrong_namespace in ("elsewhere", "../secrets"):
        assert "error" in get_check_levels(connect(shop, argocd_namespace=wrong_namespace))

    shop = connect(shop, argocd_namespace=shop.namespace)
    assert get_check_levels(shop) == {"ok"}
    run(shop, "rollback", deployment="1")
    application.reconcile()
    assert shop.get_image() == GOOD_IMAGE


def test_application_of_the_same_name_that_does_not_manage_the_workload_is_left_alone(
    shop: Shop, application: FakeApplication
) -> None:
    application.commit(build_deployment(shop, GOOD_IMAGE, "another"))
    assert "warning" in get_check_levels(shop)
    assert "another cluster" in get_warnings(shop, ROLLBACK)
    run(shop, "rollback", deployment="1")
    application.reconcile()
    assert (application.is_automated, get_running_image(shop, "another")) == (True, GOOD_IMAGE)


def test_label_tracking_is_recognised(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE, replicas=1)
    shop.kubectl("label", "deployment/web", "--field-manager=argocd-controller", "app.kubernetes.io/instance=elsewhere")
    assert "application elsewhere" in get_warnings(shop, ROLLBACK)


def interleave_status_updates(shop: Shop, monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    """Update the Deployment's status just before each of the portal's next `count` merge patches."""
    merge_patch, remaining = client.merge_patch, list(range(count))

    def patch_after_status_update(*args: Any) -> Any:
        if remaining:
            status = {"conditions": [{"type": f"Update{remaining.pop()}", "status": "True"}]}
            patch(shop, build_deployment(shop, BAD_IMAGE), {"status": status}, "/status")
        return merge_patch(*args)

    monkeypatch.setattr(client, "merge_patch", patch_after_status_update)


def test_status_updates_of_a_rollout_do_not_delay_a_hold(
    shop: Shop, flux: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    kustomization = FakeKustomization(shop)
    kustomization.deploy_bad_release()
    interleave_status_updates(shop, monkeypatch, count=1)
    assert apply_once(shop, ROLLBACK) is OutcomeKind.SUCCEEDED
    kustomization.reconcile()
    assert shop.get_image() == GOOD_IMAGE


def test_hold_that_keeps_conflicting_is_left_to_the_next_attempt(
    shop: Shop, flux: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    FakeKustomization(shop).deploy_bad_release()
    interleave_status_updates(shop, monkeypatch, count=outcomes.MAX_CONFLICT_RETRIES + 1)
    assert apply_once(shop, ROLLBACK) is OutcomeKind.RETRY_LATER
    assert shop.get_image() == BAD_IMAGE
    run(shop, "rollback", deployment="1")


def test_kustomization_skips_the_workload_until_control_is_handed_back(shop: Shop, flux: None) -> None:
    kustomization = FakeKustomization(shop)
    kustomization.deploy_bad_release()
    shop.kubectl("rollout", "undo", "deployment/web")
    assert shop.provider.observe(shop.access, ROLLBACK).state is ObservedState.OTHER, "Flux would revert it"
    run(shop, "rollback", deployment="1")
    kustomization.reconcile()
    assert shop.get_image() == GOOD_IMAGE
    assert settle(shop, RESUME).refusals, "handing back needs the Flux Role"

    grant(shop, "role-for-flux.yaml", shop.namespace)
    kustomization.commit(build_deployment(shop, FIXED_IMAGE))
    kustomization.reconcile()
    assert settle(shop, RESUME).risks, "the rolled-back revision could not be read"
    call = run(shop, "resume_gitops")
    assert get_status(shop, call) is VerificationStatus.NOT_YET, "the earlier reconciliation skipped the workload"
    kustomization.reconcile()
    shop.wait_for_verification(call)
    assert (shop.get_image(), shop.provider.pinned(shop.access)) == (FIXED_IMAGE, None)
