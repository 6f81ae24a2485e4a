"""Argo CD and Flux revert drift from Git, so a rollback warns about them and suspends syncing."""

from __future__ import annotations

from typing import Any

import pytest

from rollback_portal.sdk.contract import ObservedState, OutcomeKind
from tests.providers.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop

RECONCILE = "kustomize.toolkit.fluxcd.io/reconcile"


def test_rollback_disables_argo_cd_sync_and_roll_forward_restores_it(shop: Shop, argo: str) -> None:
    # The workload belongs to an Argo CD application with auto-sync enabled.
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    policy = {"automated": {"selfHeal": True, "prune": True}, "syncOptions": ["CreateNamespace=true"]}
    application = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "spec": {"syncPolicy": policy}}
    shop.cluster.request("POST", argo, {**application, "metadata": {"name": shop.namespace}})
    account = f"--serviceaccount={shop.namespace}:rollback-portal"
    shop.cluster.kubectl(
        "create", "rolebinding", shop.namespace, "--namespace=argocd", "--role=rollback-portal", account
    )
    tracking_id = f"{shop.namespace}:apps/Deployment:{shop.namespace}/web"
    shop.kubectl("annotate", "deployment/web", f"argocd.argoproj.io/tracking-id={tracking_id}")

    def get_sync_policy() -> Any:
        return shop.cluster.request("GET", f"{argo}/{shop.namespace}")["spec"]["syncPolicy"]

    # The plan warns, and the rollback disables auto-sync.
    rollback = shop.build_call("rollback", "1")
    notes = [text for level, text in shop.provider.settle(shop.access, rollback).notes if level == "warning"]
    name = f"Argo CD (application {shop.namespace})"
    assert notes == [
        f"{name} would revert this step, so syncing will be suspended for deployment/web until you roll forward."
    ]
    before = shop.provider.observe(shop.access, rollback)
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert get_sync_policy() == {"syncOptions": ["CreateNamespace=true"]}
    assert shop.get_image() == GOOD_IMAGE
    assert shop.provider.pinned(shop.access), "releases are blocked after a rollback"
    # Rolling forward restores the original sync policy.
    roll_forward = shop.provider.inverse_of(rollback, before)
    assert roll_forward
    assert shop.apply(roll_forward).kind is OutcomeKind.SUCCEEDED
    assert get_sync_policy() == policy
    assert shop.provider.pinned(shop.access) is None


def test_rollback_suspends_flux_reconciliation(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    shop.kubectl("label", "deployment/web", "kustomize.toolkit.fluxcd.io/name=shop")
    shop.kubectl("rollout", "undo", "deployment/web")
    rollback = shop.plan_call("rollback", deployment="1")
    observation = shop.provider.observe(shop.access, rollback)
    assert observation.seen is ObservedState.OTHER, "revision 1 is live, but Flux would revert it"
    assert observation.summary.endswith("Flux (Kustomization shop) may revert this change.")
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert shop.provider.observe(shop.access, rollback).seen is ObservedState.DESIRED
    assert RECONCILE in shop.kubectl("get", "deployment/web", "--output=json")
    roll_forward = shop.plan_call("promote", deployment="2")
    assert shop.apply(roll_forward).kind is OutcomeKind.SUCCEEDED
    assert RECONCILE not in shop.kubectl("get", "deployment/web", "--output=json")


@pytest.mark.parametrize(
    "mark",
    [
        ("annotate", "argocd.argoproj.io/tracking-id=elsewhere:apps/Deployment:shop/web"),
        ("label", "app.kubernetes.io/instance=elsewhere"),  # before Argo CD 3
    ],
)
def test_unreadable_argo_application_warns(shop: Shop, mark: tuple[str, str]) -> None:
    """`mark` is a kubectl verb and the key=value that ties the workload to an Argo CD application."""
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    shop.kubectl(mark[0], "deployment/web", "--field-manager=argocd-controller", mark[1])
    notes = shop.provider.settle(shop.access, shop.build_call("rollback", "1")).notes
    # Notes are (level, text) pairs.
    assert "may revert this step within seconds. Could not read the application's sync policy" in notes[-1][1]
