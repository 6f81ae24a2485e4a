"""A Helm rollback handles Flux and Argo CD exactly as its plan describes."""

from __future__ import annotations

from typing import Any

import pytest

from apps.timeline.exceptions import InvalidInputError
from rollback_portal.sdk.contract import ObservedState, OutcomeKind
from tests.providers.cluster.conftest import README, Shop
from tests.providers.cluster.control_plane import Cluster
from tests.providers.cluster.test_helm import get_helm_history, helm_shop
from tests.providers.cluster.test_helm_deletions import propose
from tests.rollbacks.conftest import Scenario, scenario

__all__ = ["helm_shop", "scenario"]

FLUX_API = "helm.toolkit.fluxcd.io/v2"


@pytest.fixture(scope="session")
def flux(cluster: Cluster) -> None:
    """Install Flux's HelmRelease CRD."""
    cluster.install_crd("helmreleases", "HelmRelease", FLUX_API)


def label_for_flux(shop: Shop, namespace: str) -> None:
    """Label the workload as managed by the Flux HelmRelease "shop" in `namespace`."""
    labels = ("helm.toolkit.fluxcd.io/name=shop", f"helm.toolkit.fluxcd.io/namespace={namespace}")
    shop.kubectl("label", "deployment/web", *labels)


def create_helm_release(shop: Shop, namespace: str, **spec: Any) -> str:
    """Put the release under Flux, and return the API path of its HelmRelease."""
    path = f"/apis/{FLUX_API}/namespaces/{namespace}/helmreleases"
    body = {"apiVersion": FLUX_API, "kind": "HelmRelease", "metadata": {"name": "shop"}}
    shop.cluster.request("POST", path, {**body, "spec": {"interval": "5m", **spec}})
    label_for_flux(shop, namespace)
    return f"{path}/shop"


def warnings_about(shop: Shop, name: str, action: str, revision: str) -> list[str]:
    """Return the plan-time warnings for the action that mention `name`."""
    findings = shop.provider.settle(shop.access, shop.build_call(action, revision)).notes
    return [text for level, text in findings if level == "warning" and name in text]


def test_rollback_suspends_the_helm_release_and_roll_forward_resumes_it(helm_shop: Shop, flux: None) -> None:
    shop = helm_shop
    path = create_helm_release(shop, shop.namespace)
    assert warnings_about(shop, "Flux", "rollback", "1")
    rollback = shop.plan_call("rollback", deployment="1")

    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert shop.cluster.request("GET", path)["spec"] == {"interval": "5m", "suspend": True}
    assert shop.provider.observe(shop.access, rollback).seen is ObservedState.DESIRED
    assert shop.provider.pinned(shop.access)

    assert warnings_about(shop, "Flux", "promote", "2")
    assert shop.apply(shop.plan_call("promote", deployment="2")).kind is OutcomeKind.SUCCEEDED
    assert shop.cluster.request("GET", path)["spec"] == {"interval": "5m"}
    assert shop.provider.pinned(shop.access) is None


def test_rollback_is_not_done_while_flux_is_active(helm_shop: Shop, flux: None) -> None:
    path = create_helm_release(helm_shop, helm_shop.namespace)
    # Revision 2 is already live, so the only remaining work is to suspend Flux.
    call = helm_shop.plan_call("rollback", deployment="2")

    assert helm_shop.provider.observe(helm_shop.access, call).seen is ObservedState.OTHER
    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED
    assert helm_shop.cluster.request("GET", path)["spec"]["suspend"] is True
    # No new Helm revision was written.
    assert len(get_helm_history(helm_shop)) == 2


def test_helm_release_suspended_outside_the_portal_stays_suspended(helm_shop: Shop, flux: None) -> None:
    path = create_helm_release(helm_shop, helm_shop.namespace, suspend=True)
    for action, revision in (("rollback", "1"), ("promote", "2")):
        assert not warnings_about(helm_shop, "Flux", action, revision)
        assert helm_shop.apply(helm_shop.plan_call(action, deployment=revision)).kind is OutcomeKind.SUCCEEDED
        assert helm_shop.cluster.request("GET", path)["spec"]["suspend"] is True


def test_plan_is_rejected_without_get_and_patch_on_helm_release(
    scenario: Scenario, helm_shop: Shop, flux: None
) -> None:
    shop, namespace = helm_shop, f"flux-{helm_shop.namespace}"
    shop.cluster.kubectl("create", "namespace", namespace)
    path = create_helm_release(shop, namespace)
    call = shop.build_call("rollback", "1")

    def grant(verb: str) -> None:
        resource = "--resource=helmreleases.helm.toolkit.fluxcd.io"
        assert resource in README.read_text()
        account = f"--serviceaccount={shop.namespace}:rollback-portal"
        shop.cluster.kubectl("create", "role", verb, f"--namespace={namespace}", f"--verb={verb}", resource)
        shop.cluster.kubectl("create", "rolebinding", verb, f"--namespace={namespace}", f"--role={verb}", account)

    with pytest.raises(InvalidInputError):
        propose(scenario, shop)
    # The rollback is rejected until both verbs have been granted.
    for verb in ("get", "patch"):
        assert shop.provider.settle(shop.access, call).refusals
        assert "error" in [finding.level for finding in shop.provider.check(shop.access)]
        assert shop.apply(call).kind is OutcomeKind.REJECTED, "a previously approved plan is rejected too"
        assert len(get_helm_history(shop)) == 2
        grant(verb)
    assert not shop.provider.settle(shop.access, call).refusals
    assert shop.apply(call).kind is OutcomeKind.SUCCEEDED
    assert shop.cluster.request("GET", path)["spec"]["suspend"] is True


def test_missing_helm_release_is_a_warning(helm_shop: Shop, flux: None) -> None:
    label_for_flux(helm_shop, helm_shop.namespace)
    assert warnings_about(helm_shop, "Flux", "rollback", "1")
    assert helm_shop.apply(helm_shop.plan_call("rollback", deployment="1")).kind is OutcomeKind.SUCCEEDED
    assert helm_shop.provider.pinned(helm_shop.access) is None


def test_rollback_disables_argo_cd_sync_and_roll_forward_restores_it(helm_shop: Shop, argo: str) -> None:
    shop, policy = helm_shop, {"automated": {"selfHeal": True}}
    application = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "spec": {"syncPolicy": policy}}
    shop.cluster.request("POST", argo, {**application, "metadata": {"name": shop.namespace}})
    account = f"--serviceaccount={shop.namespace}:rollback-portal"
    shop.cluster.kubectl(
        "create", "rolebinding", shop.namespace, "--namespace=argocd", "--role=rollback-portal", account
    )
    shop.kubectl("annotate", "deployment/web", f"argocd.argoproj.io/tracking-id={shop.namespace}:apps/Deployment:web")

    for action, revision, expected_policy in (("rollback", "1", {}), ("promote", "2", policy)):
        assert warnings_about(shop, "Argo CD", action, revision)
        assert shop.apply(shop.plan_call(action, deployment=revision)).kind is OutcomeKind.SUCCEEDED
        assert shop.cluster.request("GET", f"{argo}/{shop.namespace}")["spec"]["syncPolicy"] == expected_policy
