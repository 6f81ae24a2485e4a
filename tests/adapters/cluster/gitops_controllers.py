"""Fakes of the Argo CD and Flux controllers. Like the real ones, they deploy with forced server-side apply."""

from __future__ import annotations

import hashlib
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from rollback_portal.adapters import kubernetes
from rollback_portal.adapters.kubernetes.helm import parser
from rollback_portal.sdk.outcomes import dig
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop, build_workload
from tests.adapters.cluster.control_plane import API_PATHS
from tests.adapters.cluster.kubelet import MERGE_PATCH

Manifest = dict[str, Any]

FIXED_IMAGE = "registry.example/shop/web:2.31.1"
SYNC_POLICY = {"automated": {"selfHeal": True, "prune": True}, "syncOptions": ["CreateNamespace=true"]}
GIT_URL = "https://git.example/shop.git"


def build_deployment(shop: Shop, image: str, name: str = "web") -> Manifest:
    return {**build_workload("Deployment", image, 1, name), "metadata": {"name": name, "namespace": shop.namespace}}


def build_object(api_version: str, kind: str, namespace: str, name: str, **spec: Any) -> Manifest:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec}


def get_path(manifest: Manifest) -> str:
    plural = f"{manifest['kind'].lower()}s".replace("ys", "ies")
    metadata = manifest["metadata"]
    return f"/apis/{manifest['apiVersion']}/namespaces/{metadata['namespace']}/{plural}/{metadata['name']}"


def read(shop: Shop, manifest: Manifest) -> Manifest:
    """Return the live object, or {} if it does not exist."""
    try:
        return dict(shop.cluster.request("GET", get_path(manifest)))
    except HTTPError as error:
        if error.code != 404:
            raise
        return {}


def apply(shop: Shop, manifest: Manifest, manager: str = "kubectl", **metadata: dict[str, str]) -> None:
    """Apply a manifest server-side, with extra labels or annotations."""
    body = {**manifest, "metadata": {**manifest["metadata"], **metadata}}
    path = f"{get_path(manifest)}?fieldManager={manager}&force=true"
    shop.cluster.request("PATCH", path, body, "application/apply-patch+yaml")


def patch(shop: Shop, manifest: Manifest, changes: Manifest, subresource: str = "") -> None:
    shop.cluster.request("PATCH", get_path(manifest) + subresource, changes, MERGE_PATCH)


def grant(shop: Shop, role_file: str, namespace: str) -> None:
    """Bind a shipped Role in `namespace` to the shop's service account."""
    text = Path(kubernetes.__file__).with_name(role_file).read_text()
    text = text.replace("namespace: shop}", f"namespace: {shop.namespace}}}")
    for manifest in parser.parse_objects(text.replace("name: rollback-portal-", f"name: {shop.namespace}-")):
        shop.cluster.request("POST", f"/{API_PATHS[manifest['kind']].format(namespace)}", manifest)


def connect(shop: Shop, **settings: str) -> Shop:
    """Return another connection to the same namespace."""
    return replace(shop, access=replace(shop.access, settings={**shop.access.settings, **settings}))


def get_running_image(shop: Shop, name: str = "web") -> str:
    return connect(shop, workload=f"deployment/{name}").get_image()


class FakeController:
    """A controller that deploys the manifests of a Git repository."""

    def __init__(self, shop: Shop, manifest: Manifest) -> None:
        self.shop, self.manifest = shop, manifest
        self.git: list[Manifest] = []
        self.revision = ""

    @property
    def live(self) -> Manifest:
        return read(self.shop, self.manifest)

    def commit(self, *git: Manifest) -> None:
        """Replace the repository's manifests, and let the controller fetch the new revision."""
        self.git = deepcopy(list(git))
        self.revision = hashlib.sha256(f"{self.revision}{git}".encode()).hexdigest()[:40]
        self.fetch()

    def deploy_bad_release(self, *names: str) -> None:
        """Deploy a good and then a bad image for `web` and the other named Deployments."""
        for image in (GOOD_IMAGE, BAD_IMAGE):
            self.commit(*(build_deployment(self.shop, image, name) for name in ("web", *names)))
            self.reconcile()
            for name in ("web", *names):
                connect(self.shop, workload=name).wait_for_rollout()

    def fetch(self) -> None:
        raise NotImplementedError

    def reconcile(self) -> None:
        raise NotImplementedError


