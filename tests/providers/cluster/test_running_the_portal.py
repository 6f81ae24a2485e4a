"""The portal itself in a cluster: what docs/operate.md says is taken by Kubernetes, which makes the pods of it."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import pytest

from rollback_portal.instance.data_dir import ROOT
from tests.conventions.sources import document
from tests.instance.watching import eventually
from tests.providers.cluster.control_plane import Cluster

HOME = "rollback-portal"
STRICT = {"pod-security.kubernetes.io/enforce": "restricted"}  # refuses each pod that could do more than it must
GIVEN = {
    "secrets.env": "DATABASE_URL=postgresql://x\nREDIS_URL=redis://x\nSECRET_KEY=x\nENCRYPTION_KEYS=x\n",
    "owner.env": "DATABASE_OWNER_URL=postgresql://y\n",
}


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """The folder that an operator keeps, as the documents have it."""
    (told,) = re.findall(r"```yaml\n(# kustomization\.yaml\n.+?)```", document("operate.md"), re.DOTALL)
    here = os.path.relpath(ROOT / "pipelines" / "kubernetes", tmp_path)
    (tmp_path / "kustomization.yaml").write_text(told.replace("rollback-portal/pipelines/kubernetes", here))
    for name, text in GIVEN.items():
        (tmp_path / name).write_text(text)
    return tmp_path


def test_kubernetes_takes_it_and_makes_the_pods(cluster: Cluster, folder: Path) -> None:
    cluster.ask("POST", "/api/v1/namespaces", {"metadata": {"name": HOME, "labels": STRICT}})
    told = cluster.kubectl("apply", "--server-side", "--validate=strict", "--kustomize", str(folder))
    assert "deployment.apps/rollback-portal-web serverside-applied" in told

    def pods() -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = cluster.ask("GET", f"/api/v1/namespaces/{HOME}/pods")["items"]
        return found if len(found) == 4 else []

    for pod in eventually(pods, within=60, what="two pods of each kind"):
        (portal,), (prepare,) = pod["spec"]["containers"], pod["spec"]["initContainers"]
        assert portal["image"].startswith("registry.example.com/rollback-portal:")
        assert "DATABASE_OWNER_URL" not in str(portal)
        for one in (portal, prepare):
            for source in one["envFrom"]:
                ((kind, reference),) = source.items()
                plural = {"configMapRef": "configmaps", "secretRef": "secrets"}[kind]
                cluster.ask("GET", f"/api/v1/namespaces/{HOME}/{plural}/{reference['name']}")  # it exists
