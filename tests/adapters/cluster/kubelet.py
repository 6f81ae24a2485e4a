"""A fake kubelet that reports pod status as a real one does, without running containers."""

from __future__ import annotations

import contextlib
import json
import threading
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from tests.adapters.cluster.control_plane import ADMIN_TOKEN, Cluster

MERGE_PATCH = "application/merge-patch+json"
STARTED_AT = "2026-01-01T00:00:00Z"
RUNNING = {"running": {"startedAt": STARTED_AT}}
EXITED = {"terminated": {"exitCode": 3, "reason": "Error", "startedAt": STARTED_AT, "finishedAt": STARTED_AT}}
ContainerStatus = dict[str, Any]


class Kubelet:
    """Marks every pod ready, unless one of its images is listed here.

    - `broken`: {image: (reason, message)}. The container waits for that reason. Unless the reason is
      CrashLoopBackOff, it has never started, so its pod stays pending.
    - `never_ready`: the container runs, but its readiness probe fails.
    - `ignores_sigterm`: once deleted, the pod stays running and ready until `kill_terminating_pods`.

    Each new pod pulls its image: `registry` maps an image reference to the digest that its tag points to now.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.broken = cluster, dict[str, tuple[str, str]]()
        self.never_ready: set[str] = set()
        self.ignores_sigterm: set[str] = set()
        self.registry: dict[str, str] = {}
        self.stopped = False
        threading.Thread(target=self._watch, daemon=True, name="kubelet").start()

    def close(self) -> None:
        """Stop reporting pod status."""
        self.stopped = True

    def kill_terminating_pods(self, namespace: str) -> None:
        """End the grace period of the namespace's deleted pods."""
        for pod in self.cluster.request("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]:
            if pod["metadata"].get("deletionTimestamp"):
                self.cluster.request("DELETE", f"{_get_path(pod)}?gracePeriodSeconds=0")

    def _watch(self) -> None:
        """Watch pods, reconnecting whenever the API server closes the watch."""
        headers = {"Authorization": f"Bearer {ADMIN_TOKEN}"}
        request = Request(f"{self.cluster.address}/api/v1/pods?watch=true", headers=headers)
        while not self.stopped:
            with contextlib.suppress(OSError), urlopen(request, context=self.cluster.context) as events:
                for line in events:
                    event = json.loads(line)
                    if event["type"] in ("ADDED", "MODIFIED"):
                        self._start(event["object"])

    def _start(self, pod: dict[str, Any]) -> None:
        """Report a new pod's first status and, for a failure that backs off, the one in which it stays."""
        if pod.get("status", {}).get("containerStatuses") or pod["metadata"].get("deletionTimestamp"):
            return
        containers = pod["spec"]["containers"]
        histories = [self._list_statuses(container) for container in containers]
        try:
            if not pod["spec"].get("nodeName") and self.ignores_sigterm & {entry["image"] for entry in containers}:
                # The API server deletes a pod without a node immediately, as if it had exited on SIGTERM.
                binding = {"metadata": {"name": pod["metadata"]["name"]}, "target": {"name": "one"}}
                self.cluster.request("POST", f"{_get_path(pod)}/binding", binding)
            for index in range(max(map(len, histories))):
                status = _build_pod_status([history[min(index, len(history) - 1)] for history in histories])
                self.cluster.request("PATCH", f"{_get_path(pod)}/status", {"status": status}, MERGE_PATCH)
        except HTTPError as error:
            if error.code not in (404, 409):  # deleted or changed concurrently
                raise

    def _list_statuses(self, container: dict[str, Any]) -> list[ContainerStatus]:
        """Return the statuses that a container goes through."""
        image = container["image"]
        created = {"name": container["name"], "image": image, "imageID": "", "restartCount": 0}
        created |= {"ready": False, "started": False}
        pulled = {**created, "imageID": self._pull(image)}
        if image not in self.broken:
            return [{**pulled, "started": True, "ready": image not in self.never_ready, "state": RUNNING}]
        reason, message = self.broken[image]
        waiting = {"waiting": {"reason": reason, "message": message}}
        if reason == "CrashLoopBackOff":
            return [{**pulled, "state": EXITED}, {**pulled, "restartCount": 1, "state": waiting, "lastState": EXITED}]
        if reason == "ImagePullBackOff":
            first_error = {"waiting": {"reason": "ErrImagePull", "message": format_pull_error(image)}}
            return [{**created, "state": first_error}, {**created, "state": waiting}]
        return [{**created, "state": waiting}]

    def _pull(self, image: str) -> str:
        """Return the `imageID` as containerd reports it, or "" for an image that is not in the registry."""
        name, _, digest = image.partition("@")
        digest = digest or self.registry.get(image, "")
        return f"{name.rpartition(':')[0]}@{digest}" if digest else ""


def format_pull_error(image: str) -> str:
    """Return containerd's error for an image that its registry does not have."""
    return (
        f'rpc error: code = NotFound desc = failed to pull and unpack image "{image}": '
        f'failed to resolve reference "{image}": {image}: not found'
    )


def build_pull_failure(image: str) -> tuple[str, str]:
    """Return the entry of `Kubelet.broken` for a missing image."""
    return "ImagePullBackOff", f'Back-off pulling image "{image}": ErrImagePull: {format_pull_error(image)}'


def _get_path(pod: dict[str, Any]) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"


def _build_pod_status(statuses: list[ContainerStatus]) -> dict[str, Any]:
    condition = {"status": "True"}
    if unready := " ".join(status["name"] for status in statuses if not status["ready"]):
        message = f"containers with unready status: [{unready}]"
        condition = {"status": "False", "reason": "ContainersNotReady", "message": message}
    is_pending = any("waiting" in status["state"] and not status["restartCount"] for status in statuses)
    return {
        "phase": "Pending" if is_pending else "Running",
        "conditions": [{"type": kind, **condition} for kind in ("Ready", "ContainersReady")],
        "containerStatuses": statuses,
    }
