"""Helpers shared by `cluster/test_argo_rollouts.py` and related tests."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from typing import Any

from tests.adapters.cluster.conftest import GOOD_IMAGE, Shop, build_workload
from tests.adapters.cluster.kubelet import MERGE_PATCH
from tests.support.waiting import wait_until

REVISION_ANNOTATION, HASH_LABEL = "rollout.argoproj.io/revision", "rollouts-pod-template-hash"


class FakeRolloutController:
    """Fakes the Argo Rollouts controller for `rollout/web`."""

    def __init__(self, shop: Shop, **spec: Any) -> None:
        self.cluster, self.namespace = shop.cluster, shop.namespace
        self.rollouts_path = f"/apis/argoproj.io/v1alpha1/namespaces/{shop.namespace}/rollouts"
        self.replica_sets_path = f"/apis/apps/v1/namespaces/{shop.namespace}/replicasets"
        manifest = build_workload("Rollout", GOOD_IMAGE, 2)
        manifest["spec"] = {**manifest["spec"], **spec}
        if "workloadRef" in spec:
            del manifest["spec"]["template"], manifest["spec"]["selector"]
        self.cluster.request("POST", self.rollouts_path, {**manifest, "apiVersion": "argoproj.io/v1alpha1"})
        shop.access = replace(shop.access, settings={**shop.access.settings, "workload": "rollout/web"})
        self.reconcile()

    def get_rollout(self) -> dict[str, Any]:
        rollout: dict[str, Any] = self.cluster.request("GET", f"{self.rollouts_path}/web")
        return rollout

    def release(self, image: str, share: int = 100) -> None:
        """Set the Rollout's image and route `share` percent of traffic to it."""
        container = {"name": "web", "image": image}
        template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}
        self.cluster.request("PATCH", f"{self.rollouts_path}/web", {"spec": {"template": template}}, MERGE_PATCH)
        self.reconcile(share)

    def reconcile(self, share: int = 100) -> None:
        """Find or create the ReplicaSet and update the Rollout's status, as the controller would."""
        rollout = self.get_rollout()
        status, template_owner = rollout.get("status", {}), rollout
        if workload_ref := rollout["spec"].get("workloadRef"):
            path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments/{workload_ref['name']}"
            template_owner = self.cluster.request("GET", path)
        current_hash = self._ensure_replica_set(rollout, template_owner["spec"]["template"])
        # At 100% the new revision becomes the stable one, so the canary weight (share % 100) drops to 0.
        stable_hash = current_hash if share == 100 else status["stableRS"]
        weights = {
            "canary": {"weight": share % 100, "podTemplateHash": current_hash},
            "stable": {"weight": 100 - share % 100, "podTemplateHash": stable_hash},
        }
        new_status = {
            "observedGeneration": str(rollout["metadata"]["generation"]),
            "currentPodHash": current_hash,
            "stableRS": stable_hash,
            "workloadObservedGeneration": str(template_owner["metadata"]["generation"]),
            "canary": {"weights": weights},
            "replicas": 2,
            "updatedReplicas": 2,
            "availableReplicas": 2,
            "abort": None,
            "promoteFull": None,
            "phase": "Healthy" if share == 100 else "Paused",
            "message": None if share == 100 else "CanaryPauseStep",
        }
        self.cluster.request("PATCH", f"{self.rollouts_path}/web/status", {"status": new_status}, MERGE_PATCH)

    def _ensure_replica_set(self, rollout: dict[str, Any], template: dict[str, Any]) -> str:
        """Create or renumber the template's ReplicaSet as the latest revision, and return its hash."""
        pod_hash = hashlib.sha256(template["spec"]["containers"][0]["image"].encode()).hexdigest()[:9]
        annotations_by_name = {
            replica_set["metadata"]["name"]: replica_set["metadata"]["annotations"]
            for replica_set in self._list_replica_sets()
        }
        revisions = {
            name: int(annotations[REVISION_ANNOTATION])
            for name, annotations in annotations_by_name.items()
            if REVISION_ANNOTATION in annotations
        }  # others are a Deployment's
        name, latest = f"web-{pod_hash}", max(revisions.values(), default=0)
        if name not in revisions:
            labels = {"app": "web", HASH_LABEL: pod_hash}
            owner = {"apiVersion": rollout["apiVersion"], "kind": "Rollout", "name": "web", "controller": True}
            metadata = {
                "name": name,
                "labels": labels,
                "annotations": {REVISION_ANNOTATION: str(latest + 1)},
                "ownerReferences": [{**owner, "uid": rollout["metadata"]["uid"]}],
            }
            labelled_template = {**template, "metadata": {"labels": labels}}
            spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": labelled_template}
            self.cluster.request("POST", self.replica_sets_path, {"metadata": metadata, "spec": spec})
            # The real ReplicaSet controller creates the pods, which the Rollout's status is about to report.
            path = f"{self.replica_sets_path}/{name}"
            wait_until(lambda: self.cluster.request("GET", path)["status"].get("readyReplicas") == 2, timeout=60)
        elif revisions[name] < latest:
            new_annotations = {
                REVISION_ANNOTATION: str(latest + 1),
                f"{REVISION_ANNOTATION}-history": str(revisions[name]),
            }
            self.cluster.request(
                "PATCH", f"{self.replica_sets_path}/{name}", {"metadata": {"annotations": new_annotations}}, MERGE_PATCH
            )
        return pod_hash

    def _list_replica_sets(self) -> list[dict[str, Any]]:
        return list(self.cluster.request("GET", self.replica_sets_path)["items"])
