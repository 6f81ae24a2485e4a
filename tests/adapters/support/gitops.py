"""Helpers shared by `cluster/test_gitops.py` and related tests."""

from __future__ import annotations

from typing import Any

import pytest

from rollback_portal.sdk.contract import (
    ActionCall,
    ObservedState,
    OutcomeKind,
    ResolvedParameters,
    VerificationStatus,
)
from tests.adapters.cluster.conftest import Shop
from tests.adapters.cluster.gitops_controllers import FakeApplication, apply, build_object, grant, patch, read

RESUME = ActionCall("resume_gitops", {})
ROLLBACK = ActionCall("rollback", {"deployment": "1"})


@pytest.fixture
def application(shop: Shop) -> FakeApplication:
    """An Application that has deployed a bad release of `web`."""
    grant(shop, "role-for-argo-cd.yaml", "argocd")
    application = FakeApplication(shop)
    application.deploy_bad_release()
    return application


def settle(shop: Shop, call: ActionCall) -> ResolvedParameters:
    return shop.provider.resolve_parameters(shop.access, call)


def get_warnings(shop: Shop, call: ActionCall) -> str:
    return " ".join(text for level, text in settle(shop, call).notes if level == "warning")


def apply_once(shop: Shop, call: ActionCall) -> OutcomeKind:
    return shop.provider.apply(shop.access, call, shop.attempt_context).kind


def run(shop: Shop, action: str, **parameters: Any) -> ActionCall:
    call = shop.plan_call(action, **parameters)
    outcome = shop.apply(call)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome
    assert shop.provider.observe(shop.access, call).state is ObservedState.DESIRED
    return call


def get_status(shop: Shop, call: ActionCall) -> VerificationStatus:
    return shop.provider.verify(shop.access, call, shop.attempt_context).status


def add_application_set(shop: Shop, application: FakeApplication) -> dict[str, Any]:
    """Make an ApplicationSet the owner of the Application, and return its manifest."""
    template = {"metadata": {}, "spec": application.manifest["spec"]}
    generator = build_object(
        "argoproj.io/v1alpha1", "ApplicationSet", "argocd", shop.namespace, generators=[], template=template
    )
    apply(shop, generator)
    uid = read(shop, generator)["metadata"]["uid"]
    owner = {"apiVersion": generator["apiVersion"], "kind": "ApplicationSet", "name": shop.namespace, "uid": uid}
    patch(shop, application.manifest, {"metadata": {"ownerReferences": [owner]}})
    return generator
