"""Argo CD and Flux put back what differs from Git: a rollback says so before, and holds them back."""

from __future__ import annotations

from typing import Any

import pytest

from rollback_portal.sdk.contract import OutcomeKind, Seen
from tests.providers.cluster.conftest import BAD, GOOD, Shop

RECONCILE = "kustomize.toolkit.fluxcd.io/reconcile"


def test_a_rollback_switches_the_sync_of_argo_cd_off_and_going_forward_on(shop: Shop, argo: str) -> None:
    shop.deploy(GOOD, BAD)
    policy = {"automated": {"selfHeal": True, "prune": True}, "syncOptions": ["CreateNamespace=true"]}
    application = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "spec": {"syncPolicy": policy}}
    shop.cluster.ask("POST", argo, {**application, "metadata": {"name": shop.namespace}})
    account = f"--serviceaccount={shop.namespace}:rollback-portal"
    shop.cluster.kubectl(
        "create", "rolebinding", shop.namespace, "--namespace=argocd", "--role=rollback-portal", account
    )
    tracked = f"{shop.namespace}:apps/Deployment:{shop.namespace}/web"
    shop.kubectl("annotate", "deployment/web", f"argocd.argoproj.io/tracking-id={tracked}")

    def sync() -> Any:
        return shop.cluster.ask("GET", f"{argo}/{shop.namespace}")["spec"]["syncPolicy"]

    back = shop.call("rollback", "1")
    told = [text for level, text in shop.provider.settle(shop.access, back).told if level == "warning"]
    name = f"Argo CD (application {shop.namespace})"
    assert told == [
        f"{name} would undo this step, so the step switches that off for deployment/web. Rolling forward ends it."
    ]
    before = shop.provider.observe(shop.access, back)
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    assert sync() == {"syncOptions": ["CreateNamespace=true"]}
    assert shop.image() == GOOD
    assert shop.provider.pinned(shop.access), "new releases wait, as after a rollback at any other host"
    forward = shop.provider.inverse_of(back, before)
    assert forward
    assert shop.apply(forward).kind is OutcomeKind.SUCCEEDED
    assert sync() == policy
    assert shop.provider.pinned(shop.access) is None


def test_a_rollback_takes_the_workload_out_of_the_care_of_flux(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    shop.kubectl("label", "deployment/web", "kustomize.toolkit.fluxcd.io/name=shop")
    shop.kubectl("rollout", "undo", "deployment/web")
    back = shop.planned("rollback", deployment="1")
    seen = shop.provider.observe(shop.access, back)
    assert seen.seen is Seen.OTHER, "it is there, and will not stay"
    assert seen.summary.endswith("Flux (Kustomization shop) may undo that.")
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    assert shop.provider.observe(shop.access, back).seen is Seen.DESIRED
    assert RECONCILE in shop.kubectl("get", "deployment/web", "--output=json")
    forward = shop.planned("promote", deployment="2")
    assert shop.apply(forward).kind is OutcomeKind.SUCCEEDED
    assert RECONCILE not in shop.kubectl("get", "deployment/web", "--output=json")


@pytest.mark.parametrize(
    "mark",
    [
        ("annotate", "argocd.argoproj.io/tracking-id=elsewhere:apps/Deployment:shop/web"),
        ("label", "app.kubernetes.io/instance=elsewhere"),  # before Argo CD 3
    ],
)
def test_an_application_that_cannot_be_read_is_told_as_unknown(shop: Shop, mark: tuple[str, str]) -> None:
    shop.deploy(GOOD, BAD)
    shop.kubectl(mark[0], "deployment/web", "--field-manager=argocd-controller", mark[1])
    told = shop.provider.settle(shop.access, shop.call("rollback", "1")).told
    assert "may undo this step within seconds. Its settings cannot be read from here" in told[-1][1]