class FakeApplication(FakeController):
    """An Argo CD Application with automated sync and self-heal."""

    def __init__(self, shop: Shop, suffix: str = "", namespace: str = "argocd", **spec: Any) -> None:
        self.name = shop.namespace + suffix
        spec = {
            "project": "default",
            "destination": {"server": "https://kubernetes.default.svc", "namespace": shop.namespace},
            "source": {"repoURL": GIT_URL, "path": "production", "targetRevision": "main"},
            "syncPolicy": SYNC_POLICY,
            **spec,
        }
        super().__init__(shop, build_object("argoproj.io/v1alpha1", "Application", namespace, self.name, **spec))
        apply(shop, self.manifest)

    @property
    def is_automated(self) -> bool:
        return "automated" in self.live["spec"]["syncPolicy"]

    def fetch(self) -> None:
        """Compare the cluster with Git, which Argo CD does even without automated sync."""
        resources = [
            {
                "kind": manifest["kind"],
                **manifest["metadata"],
                "status": "Synced" if _contains(read(self.shop, manifest), manifest) else "OutOfSync",
            }
            for manifest in self.git
        ]
        status = "Synced" if all(resource["status"] == "Synced" for resource in resources) else "OutOfSync"
        sync = {"status": status, "revision": self.revision}
        patch(self.shop, self.manifest, {"status": {"sync": sync, "resources": resources}})

    def start_sync(self) -> None:
        operation = {"sync": {"revision": self.revision}}
        sync_result = {"revision": self.revision, "source": self.live["spec"]["source"]}
        state = {"operation": operation, "phase": "Running", "startedAt": _format_now(), "syncResult": sync_result}
        patch(self.shop, self.manifest, {"operation": operation, "status": {"operationState": state}})

    def finish_sync(self, phase: str) -> None:
        state = {"phase": phase, "finishedAt": _format_now(), "message": phase}
        patch(self.shop, self.manifest, {"operation": None, "status": {"operationState": state}})
        self.fetch()

    def reconcile(self) -> None:
        self.fetch()
        if "operation" not in self.live and self.is_automated and self.live["status"]["sync"]["status"] != "Synced":
            self.start_sync()
        if "operation" not in (application := self.live):
            return
        if application["status"]["operationState"]["phase"] == "Terminating":
            self.finish_sync("Failed")
            return
        for manifest in self.git:
            metadata, group = manifest["metadata"], manifest["apiVersion"].partition("/")[0]
            tracking_id = f"{self.name}:{group}/{manifest['kind']}:{metadata['namespace']}/{metadata['name']}"
            apply(self.shop, manifest, "argocd-controller", annotations={"argocd.argoproj.io/tracking-id": tracking_id})
        self.finish_sync("Succeeded")


class FakeKustomization(FakeController):
    """A Flux Kustomization and its GitRepository, in the shop's namespace."""

    def __init__(self, shop: Shop) -> None:
        spec = {"interval": "10m", "prune": True, "sourceRef": {"kind": "GitRepository", "name": "shop"}}
        super().__init__(
            shop, build_object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", shop.namespace, "shop", **spec)
        )
        self.source = build_object(
            "source.toolkit.fluxcd.io/v1", "GitRepository", shop.namespace, "shop", interval="1m", url=GIT_URL
        )
        apply(shop, self.manifest)
        apply(shop, self.source)

    def fetch(self) -> None:
        publish_artifact(self.shop, self.source, f"main@sha1:{self.revision}")

    def reconcile(self) -> None:
        group = "kustomize.toolkit.fluxcd.io"
        for manifest in self.git:
            if dig(read(self.shop, manifest), "metadata", "annotations", f"{group}/reconcile") != "disabled":
                labels = {f"{group}/name": "shop", f"{group}/namespace": self.shop.namespace}
                apply(self.shop, manifest, "kustomize-controller", labels=labels)
        report_ready(self.shop, self.manifest, lastAttemptedRevision=f"main@sha1:{self.revision}")


def publish_artifact(shop: Shop, source: Manifest, revision: str) -> None:
    """Report a fetched revision, as Flux's source-controller does."""
    artifact = {
        "revision": revision,
        "digest": "sha256:0",
        "path": "a",
        "url": GIT_URL,
        "lastUpdateTime": _format_now(),
    }
    patch(shop, source, {"status": {"artifact": artifact}}, "/status")


def report_ready(shop: Shop, manifest: Manifest, **status: str) -> None:
    """Report a successful Flux reconciliation."""
    metadata = read(shop, manifest)["metadata"]
    generation = {"observedGeneration": metadata["generation"]}
    ready = {
        "type": "Ready",
        "status": "True",
        "reason": "Succeeded",
        "message": "",
        "lastTransitionTime": _format_now(),
    }
    handled = {"lastHandledReconcileAt": dig(metadata, "annotations", "reconcile.fluxcd.io/requestedAt")}
    patch(
        shop, manifest, {"status": {**status, **generation, **handled, "conditions": [ready | generation]}}, "/status"
    )


def _contains(live: Any, desired: Any) -> bool:
    if isinstance(desired, dict):
        return isinstance(live, dict) and all(_contains(live.get(key), value) for key, value in desired.items())
    if isinstance(desired, list):
        return isinstance(live, list) and len(live) == len(desired) and all(map(_contains, live, desired))
    return bool(live == desired)


def _format_now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
