"""A team's application on the node: BusyBox's httpd, which serves its version behind a Service."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from rollback_portal.sdk.outcomes import dig
from tests.adapters.cluster.conftest import Shop, build_workload
from tests.adapters.node.node import Node
from tests.adapters.support.helm import CHART, run_helm
from tests.runners.docker.registry import Registry
from tests.support.waiting import wait_until

GOOD_VERSION, BAD_VERSION = "1.0.0", "1.1.0"
PORT = 8080
START_SERVER = '/busybox httpd -p "$PORT" -h /www'


@dataclass(kw_only=True)
class NodeShop(Shop):
    """`registry` has the images of both versions."""

    cluster: Node
    registry: Registry

    def build_manifests(
        self,
        version: str,
        *,
        kind: str = "Deployment",
        port: int = PORT,
        is_port_named: bool = False,
        script: str = "",
        **spec_fields: Any,
    ) -> list[dict[str, Any]]:
        """Return a Service and a workload of two pods. `script` replaces the image's command."""
        workload = build_workload(kind, f"{self.registry.repository}:{version}", 2, **spec_fields)
        workload["spec"]["template"]["spec"]["containers"][0] |= {
            "env": [{"name": "PORT", "value": str(port)}],
            "ports": [{"name": "http", "containerPort": port}],
            "readinessProbe": {"httpGet": {"port": port}, "periodSeconds": 1, "timeoutSeconds": 5},
            **({"command": ["/busybox", "sh", "-c", script]} if script else {}),
        }
        service_spec = {
            "selector": {"app": "web"},
            "ports": [{"port": 80, "targetPort": "http" if is_port_named else port}],
        }
        return [{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": service_spec}, workload]

    def release(self, version: str, **options: Any) -> None:
        """Apply a version's manifests, without waiting for the rollout."""
        manifests = {"apiVersion": "v1", "kind": "List", "items": self.build_manifests(version, **options)}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(manifests))

    def release_with_helm(self, chart: Path, version: str, **options: Any) -> None:
        """Install or upgrade the Helm release `shop`, from a chart with a version's manifests."""
        (chart / "templates").mkdir(exist_ok=True)
        (chart / "Chart.yaml").write_text(CHART["Chart.yaml"])
        for manifest in self.build_manifests(version, **options):
            (chart / "templates" / f"{manifest['kind']}.yaml").write_text(json.dumps(manifest, indent=2))
        run_helm(self, "upgrade", "--install", "shop", str(chart))

    def select_workload(self, workload: str) -> None:
        """Change the connection's `workload` setting."""
        self.access = replace(self.access, settings={**self.access.settings, "workload": workload})

    def delete_image(self, version: str) -> None:
        """Delete an image from both the registry and the node."""
        del self.registry.objects[version]
        self.remove_image_from_node(version)

    def remove_image_from_node(self, version: str) -> None:
        """Delete an image as the kubelet's garbage collection does, so that the next pod must pull it."""
        self.cluster.manage_images("remove", "--sync", f"{self.registry.repository}:{version}")

    def get_service_ip(self) -> str:
        return self.cluster.request("GET", f"/api/v1/namespaces/{self.namespace}/services/web")["spec"]["clusterIP"]

    def list_pods(self) -> list[dict[str, Any]]:
        """Return the pods, including those that are terminating."""
        return self.cluster.request("GET", f"/api/v1/namespaces/{self.namespace}/pods")["items"]

    def fetch_version(self) -> str | None:
        """Return the version that the Service serves, or None if it is down."""
        return self.cluster.namespaces.fetch(self.get_service_ip())

    def list_running_versions(self, port: int = PORT) -> list[str]:
        """Return the version of each pod that answers a direct request."""
        addresses = [f"{pod['status']['podIP']}:{port}" for pod in self.list_pods() if "podIP" in pod["status"]]
        return sorted(filter(None, map(self.cluster.namespaces.fetch, addresses)))

    def wait_for_service(self, version: str | None) -> None:
        """Wait until the Service serves the version, or is down for None. kube-proxy lags behind the pods."""
        wait_until(
            self.fetch_version,
            interval=0.5,
            condition=lambda served: served == version,
            description=f"the Service to serve {version}",
        )

    def wait_until_only(self, version: str, port: int = PORT) -> None:
        """Wait until the only pods are two ready ones of the version, and the Service serves it."""

        def is_rolled_out() -> bool:
            readiness = [dig(pod, "status", "containerStatuses", 0, "ready") for pod in self.list_pods()]
            return readiness == [True] * 2 and self.list_running_versions(port) == [version] * 2

        wait_until(is_rolled_out, interval=0.5, description=f"two ready pods of {version}")
        self.wait_for_service(version)
