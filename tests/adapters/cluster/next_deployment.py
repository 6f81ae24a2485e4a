"""Deploy as a team's pipeline does. Nothing forces conflicts, so a field that the portal still owns fails the test."""

from __future__ import annotations

import json
from typing import Any

from tests.adapters.cluster.conftest import Shop, build_workload

FIXED_TAG = "2.31.1"
FIXED_IMAGE = f"registry.example/shop/web:{FIXED_TAG}"


def kubectl_apply(shop: Shop, *manifests: dict[str, Any], server_side: bool = True, manager: str = "") -> None:
    """Run the real `kubectl apply`. `manager` imitates another tool, such as "kustomize-controller"."""
    flags = [f"--server-side={str(server_side).lower()}", *([f"--field-manager={manager}"] if manager else [])]
    document = {"apiVersion": "v1", "kind": "List", "items": manifests}
    shop.kubectl("apply", "--filename=-", *flags, stdin=json.dumps(document))


def assert_next_apply_succeeds(shop: Shop, kind: str = "Deployment", name: str = "web", replicas: int = 2) -> None:
    """Deploy the fix with server-side apply. Use it after a rollback of a workload that `Shop.deploy` created."""
    kubectl_apply(shop, build_workload(kind, FIXED_IMAGE, replicas, name))
    workload = shop.cluster.request("GET", shop.build_path(kind, name))
    assert workload["spec"]["template"]["spec"]["containers"][0]["image"] == FIXED_IMAGE


def assert_next_upgrade_succeeds(shop: Shop, *flags: str, release: str = "shop") -> None:
    """Deploy the fix with the real `helm upgrade`. The chart must have a `tag` value."""
    arguments = ("upgrade", release, shop.chart, f"--set=tag={FIXED_TAG}", "--output=json", *flags)
    upgrade = json.loads(shop.cluster.run("helm", "--namespace", shop.namespace, *arguments))
    assert upgrade["info"]["status"] == "deployed"
