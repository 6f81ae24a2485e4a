"""A Deployment on a fake API server. The real control plane in tests/adapters/cluster has no controllable clock."""

from __future__ import annotations

import copy
import json
import threading
from dataclasses import dataclass
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import urlsplit

from apps.accounts.models import Organisation
from apps.providers.models import Connection
from tests.providers.factories import ConnectionFactory
from tests.release_model.hosts.base import Host, HostContext
from tests.release_model.journal import Build
from tests.support.servers import LocalHTTPServer, read_body

REPOSITORY, UID = "registry.example/shop/web", "5b0f6a52-7c1e-4f0b-9d55-3f2a8e1c6d01"
APPS_PATH = "/apis/apps/v1/namespaces/shop"
DEPLOYMENT_PATH, PODS_PATH = f"{APPS_PATH}/deployments/web", "/api/v1/namespaces/shop/pods"
REVISION_ANNOTATION = "deployment.kubernetes.io/revision"
LABELS = {"app": "web"}


def format_now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


@dataclass
class ReplicaSet:
    """A pod template, with every revision number that it has had."""

    pod_hash: str
    template: dict[str, Any]
    created_at: str
    revisions: list[int]


@dataclass(frozen=True)
class ApiResponse:
    status: int
    body: dict[str, Any]


class FakeCluster:
    """One Deployment with one pod. A template change replaces the pod instantly, and a new pod pulls its image."""

    def __init__(self) -> None:
        self.registry: dict[str, str] = {}  # digest by image name
        self.replica_sets: list[ReplicaSet] = []  # the current one is last
        self.revision = 0
        self.running_digest = ""
        self.rejects_writes = False
        metadata = {"name": "web", "namespace": "shop", "uid": UID, "creationTimestamp": format_now(), "generation": 1}
        template = {"metadata": {"labels": LABELS}, "spec": {"containers": [{"name": "web", "image": ""}]}}
        self.deployment: dict[str, Any] = {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": metadata,
            "spec": {"replicas": 1, "selector": {"matchLabels": LABELS}, "template": template},
            "status": {"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
        }

    @property
    def template(self) -> dict[str, Any]:
        return self.deployment["spec"]["template"]

    @property
    def container(self) -> dict[str, Any]:
        return self.template["spec"]["containers"][0]

    def set_image(self, image: str) -> None:
        """Run `kubectl set image`, or `kubectl rollout restart` if the name is unchanged."""
        if self.container["image"] == image:
            self.restart()
            return
        self.container["image"] = image
        self._reconcile()

    def restart(self) -> None:
        self.template["metadata"].setdefault("annotations", {})["kubectl.kubernetes.io/restartedAt"] = format_now()
        self._reconcile()

    def handle(self, method: str, path: str, body: Any) -> ApiResponse:
        if path.endswith("/selfsubjectaccessreviews"):
            return ApiResponse(201, {"status": {"allowed": True}})
        if method == "PATCH" and path == DEPLOYMENT_PATH:
            return self._patch(body)
        resources = {
            DEPLOYMENT_PATH: self.deployment,
            f"{APPS_PATH}/replicasets": {"items": [self._serialize_replica_set(entry) for entry in self.replica_sets]},
            PODS_PATH: {"items": [self._serialize_pod()]},
            "/api/v1/namespaces/shop/services": {"items": []},
        }
        if method == "GET" and path in resources:
            return ApiResponse(200, resources[path])
        return ApiResponse(404, {"kind": "Status", "reason": "NotFound"})

    def _patch(self, operations: list[dict[str, Any]]) -> ApiResponse:
        if self.rejects_writes:
            return ApiResponse(403, {"kind": "Status", "message": "An admission webhook denied the request."})
        patched = copy.deepcopy(self.deployment)
        for operation in operations:
            *parents, name = (key.replace("~1", "/") for key in operation["path"].split("/")[1:])
            parent = patched
            for key in parents:
                parent = parent[key]
            if operation["op"] == "remove":
                del parent[name]
            elif operation["op"] != "test":
                parent[name] = operation["value"]
            elif parent[name] != operation["value"]:
                return ApiResponse(422, {"kind": "Status", "reason": "Invalid"})
        self.deployment = patched
        self._reconcile()
        return ApiResponse(200, patched)

    def _reconcile(self) -> None:
        replica_set = next((entry for entry in self.replica_sets if entry.template == self.template), None)
        if replica_set is None:
            replica_set = ReplicaSet(f"hash{self.revision:03d}", copy.deepcopy(self.template), format_now(), [])
        elif replica_set is self.replica_sets[-1]:
            return
        else:
            self.replica_sets.remove(replica_set)
        self.revision += 1
        replica_set.revisions.append(self.revision)
        self.replica_sets.append(replica_set)
        name, _, pinned_digest = self.container["image"].partition("@")
        self.running_digest = pinned_digest or self.registry[name]

    def _serialize_replica_set(self, replica_set: ReplicaSet) -> dict[str, Any]:
        *former_revisions, revision = map(str, replica_set.revisions)
        pod_count = int(replica_set is self.replica_sets[-1])
        metadata = {
            "name": f"web-{replica_set.pod_hash}",
            "creationTimestamp": replica_set.created_at,
            "ownerReferences": [{"uid": UID}],
            "annotations": {
                REVISION_ANNOTATION: revision,
                f"{REVISION_ANNOTATION}-history": ",".join(former_revisions),
            },
        }
        status = {"replicas": pod_count, "readyReplicas": pod_count}
        return {"metadata": metadata, "spec": {"template": replica_set.template}, "status": status}

    def _serialize_pod(self) -> dict[str, Any]:
        pod_hash = self.replica_sets[-1].pod_hash
        container_status = {**self.container, "ready": True, "imageID": f"{REPOSITORY}@{self.running_digest}"}
        return {
            "metadata": {"name": f"web-{pod_hash}-1", "labels": {**LABELS, "pod-template-hash": pod_hash}},
            "spec": self.template["spec"],
            "status": {
                "phase": "Running",
                "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [container_status],
            },
        }


class ApiHandler(BaseHTTPRequestHandler):
    """Serves `server.cluster`."""

    def respond(self) -> None:
        content = read_body(self)
        response = self.server.cluster.handle(self.command, urlsplit(self.path).path, json.loads(content or "null"))
        body = json.dumps(response.body).encode()
        self.send_response(response.status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PATCH = do_DELETE = respond

    def log_message(self, *args: Any) -> None:
        """Log nothing."""


class Kubernetes(Host):
    """Images are tagged with their version. A rebuild moves that tag."""

    shows_version = True
    shows_digest = True

    def __init__(self, context: HostContext) -> None:
        super().__init__(context)
        self.cluster = FakeCluster()
        self.builds: dict[str, Build] = {}
        self.server = LocalHTTPServer(("127.0.0.1", 0), ApiHandler)
        self.server.cluster = self.cluster
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        context.request.addfinalizer(self.server.server_close)
        context.request.addfinalizer(self.server.shutdown)

    def connect(self, organisation: Organisation) -> Connection:
        return ConnectionFactory(
            organisation=organisation,
            provider="kubernetes",
            base_url=f"http://127.0.0.1:{self.server.server_port}",
            settings={"namespace": "shop", "workload": "deployment/web"},
            credentials={"token": "simulated-token"},
        )

    def get_image(self, build: Build) -> str:
        return f"{REPOSITORY}:{build.version}"

    def deploy(self, build: Build) -> None:
        self.builds[build.digest] = build
        self.cluster.registry[self.get_image(build)] = build.digest
        self.cluster.set_image(self.get_image(build))

    def roll_back(self, build: Build) -> None:
        self.deploy(build)

    def restart(self) -> None:
        self.cluster.restart()

    def get_serving(self) -> Build:
        return self.builds[self.cluster.running_digest]

    def get_reference(self, build: Build) -> str:
        return str(self.cluster.revision)

    def break_rollbacks(self) -> None:
        self.cluster.rejects_writes = True

    def repair(self) -> None:
        self.cluster.rejects_writes = False


class KubernetesLatest(Kubernetes):
    """The team pushes every build as `latest` and restarts the Deployment."""

    shows_version = False

    def get_image(self, build: Build) -> str:
        return f"{REPOSITORY}:latest"
