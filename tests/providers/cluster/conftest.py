"""One cluster for all tests of this folder, and a namespace with a workload for each of them."""

from __future__ import annotations

import itertools
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from apps.providers.adapters import kubernetes
from apps.providers.adapters.kubernetes import rollout, workloads
from apps.providers.adapters.kubernetes.provider import Kubernetes
from rollback_portal.instance.terminal import Trouble
from rollback_portal.sdk.contract import Access, Call, Outcome, OutcomeKind, Proof, Seen, Sending, Verification
from tests.instance.watching import eventually
from tests.providers.cluster.control_plane import Cluster
from tests.providers.cluster.kubelet import MERGE, Kubelet

GOOD, BAD = "registry.example/shop/web:2.30.4", "registry.example/shop/web:2.31.0"
APPLICATIONS = "/apis/argoproj.io/v1alpha1/namespaces/argocd/applications"
README = Path(kubernetes.__file__).with_name("README.md")
NUMBERS = itertools.count(1)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Kubernetes itself."""
    try:
        made = Cluster(tmp_path_factory.mktemp("cluster"))
    except Trouble as nowhere:  # conda-forge builds it for Linux on x86-64 only
        pytest.skip(f"Kubernetes cannot be had here: {nowhere}")
    yield made
    made.close()


@pytest.fixture(scope="session")
def machines(cluster: Cluster) -> Iterator[Kubelet]:
    """What runs the pods."""
    for name in ("one", "other"):  # a DaemonSet has a pod on each
        cluster.ask("POST", "/api/v1/nodes", {"metadata": {"name": name}})
        cluster.ask("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": None}}, MERGE)  # it is ready
    made = Kubelet(cluster)
    yield made
    made.close()


@pytest.fixture(scope="session")
def argo(cluster: Cluster) -> str:
    """Argo CD's own kind of object, where it keeps them."""
    cluster.define("applications", "Application")
    cluster.ask("POST", "/api/v1/namespaces", {"metadata": {"name": "argocd"}})
    words = "create role rollback-portal --namespace argocd --verb=get,patch --resource=applications.argoproj.io"
    assert f"`kubectl {words}`" in README.read_text()
    cluster.kubectl(*words.split())
    return APPLICATIONS


@pytest.fixture(scope="session")
def rollouts(cluster: Cluster) -> None:
    """The kind of object that Argo Rollouts brings."""
    cluster.define("rollouts", "Rollout")


@dataclass
class Shop:
    """A namespace of its own, and the access to a workload in it."""

    cluster: Cluster
    machines: Kubelet
    namespace: str
    access: Access
    provider: Kubernetes
    sending: Sending
    chart: str = ""

    def kubectl(self, *words: str, given: str = "") -> str:
        """Run `kubectl` in the namespace."""
        return self.cluster.kubectl("--namespace", self.namespace, *words, given=given)

    def deploy(self, *images: str, kind: str = "Deployment", replicas: int = 2) -> None:
        """Release one image after the other, and wait until each serves."""
        name = f"{kind.lower()}/web"
        self.access = replace(self.access, settings={**self.access.settings, "workload": name})
        self.cluster.ask("POST", self.path(kind), workload(kind, images[0], replicas))
        self.settled()
        for image in images[1:]:
            container = [{"name": "web", "image": image}]
            change = {"spec": {"template": {"spec": {"containers": container}}}}
            self.cluster.ask("PATCH", self.path(kind, "web"), change, "application/strategic-merge-patch+json")
            self.settled()

    def path(self, kind: str = "Deployment", name: str = "") -> str:
        """Return where the API server has the workloads of a kind."""
        return f"/apis/apps/v1/namespaces/{self.namespace}/{kind.lower()}s{'/' if name else ''}{name}"

    def settled(self) -> None:
        """Wait until the pods of the newest template serve."""
        eventually(self._serves, within=60, what="the rollout")

    def _serves(self) -> bool:
        return rollout.numbers(workloads.workload(self.access)).done

    def image(self) -> str:
        """Return what the workload is set to run."""
        kind, _, name = self.access.settings["workload"].partition("/")
        body = self.cluster.ask("GET", self.path(kind, name))
        return str(body["spec"]["template"]["spec"]["containers"][0]["image"])

    def call(self, action: str, deployment: str) -> Call:
        """Return a call as a playbook has it."""
        return Call(action, {"deployment": deployment})

    def planned(self, action: str, **parameters: Any) -> Call:
        """Return a call as the plan has it: with what the provider has settled."""
        call = Call(action, parameters)
        return replace(call, parameters={**parameters, **self.provider.settle(self.access, call).parameters})

    def apply(self, call: Call) -> Outcome:
        """Make the change, as often as the provider asks for it. As the engine does, look before, and stop at drift."""
        while True:
            outcome = self.provider.apply(self.access, call, self.sending)
            if outcome.kind is not OutcomeKind.RETRY_LATER:
                return outcome
            time.sleep(outcome.retry_after_seconds or 0)
            seen = self.provider.observe(self.access, call, self.sending)
            assert seen.under_way or seen.seen is Seen.DESIRED, seen

    def proven(self, call: Call, proof: Proof = Proof.SATISFIED) -> Verification:
        """Return what proves the call, as soon as it is proven."""

        def look() -> Verification | None:
            found = self.provider.verify(self.access, call, self.sending)
            return found if found.proof is proof else None

        return eventually(look, within=30, what=f"{proof} of {call.action}")


def workload(kind: str, image: str, replicas: int, name: str = "web", **more: Any) -> dict[str, Any]:
    """Return the manifest of a workload whose pods have one container."""
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": name, "image": image}]},
    }
    spec: dict[str, Any] = {"selector": {"matchLabels": {"app": name}}, "template": template, **more}
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    if kind == "StatefulSet":
        spec["serviceName"] = name
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


@pytest.fixture
def shop(cluster: Cluster, machines: Kubelet, this_machine: None, sending: Sending) -> Shop:
    """A namespace without anything in it."""
    namespace = f"shop-{next(NUMBERS)}"
    cluster.ask("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    settings = {"namespace": namespace, "workload": "deployment/web"}
    access = Access(
        cluster.address, settings, {"token": cluster.token(namespace), "certificate": cluster.authority}, "Production"
    )
    return Shop(cluster, machines, namespace, access, Kubernetes(), sending)
