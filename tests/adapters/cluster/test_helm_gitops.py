"""A Helm rollback handles Flux and Argo CD exactly as its plan describes."""

from __future__ import annotations

from typing import Any

import pytest

from apps.core.exceptions import InvalidInputError
from rollback_portal.sdk.contract import ObservedState, OutcomeKind, VerificationStatus
from tests.adapters.cluster.conftest import GOOD_IMAGE, Shop
from tests.adapters.cluster.gitops_controllers import (
    FIXED_IMAGE,
    FakeApplication,
    FakeKustomization,
    Manifest,
    apply,
    build_object,
    get_running_image,
    grant,
    publish_artifact,
    read,
    report_ready,
)
from tests.adapters.support.gitops import RESUME, ROLLBACK, apply_once, get_status, get_warnings, run, settle
from tests.adapters.support.helm import get_helm_history, helm_shop, run_helm
from tests.adapters.support.helm_deletions import propose
from tests.rollbacks.conftest import Scenario, scenario

__all__ = ["helm_shop", "scenario"]

pytestmark = pytest.mark.usefixtures("flux")

CHART_SOURCE = {"chart": "shop", "sourceRef": {"kind": "HelmRepository", "name": "shop"}}


def label_for_flux(shop: Shop, namespace: str) -> None:
    """Label the workload as managed by the Flux HelmRelease "shop" in `namespace`."""
    labels = ("helm.toolkit.fluxcd.io/name=shop", f"helm.toolkit.fluxcd.io/namespace={namespace}")
    shop.kubectl("label", "deployment/web", *labels)


def build_helm_release(namespace: str, tag: str = "2.31.0", **spec: Any) -> Manifest:
    spec = {"interval": "5m", "chart": {"spec": CHART_SOURCE}, "values": {"tag": tag}, **spec}
    return build_object("helm.toolkit.fluxcd.io/v2", "HelmRelease", namespace, "shop", **spec)


def create_helm_release(shop: Shop, namespace: str, **spec: Any) -> Manifest:
    """Put the release under Flux, and return its HelmRelease."""
    helm_release = build_helm_release(namespace, **spec)
    chart = build_object("source.toolkit.fluxcd.io/v1", "HelmChart", namespace, "shop", interval="5m", **CHART_SOURCE)
    apply(shop, helm_release, "kustomize-controller")
    apply(shop, chart)
    publish_artifact(shop, chart, "1.0.0")
    report_ready(shop, helm_release, helmChart=f"{namespace}/shop")
    label_for_flux(shop, namespace)
    return helm_release


def reconcile(shop: Shop, helm_release: Manifest) -> None:
    """Upgrade to the HelmRelease's values unless it is suspended, as helm-controller does."""
    spec = read(shop, helm_release)["spec"]
    if not spec.get("suspend"):
        run_helm(shop, "upgrade", "shop", shop.chart, f"--set=tag={spec['values']['tag']}")
        report_ready(shop, helm_release)


def test_rollback_suspends_the_helm_release_and_roll_forward_resumes_it(helm_shop: Shop) -> None:
    shop = helm_shop
    helm_release = create_helm_release(shop, shop.namespace)
    assert "whole HelmRelease" in get_warnings(shop, ROLLBACK)
    run(shop, "rollback", deployment="1")
    reconcile(shop, helm_release)
    assert get_running_image(shop) == GOOD_IMAGE
    assert shop.provider.pinned(shop.access)

    assert "Flux" in get_warnings(shop, shop.build_call("promote", "2"))
    run(shop, "promote", deployment="2")
    assert "suspend" not in read(shop, helm_release)["spec"]
    assert shop.provider.pinned(shop.access) is None
    reconcile(shop, helm_release)


@pytest.mark.parametrize(
    ("remediation", "rolls_back"),
    [({}, False), ({"retries": 3}, True), ({"retries": 3, "strategy": "uninstall"}, False)],
)
def test_resuming_warns_that_flux_cannot_roll_back_its_next_upgrade(
    helm_shop: Shop, remediation: dict[str, Any], rolls_back: bool
) -> None:
    shop = helm_shop
    create_helm_release(shop, shop.namespace, upgrade={"remediation": remediation})
    run(shop, "rollback", deployment="1")
    apply(
        shop, build_helm_release(shop.namespace, "2.31.1", upgrade={"remediation": remediation}), "kustomize-controller"
    )

    assert ("MissingRollbackTarget" in get_warnings(shop, RESUME)) is rolls_back


