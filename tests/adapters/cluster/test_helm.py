"""A Helm rollback covers all of the chart's objects and leaves a history that real Helm can continue."""

from __future__ import annotations

import json

from rollback_portal.sdk.contract import ActionCall, ObservedState, OutcomeKind
from tests.adapters.cluster.conftest import Shop
from tests.adapters.support.helm import get_helm_history, helm_shop, run_helm

__all__ = ["helm_shop"]


def test_rollback_restores_whole_release_and_helm_history(helm_shop: Shop) -> None:
    shop = helm_shop
    assert shop.provider.live(shop.access).reference == "2"
    rollback = shop.plan_call("rollback", deployment="1")
    resolved = shop.provider.resolve_parameters(shop.access, ActionCall("rollback", {"deployment": "1"}))
    assert resolved.progress_deadline_seconds == 600
    before = shop.provider.observe(shop.access, rollback)
    assert before.state is ObservedState.OTHER
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(rollback)
    assert get_helm_history(shop) == [
        (1, "superseded", "Install complete"),
        (2, "superseded", "Upgrade complete"),
        (3, "deployed", "Rollback to 1"),
    ]
    config_maps = json.loads(shop.kubectl("get", "configmaps", "--output=json"))["items"]
    assert {config_map["metadata"]["name"]: config_map.get("data") for config_map in config_maps} == {
        "web": {"theme": "light"}
    }
    assert shop.provider.live(shop.access).reference == "1", "revision 3 is an alias of revision 1"

    # Helm can still upgrade from the history that the portal wrote.
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.31.1,banner=Sorry")
    assert get_helm_history(shop)[-1] == (4, "deployed", "Upgrade complete")
    # Each entry is (revision, version, later revisions with the same content).
    deployments = shop.provider.deployments(shop.access).deployments
    assert [(deployment.reference, deployment.version, deployment.aliases) for deployment in deployments] == [
        ("4", "2.31.1", ()),
        ("2", "2.31.0", ()),
        ("1", "2.30.4", ("3",)),
    ]


def test_kubectl_drift_from_helm_release_is_reported(helm_shop: Shop) -> None:
    helm_shop.kubectl("set", "image", "deployment/web", "web=registry.example/shop/web:2.30.4")
    helm_shop.kubectl("rollout", "status", "deployment/web", "--timeout=30s")
    live = helm_shop.provider.live(helm_shop.access)
    assert live.reference == "1"
    assert "but Helm revision 2 specifies registry.example/shop/web:2.31.0" in live.source
