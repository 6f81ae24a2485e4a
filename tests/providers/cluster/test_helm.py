"""A release of Helm goes back with all that its chart has made, and the real Helm goes on from there."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from apps.providers.adapters import kubernetes
from rollback_portal.sdk.contract import OutcomeKind, Seen
from tests.providers.cluster.conftest import Shop

CHART = {
    "Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
    "values.yaml": "{tag: 2.30.4, theme: light, banner: ''}",
    "templates/web.yaml": """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "registry.example/shop/web:{{ .Values.tag }}"}]}
""",
    "templates/settings.yaml": """
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  theme: {{ .Values.theme }}
  {{- if .Values.banner }}
  banner: {{ .Values.banner }}
  {{- end }}
{{- if .Values.banner }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: banner}
{{- end }}
""",
}


@pytest.fixture
def released(shop: Shop, tmp_path: Path) -> Shop:
    """A release in its second revision, which has brought a setting and an object of its own."""
    for name, text in CHART.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    shop.chart = str(tmp_path)
    role = Path(kubernetes.__file__).with_name("role-for-helm.yaml")
    shop.kubectl("apply", "--filename", str(role))
    helm(shop, "install", "shop", shop.chart)
    helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.31.0,theme=dark,banner=Sale")
    shop.settled()
    shop.access = replace(shop.access, settings={"namespace": shop.namespace, "workload": "helm/shop"})
    return shop


def helm(shop: Shop, *words: str) -> str:
    """Run the real Helm in the namespace."""
    return shop.cluster.run("helm", "--namespace", shop.namespace, *words)


def told(shop: Shop) -> list[tuple[Any, ...]]:
    """Return what Helm tells of its revisions."""
    rows = json.loads(helm(shop, "history", "shop", "--output=json"))
    return [(row["revision"], row["status"], row["description"]) for row in rows]


def test_a_whole_release_goes_back_and_helm_agrees(released: Shop) -> None:
    shop = released
    assert shop.provider.live(shop.access).reference == "2"
    back = shop.planned("rollback", deployment="1")
    before = shop.provider.observe(shop.access, back)
    assert before.seen is Seen.OTHER
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    shop.proven(back)
    assert told(shop) == [
        (1, "superseded", "Install complete"), (2, "superseded", "Upgrade complete"), (3, "deployed", "Rollback to 1"),
    ]  # fmt: skip
    settings = json.loads(shop.kubectl("get", "configmaps", "--output=json"))["items"]
    assert {one["metadata"]["name"]: one.get("data") for one in settings} == {"web": {"theme": "light"}}
    assert shop.provider.live(shop.access).reference == "1", "the third revision is the first once more"

    helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.31.1,banner=Sorry")
    assert told(shop)[-1] == (4, "deployed", "Upgrade complete")
    listed = shop.provider.deployments(shop.access).found
    assert [(one.reference, one.version, one.aliases) for one in listed] == [
        ("4", "2.31.1", ()), ("2", "2.31.0", ()), ("1", "2.30.4", ("3",)),
    ]  # fmt: skip


def test_what_kubectl_changed_behind_helm_is_told(released: Shop) -> None:
    released.kubectl("set", "image", "deployment/web", "web=registry.example/shop/web:2.30.4")
    live = released.provider.live(released.access)
    assert live.reference == "1"
    assert "while Helm's revision 2 has registry.example/shop/web:2.31.0" in live.source