@pytest.mark.parametrize("spec", [{}, {"suspend": False}], ids=["suspend-omitted", "suspend-in-git"])
def test_fix_from_a_kustomization_is_deployed_after_handing_back(helm_shop: Shop, spec: dict[str, Any]) -> None:
    shop = helm_shop
    grant(shop, "role-for-flux.yaml", shop.namespace)
    helm_release, kustomization = create_helm_release(shop, shop.namespace, **spec), FakeKustomization(shop)
    kustomization.commit(helm_release)
    kustomization.reconcile()
    assert ("Kustomization" in get_warnings(shop, ROLLBACK)) is bool(spec)
    run(shop, "rollback", deployment="1")
    assert settle(shop, RESUME).refusals, "Git still has the bad release"

    kustomization.commit(build_helm_release(shop.namespace, "2.31.1", **spec))
    kustomization.reconcile()
    reconcile(shop, helm_release)
    assert get_running_image(shop) == GOOD_IMAGE
    assert not settle(shop, RESUME).risks
    call = shop.plan_call("resume_gitops")
    if spec:
        assert apply_once(shop, call) is OutcomeKind.RETRY_LATER
        kustomization.reconcile()
    assert apply_once(shop, call) is OutcomeKind.SUCCEEDED
    assert get_status(shop, call) is VerificationStatus.NOT_YET
    reconcile(shop, helm_release)
    shop.wait_for_verification(call)
    assert (get_running_image(shop), shop.provider.pinned(shop.access)) == (FIXED_IMAGE, None)


def test_rollback_is_not_done_while_flux_is_active(helm_shop: Shop) -> None:
    helm_release = create_helm_release(helm_shop, helm_shop.namespace)
    # Revision 2 is already live, so the only remaining work is to suspend Flux.
    call = helm_shop.plan_call("rollback", deployment="2")

    assert helm_shop.provider.observe(helm_shop.access, call).state is ObservedState.OTHER
    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED
    reconcile(helm_shop, helm_release)
    # No new Helm revision was written.
    assert len(get_helm_history(helm_shop)) == 2


def test_helm_release_suspended_outside_the_portal_stays_suspended(helm_shop: Shop) -> None:
    helm_release = create_helm_release(helm_shop, helm_shop.namespace, suspend=True)
    for action, revision in (("rollback", "1"), ("promote", "2")):
        assert "Flux" not in get_warnings(helm_shop, helm_shop.build_call(action, revision))
        run(helm_shop, action, deployment=revision)
        assert read(helm_shop, helm_release)["spec"]["suspend"] is True


def test_plan_is_rejected_without_get_and_patch_on_helm_release(scenario: Scenario, helm_shop: Shop) -> None:
    shop, namespace = helm_shop, f"flux-{helm_shop.namespace}"
    shop.cluster.kubectl("create", "namespace", namespace)
    helm_release = create_helm_release(shop, namespace)

    def allow(verb: str) -> None:
        resource = "--resource=helmreleases.helm.toolkit.fluxcd.io"
        account = f"--serviceaccount={shop.namespace}:rollback-portal"
        shop.cluster.kubectl("create", "role", verb, f"--namespace={namespace}", f"--verb={verb}", resource)
        shop.cluster.kubectl("create", "rolebinding", verb, f"--namespace={namespace}", f"--role={verb}", account)

    with pytest.raises(InvalidInputError):
        propose(scenario, shop)
    # The rollback is rejected until both verbs have been granted.
    for verb in ("get", "patch"):
        assert settle(shop, ROLLBACK).refusals
        assert "error" in [finding.level for finding in shop.provider.check_connection(shop.access)]
        assert shop.apply(ROLLBACK).kind is OutcomeKind.REJECTED, "a previously approved plan is rejected too"
        assert len(get_helm_history(shop)) == 2
        allow(verb)
    assert not settle(shop, ROLLBACK).refusals
    assert shop.apply(ROLLBACK).kind is OutcomeKind.SUCCEEDED
    reconcile(shop, helm_release)
    assert get_running_image(shop) == GOOD_IMAGE


def test_missing_helm_release_is_a_warning(helm_shop: Shop) -> None:
    label_for_flux(helm_shop, helm_shop.namespace)
    assert "Flux" in get_warnings(helm_shop, ROLLBACK)
    run(helm_shop, "rollback", deployment="1")
    assert helm_shop.provider.pinned(helm_shop.access) is None


def test_rollback_disables_argo_cd_sync_and_roll_forward_restores_it(helm_shop: Shop, argo: None) -> None:
    shop, application = helm_shop, FakeApplication(helm_shop)
    grant(shop, "role-for-argo-cd.yaml", "argocd")
    shop.kubectl("annotate", "deployment/web", f"argocd.argoproj.io/tracking-id={application.name}:apps/Deployment:web")

    for action, revision, is_automated in (("rollback", "1", False), ("promote", "2", True)):
        assert "Argo CD" in get_warnings(shop, shop.build_call(action, revision))
        run(shop, action, deployment=revision)
        assert application.is_automated is is_automated
