"""Deploying the portal to a cluster: Kubernetes accepts the documented manifests and creates pods."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from apps.portal.management.commands.examples import list_examples
from tests.adapters.cluster.control_plane import Cluster
from tests.conventions.sources import read_document
from tests.support.waiting import wait_until

NAMESPACE = "rollback-portal"
# "enforce" rejects over-privileged pods; "warn" also covers the pod templates of workloads.
RESTRICTED_LABELS = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
RESOURCE_BY_REFERENCE = {"configMapRef": "configmaps", "secretRef": "secrets", "secretKeyRef": "secrets"}
ENV_FILES = {
    "secrets.env": "DATABASE_URL=postgresql://x\nREDIS_URL=redis://x\nSECRET_KEY=x\nENCRYPTION_KEYS=x\n",
    "owner.env": "DATABASE_OWNER_URL=postgresql://y\n",
}


@pytest.fixture
def kustomize_dir(tmp_path: Path) -> Path:
    """An operator's kustomize directory, as documented."""
    page = read_document("administer/kubernetes.md")
    (kustomization,) = re.findall(r"```yaml\n(# kustomization\.yaml\n.+?)```", page, re.DOTALL)
    (tmp_path / "kustomization.yaml").write_text(kustomization)
    (tmp_path / "kustomize").mkdir()
    for name, path in list_examples().items():
        if name.startswith("kustomize/"):
            (tmp_path / name).write_text(path.read_text())
    for name, text in ENV_FILES.items():
        (tmp_path / name).write_text(text)
    return tmp_path


def test_documented_manifests_apply_and_create_pods(cluster: Cluster, kustomize_dir: Path) -> None:
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": RESTRICTED_LABELS}})
    manifests = cluster.kubectl("kustomize", str(kustomize_dir))
    apply = ("apply", "--server-side", "--validate=strict", "--warnings-as-errors", "--filename=-")
    cluster.kubectl(*apply, "--dry-run=server", stdin=manifests)
    output = cluster.kubectl(*apply, stdin=manifests)
    assert "deployment.apps/rollback-portal-web serverside-applied" in output

    def list_pods_if_complete() -> list[dict[str, Any]]:
        pod_list: list[dict[str, Any]] = cluster.request("GET", f"/api/v1/namespaces/{NAMESPACE}/pods")["items"]
        return pod_list if len(pod_list) == 4 else []

    pods = wait_until(list_pods_if_complete, timeout=60, description="two web pods and two worker pods")
    for pod in pods:
        (portal,) = pod["spec"]["containers"]
        assert "DATABASE_OWNER_URL" not in str(portal)
        assert_references_resolve(cluster, pod["spec"])
        assert_spread_from_its_replica(cluster, pod)
    assert_backup_jobs_are_accepted(cluster)


def assert_references_resolve(cluster: Cluster, pod_spec: dict[str, Any]) -> None:
    """The pod uses the overlay's image, and every ConfigMap, Secret and volume claim that it names exists."""
    paths = [
        f"persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}"
        for volume in pod_spec["volumes"]
        if "persistentVolumeClaim" in volume
    ]
    for container in (*pod_spec["containers"], *pod_spec.get("initContainers", [])):
        assert container["image"].startswith("registry.example.com/rollback-portal:")
        sources = [*container["envFrom"], *(variable.get("valueFrom", {}) for variable in container.get("env", []))]
        paths += [
            f"{RESOURCE_BY_REFERENCE[kind]}/{reference['name']}"
            for source in sources
            for kind, reference in source.items()
            if kind in RESOURCE_BY_REFERENCE
        ]
    for path in paths:
        cluster.request("GET", f"/api/v1/namespaces/{NAMESPACE}/{path}")  # raises on 404


def assert_spread_from_its_replica(cluster: Cluster, pod: dict[str, Any]) -> None:
    """The pod's spread constraint, into which the API server merges matchLabelKeys, selects just its two replicas."""
    (constraint,) = pod["spec"]["topologySpreadConstraints"]
    assert (constraint["topologyKey"], constraint["maxSkew"]) == ("kubernetes.io/hostname", 1)
    expressions = constraint["labelSelector"]["matchExpressions"]
    selector = ",".join(
        f"{term['key']} {term['operator'].lower()} ({','.join(term['values'])})" for term in expressions
    )
    replicas = cluster.request("GET", f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector={quote(selector)}")["items"]
    assert [replica["metadata"]["labels"] for replica in replicas] == [pod["metadata"]["labels"]] * 2


def assert_backup_jobs_are_accepted(cluster: Cluster) -> None:
    """The manual's commands create a backup job and a maintenance job from the CronJob."""
    page = read_document("administer/backup-and-restore.md")
    scripts = re.findall(r"```sh\n( *kubectl [^\n]*create job .+?)```", page, re.DOTALL)
    assert len(scripts) == 2
    for script in scripts:
        shell_script = f'PATH="{cluster.bin}:/usr/bin:/bin"\n{script}'
        cluster.run("/bin/sh", "-ec", shell_script)
    jobs = json.loads(cluster.kubectl("get", "jobs", f"--namespace={NAMESPACE}", "--output=json"))["items"]
    pod_specs = [job["spec"]["template"]["spec"] for job in jobs]
    assert sorted(pod_spec["containers"][0]["command"][0] for pod_spec in pod_specs) == ["sh", "sleep"]
    for pod_spec in pod_specs:
        assert "DATABASE_OWNER_URL" in str(pod_spec["containers"])
        assert_references_resolve(cluster, pod_spec)
