"""Fixtures: one cluster shared by this package, and a separate namespace per test."""

from __future__ import annotations

import itertools
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest

from rollback_portal.adapters.kubernetes.provider import Kubernetes
from rollback_portal.adapters.kubernetes.workloads import resources, rollout
from rollback_portal.instance.terminal import LauncherError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    Outcome,
    OutcomeKind,
    Verification,
    VerificationStatus,
)
from tests.adapters.cluster.control_plane import Cluster
from tests.adapters.cluster.kubelet import MERGE_PATCH, Kubelet
from tests.support.waiting import wait_until

GOOD_IMAGE, BAD_IMAGE = "registry.example/shop/web:2.30.4", "registry.example/shop/web:2.31.0"
NAMESPACE_COUNTER = itertools.count(1)


@pytest.fixture(scope="package")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A real Kubernetes control plane."""
    try:
        control_plane = Cluster(tmp_path_factory.mktemp("cluster"))
    except LauncherError as error:  # conda-forge builds it for Linux on x86-64 only
        pytest.skip(f"Kubernetes is unavailable on this platform: {error}")
    yield control_plane
    control_plane.close()


@pytest.fixture(scope="package")
def kubelet(cluster: Cluster) -> Iterator[Kubelet]:
    """A fake kubelet that reports pod status for two nodes."""
    for name in ("one", "other"):  # a DaemonSet has a pod on each
        cluster.request("POST", "/api/v1/nodes", {"metadata": {"name": name}})
        cluster.request("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": None}}, MERGE_PATCH)  # mark it ready
    fake_kubelet = Kubelet(cluster)
    yield fake_kubelet
    fake_kubelet.close()


@pytest.fixture(scope="package")
def argo(cluster: Cluster) -> None:
    """Install Argo CD's CRDs and create its namespace."""
    cluster.install_crd("applications")
    cluster.install_crd("applicationsets")
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": "argocd"}})


@pytest.fixture(scope="package")
def flux(cluster: Cluster) -> None:
    """Install Flux's CRDs."""
    for plural in ("helmreleases", "kustomizations", "gitrepositories", "helmcharts"):
        cluster.install_crd(plural)


@pytest.fixture(scope="package")
def rollouts(cluster: Cluster) -> None:
    """Install the Argo Rollouts CRD."""
    cluster.install_crd("rollouts")


@dataclass
class Shop:
    """A per-test namespace and the connection config for a workload in it."""

    cluster: Cluster
    kubelet: Kubelet
    namespace: str
    access: ConnectionConfig
    provider: Kubernetes
    attempt_context: AttemptContext
    chart: str = ""

    def kubectl(self, *args: str, stdin: str = "") -> str:
        """Run `kubectl` in the namespace."""
        return self.cluster.kubectl("--namespace", self.namespace, *args, stdin=stdin)

    def deploy(self, *images: str, kind: str = "Deployment", replicas: int = 2) -> None:
        """Deploy the images in order as revisions 1, 2, ..., waiting for each rollout."""
        name = f"{kind.lower()}/web"
        self.access = replace(self.access, settings={**self.access.settings, "workload": name})
        path = f"{self.build_path(kind, 'web')}?fieldManager=kubectl"  # as `kubectl apply --server-side` does
        for image in images:
            self.cluster.request("PATCH", path, build_workload(kind, image, replicas), "application/apply-patch+yaml")
            self.wait_for_rollout()

    def build_path(self, kind: str = "Deployment", name: str = "") -> str:
        """Return the API path for workloads of a kind, or for a named workload."""
        return f"/apis/apps/v1/namespaces/{self.namespace}/{kind.lower()}s{'/' if name else ''}{name}"

    def wait_for_rollout(self) -> None:
        """Wait until the pods of the latest template are ready."""
        wait_until(self._is_rolled_out, timeout=60, description="the rollout")

    def _is_rolled_out(self) -> bool:
        return rollout.get_progress(resources.fetch_workload(self.access)).is_complete

    def get_image(self) -> str:
        """Return the image in the workload's spec."""
        kind, _, name = self.access.settings["workload"].partition("/")
        body = self.cluster.request("GET", self.build_path(kind, name))
        return str(body["spec"]["template"]["spec"]["containers"][0]["image"])

    def build_call(self, action: str, deployment: str) -> ActionCall:
        """Return a call as written in a playbook."""
        return ActionCall(action, {"deployment": deployment})

    def plan_call(self, action: str, **parameters: Any) -> ActionCall:
        """Return a call as planned, with the parameters that the provider resolves."""
        call = ActionCall(action, parameters)
        return replace(
            call, parameters={**parameters, **self.provider.resolve_parameters(self.access, call).parameters}
        )

    def apply(self, call: ActionCall) -> Outcome:
        """Apply the call, retrying while the provider asks. Like the engine, observe first and stop on drift."""
        while True:
            outcome = self.provider.apply(self.access, call, self.attempt_context)
            if outcome.kind is not OutcomeKind.RETRY_LATER:
                return outcome
            time.sleep(outcome.retry_after_seconds or 0)
            observation = self.provider.observe(self.access, call, self.attempt_context)
            is_unchanged = outcome.status == 409  # a conflict writes nothing
            assert is_unchanged or observation.in_progress or observation.state is ObservedState.DESIRED, observation

    def wait_for_verification(
        self, call: ActionCall, proof: VerificationStatus = VerificationStatus.SATISFIED
    ) -> Verification:
        """Poll until verification has the given status, and return it."""

        def poll() -> Verification | None:
            verification = self.provider.verify(self.access, call, self.attempt_context)
            return verification if verification.status is proof else None

        return wait_until(poll, timeout=30, description=f"{proof} of {call.action}")


def build_workload(kind: str, image: str, replicas: int, name: str = "web", **spec_fields: Any) -> dict[str, Any]:
    """Return the manifest of a workload whose pods have one container."""
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": name, "image": image}]},
    }
    spec: dict[str, Any] = {"selector": {"matchLabels": {"app": name}}, "template": template, **spec_fields}
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    if kind == "StatefulSet":
        spec["serviceName"] = name
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


@pytest.fixture
def shop(cluster: Cluster, kubelet: Kubelet, allow_loopback: None, attempt_context: AttemptContext) -> Shop:
    """An empty namespace."""
    namespace = f"shop-{next(NAMESPACE_COUNTER)}"
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    settings = {"namespace": namespace, "workload": "deployment/web"}
    access = ConnectionConfig(
        cluster.address,
        settings,
        {"token": cluster.create_token(namespace), "certificate": cluster.authority},
        "Production",
    )
    return Shop(cluster, kubelet, namespace, access, Kubernetes(), attempt_context)
