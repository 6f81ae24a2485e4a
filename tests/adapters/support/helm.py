"""Helpers shared by `cluster/test_helm.py` and related tests."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from rollback_portal.adapters import kubernetes
from tests.adapters.cluster.conftest import Shop

HELM_ROLE = Path(kubernetes.__file__).with_name("role-for-helm.yaml")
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
def helm_shop(shop: Shop, tmp_path: Path) -> Shop:
    """A Helm release at revision 2, which added a setting and a ConfigMap."""
    write_chart(tmp_path, CHART)
    shop.chart = str(tmp_path)
    shop.kubectl("apply", "--filename", str(HELM_ROLE))
    run_helm(shop, "install", "shop", shop.chart)
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.31.0,theme=dark,banner=Sale")
    shop.wait_for_rollout()
    shop.access = replace(shop.access, settings={"namespace": shop.namespace, "workload": "helm/shop"})
    return shop


def write_chart(directory: Path, files: Mapping[str, str]) -> None:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def run_helm(shop: Shop, *args: str) -> str:
    """Run the real Helm in the namespace."""
    return shop.cluster.run("helm", "--namespace", shop.namespace, *args)


def get_helm_history(shop: Shop) -> list[tuple[Any, ...]]:
    """Return (revision, status, description) for each entry in `helm history`."""
    rows = json.loads(run_helm(shop, "history", "shop", "--output=json"))
    return [(row["revision"], row["status"], row["description"]) for row in rows]
