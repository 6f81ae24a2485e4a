"""Deploying the portal to a cluster: Kubernetes accepts the documented manifests and creates pods."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import pytest

from rollback_portal.instance.data_dir import ROOT
from tests.conventions.sources import read_document
from tests.instance.watching import eventually
from tests.providers.cluster.control_plane import Cluster

NAMESPACE = "rollback-portal"
RESTRICTED_LABELS = {"pod-security.kubernetes.io/enforce": "restricted"}  # rejects over-privileged pods
ENV_FILES = {
    "secrets.env": "DATABASE_URL=postgresql://x\nREDIS_URL=redis://x\nSECRET_KEY=x\nENCRYPTION_KEYS=x\n",
    "owner.env": "DATABASE_OWNER_URL=postgresql://y\n",
}


@pytest.fixture
def kustomize_dir(tmp_path: Path) -> Path:
    """An operator's kustomize directory, as documented."""
    page = read_document("how-to/kubernetes.md")
    (kustomization,) = re.findall(r"```yaml\n(# kustomization\.yaml\n.+?)```", page, re.DOTALL)
    base_path = os.path.relpath(ROOT / "pipelines" / "kubernetes", tmp_path)
    (tmp_path / "kustomization.yaml").write_text(
        kustomization.replace("rollback-portal/pipelines/kubernetes", base_path)
    )
    for name, text in ENV_FILES.items():
        (tmp_path / name).write_text(text)
    return tmp_path


def test_documented_manifests_apply_and_create_pods(cluster: Cluster, kustomize_dir: Path) -> None:
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": RESTRICTED_LABELS}})
    output = cluster.kubectl("apply", "--server-side", "--validate=strict", "--kustomize", str(kustomize_dir))
    assert "deployment.apps/rollback-portal-web serverside-applied" in output

    def list_pods_if_complete() -> list[dict[str, Any]]:
        pod_list: list[dict[str, Any]] = cluster.request("GET", f"/api/v1/namespaces/{NAMESPACE}/pods")["items"]
        return pod_list if len(pod_list) == 4 else []

    for pod in eventually(list_pods_if_complete, within=60, description="two web pods and two worker pods"):
        (portal,), (prepare,) = pod["spec"]["containers"], pod["spec"]["initContainers"]
        assert portal["image"].startswith("registry.example.com/rollback-portal:")
        assert "DATABASE_OWNER_URL" not in str(portal)
        for container in (portal, prepare):
            for source in container["envFrom"]:
                # Each source has one key, naming a ConfigMap or Secret that must exist.
                ((kind, reference),) = source.items()
                plural = {"configMapRef": "configmaps", "secretRef": "secrets"}[kind]
                cluster.request("GET", f"/api/v1/namespaces/{NAMESPACE}/{plural}/{reference['name']}")  # raises on 404
