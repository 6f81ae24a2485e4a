"""A fake kubelet that reports pod status without running containers."""

from __future__ import annotations

import contextlib
import json
import threading
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from tests.adapters.cluster.control_plane import ADMIN_TOKEN, Cluster

MERGE_PATCH = "application/merge-patch+json"


class Kubelet:
    """Marks every pod ready unless its image is in `broken`: {image: (reason, message)}.

    Each new pod pulls its image: `registry` maps an image reference to the digest that its tag points to now.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.broken = cluster, dict[str, tuple[str, str]]()
        self.registry: dict[str, str] = {}
        self.stopped = False
        threading.Thread(target=self._watch, daemon=True, name="kubelet").start()

    def close(self) -> None:
        """Stop reporting pod status."""
        self.stopped = True

    def _watch(self) -> None:
        """Watch pods, reconnecting whenever the API server closes the watch."""
        headers = {"Authorization": f"Bearer {ADMIN_TOKEN}"}
        request = Request(f"{self.cluster.address}/api/v1/pods?watch=true", headers=headers)
        while not self.stopped:
            with contextlib.suppress(OSError), urlopen(request, context=self.cluster.context) as events:
                for line in events:
                    event = json.loads(line)
                    if event["type"] in ("ADDED", "MODIFIED"):
                        self._report_status(event["object"])

    def _report_status(self, pod: dict[str, Any]) -> None:
        """Set a new pod's status: ready, unless one of its images is listed in `broken`."""
        if pod.get("status", {}).get("containerStatuses") or pod["metadata"].get("deletionTimestamp"):
            return
        failures = {container["image"]: self.broken.get(container["image"]) for container in pod["spec"]["containers"]}
        ready = "False" if any(failures.values()) else "True"
        status = {
            "phase": "Running",
            "conditions": [{"type": kind, "status": ready} for kind in ("Ready", "ContainersReady")],
            "containerStatuses": [
                _build_container_status(container["name"], container["image"], failures[container["image"]])
                | {"imageID": self._pull(container["image"])}
                for container in pod["spec"]["containers"]
            ],
        }
        path = f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}/status"
        try:
            self.cluster.request("PATCH", path, {"status": status}, MERGE_PATCH)
        except HTTPError as error:
            if error.code not in (404, 409):  # deleted or changed concurrently
                raise

    def _pull(self, image: str) -> str:
        """Return the `imageID` as containerd reports it, or "" for an image that is not in the registry."""
        name, _, digest = image.partition("@")
        digest = digest or self.registry.get(image, "")
        return f"{name.rpartition(':')[0]}@{digest}" if digest else ""


def _build_container_status(name: str, image: str, failure: tuple[str, str] | None) -> dict[str, Any]:
    """Return a running container's status, or a waiting one if `failure` gives a (reason, message)."""
    started = {"startedAt": "2026-01-01T00:00:00Z"}
    state = {"waiting": {"reason": failure[0], "message": failure[1]}} if failure else {"running": started}
    return {"name": name, "image": image, "ready": not failure, "restartCount": 0, "state": state}
