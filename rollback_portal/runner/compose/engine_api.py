"""Reads containers and images from the Docker Engine's Unix socket, which is far cheaper than starting the CLI."""

from __future__ import annotations

import http.client
import json
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from typing import IO, Any, NamedTuple
from urllib.parse import urlencode

from rollback_portal.runner.compose.containers import ContainerDetails
from rollback_portal.runner.compose.project import Project, has_succeeded, list_project_labels

TIMEOUT_SECONDS = 3.0  # leaves the job time to use the CLI instead


class EngineApiError(Exception):
    """A request to the Engine failed."""


class Process(NamedTuple):
    age_seconds: int
    command: str  # can contain secrets


@dataclass(frozen=True)
class EngineApi:
    """A read-only client. Its requests raise EngineApiError."""

    socket_path: str

    @classmethod
    def discover(cls, project: Project) -> EngineApi | None:
        """Return a client for the Docker CLI's endpoint, or None if that is not a Unix socket."""
        result = project.run_docker("context", "inspect", "--format={{.Endpoints.docker.Host}}")
        endpoint = result.data["stdout"].strip() if has_succeeded(result) else ""
        return cls(endpoint.removeprefix("unix://")) if endpoint.startswith("unix:///") else None

    def inspect_containers(self, project_name: str) -> list[ContainerDetails]:
        query = urlencode({"all": 1, "filters": json.dumps({"label": list_project_labels(project_name)})})
        return [self._get(f"/containers/{entry['Id']}/json") for entry in self._get(f"/containers/json?{query}")]

    def inspect_image(self, image_id: str) -> dict[str, Any]:
        return dict(self._get(f"/images/{image_id}/json"))

    def list_image_names(self) -> list[list[str]]:
        """Return each image's ID, tags and digests, newest image first."""
        return [
            [image["Id"], *(image.get("RepoTags") or ()), *(image.get("RepoDigests") or ())]
            for image in self._get("/images/json?all=1")
        ]

    def list_images_with_manifests(self) -> list[dict[str, Any]]:
        """Return each image's summary. Only the containerd store adds `Manifests`, and only Podman adds `Digest`."""
        return list(self._get("/images/json?all=1&manifests=1"))

    def list_processes(self, container_id: str) -> list[Process]:
        table = self._get(f"/containers/{container_id}/top?{urlencode({'ps_args': '-eo pid,etimes,args'})}")
        try:
            return [Process(int(age), command) for _pid, age, command in table["Processes"] or ()]
        except ValueError:
            raise EngineApiError("unexpected process list") from None

    @contextmanager
    def open_archive(self, container_id: str, path: str) -> Iterator[IO[bytes] | None]:
        """Yield a path in a container as a tar stream, or None if it does not exist."""
        with self._request(f"/containers/{container_id}/archive?{urlencode({'path': path})}") as response:
            if response.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                raise EngineApiError(f"HTTP {response.status}")
            yield response if response.status == HTTPStatus.OK else None

    def _get(self, path: str) -> Any:
        with self._request(path) as response:
            if response.status != HTTPStatus.OK:
                raise EngineApiError(f"HTTP {response.status}")
            return json.load(response)

    @contextmanager
    def _request(self, path: str) -> Iterator[http.client.HTTPResponse]:
        try:
            with closing(http.client.HTTPConnection("docker")) as connection:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.settimeout(TIMEOUT_SECONDS)
                connection.sock.connect(self.socket_path)
                connection.request("GET", path)
                with connection.getresponse() as response:
                    yield response
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise EngineApiError(str(error)) from error
