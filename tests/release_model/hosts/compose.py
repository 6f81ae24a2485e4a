"""A Compose project with `web` and `worker` on one image. Its files are real, and the Docker CLI is a fake."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from rollback_portal.runner.compose.history import compute_reference
from rollback_portal.runner.protocol import JobResult
from tests.release_model.hosts.base import HostContext
from tests.release_model.hosts.own_server import OwnServer, build_process_result
from tests.release_model.journal import Build

SERVICES = ("web", "worker")
HELD_IMAGE_PATTERN = re.compile(r'^  "(\w+)":\n    image: (\S+)$', re.MULTILINE)


@dataclass(frozen=True)
class Image:
    build: Build
    created_at: str


@dataclass(frozen=True)
class Container:
    image_id: str
    image_name: str
    created_at: str


class Compose(OwnServer):
    """The pipeline builds `shop:VERSION` on the server and writes the tag to `.env`. A rebuild moves that tag."""

    provider, executable_name = "compose", "docker"
    shows_version = True
    shows_digest = True
    definitions: Mapping[str, Mapping[str, Any]] = {service: {"image": "shop:${TAG}"} for service in SERVICES}

    def __init__(self, context: HostContext) -> None:
        super().__init__(context)
        self.images: dict[str, Image] = {}  # by ID
        self.tags: dict[str, str] = {}  # image ID by name
        self.containers: dict[str, Container] = {}  # by service
        self.project = context.directory / "shop"
        self.project.mkdir()
        self.env_file, self.override_file = self.project / ".env", self.project / "compose.override.yaml"
        (self.project / "compose.yaml").write_text(json.dumps({"services": self.definitions}))

    def build_configuration(self) -> str:
        return f'[compose.shop]\ndirectory = "{self.project}"\nset = {{PATH = "{self.executable.parent}"}}\n'

    def get_tag(self, build: Build) -> str:
        return build.version

    def deploy(self, build: Build) -> None:
        self.images[build.digest] = Image(build, datetime.now(UTC).isoformat())
        self.roll_back(build)

    def roll_back(self, build: Build) -> None:
        self._select(build)
        self._start(SERVICES)

    def restart(self) -> None:
        """Run `docker compose up --force-recreate`."""
        self._start(SERVICES)

    def get_serving(self) -> Build:
        [image_id] = {container.image_id for container in self.containers.values()}
        return self.images[image_id].build

    def get_reference(self, build: Build) -> str:
        return compute_reference(dict.fromkeys(SERVICES, build.digest))

    def repair(self) -> None:
        self.fails_to_start = False
        self._select(self.get_serving())

    def run_process(self, arguments: Sequence[str], variables: Mapping[str, str]) -> JobResult:
        match arguments:
            case ["compose", *options] if "config" in options:
                return build_process_result(json.dumps({"name": "shop", "services": self._resolve(options, variables)}))
            case ["compose", "up", *options]:
                if self.fails_to_start:
                    return build_process_result(exit_code=1)
                self._start(options[options.index("--") + 1 :])
            case ["context", *_]:
                return build_process_result(exit_code=1)
            case ["ps", *_]:
                return build_process_result("\n".join(self.containers))
            case ["images", *_]:
                return build_process_result(self._list_images())
            case ["container", "inspect", *services]:
                return build_process_result(json.dumps([self._inspect_container(service) for service in services]))
            case ["image", "inspect", *image_ids]:
                return build_process_result(json.dumps([self._inspect_image(image_id) for image_id in image_ids]))
            case ["tag", image_id, name]:
                self.tags[name] = image_id
            case ["rmi", name]:
                del self.tags[name]
            case _:
                raise NotImplementedError(arguments)
        return build_process_result()

    def _select(self, build: Build) -> None:
        """Make the project name the build, and remove any hold."""
        self.tags[f"shop:{self.get_tag(build)}"] = build.digest
        self.env_file.write_text(f"TAG={self.get_tag(build)}\n")
        self.override_file.unlink(missing_ok=True)

    def _start(self, services: Sequence[str]) -> None:
        definitions = self._resolve([], {})
        for service in services:
            name = definitions[service]["image"]
            self.containers[service] = Container(self.tags.get(name, name), name, datetime.now(UTC).isoformat())

    def _resolve(self, options: Sequence[str], variables: Mapping[str, str]) -> dict[str, dict[str, Any]]:
        """Return the services as `docker compose config` prints them."""
        tag = variables.get("TAG") or self.env_file.read_text().strip().removeprefix("TAG=")
        services = {service: dict(definition) for service, definition in self.definitions.items()}
        if "--no-interpolate" not in options:
            for definition in services.values():
                definition["image"] = definition["image"].replace("${TAG}", tag)
        files = [Path(option.removeprefix("--file=")) for option in options if option.startswith("--file=")]
        for path in filter(Path.exists, files or [self.override_file]):
            for service, image in HELD_IMAGE_PATTERN.findall(path.read_text()):
                services[service] = {"image": image, "pull_policy": "never"}
        return services

    def _list_names(self, image_id: str) -> list[str]:
        return [name for name, tagged_id in self.tags.items() if tagged_id == image_id]

    def _list_images(self) -> str:
        return "\n".join(
            f"{image_id} {name} {name.partition(':')[0]}@<none>"
            for image_id in reversed(self.images)
            for name in self._list_names(image_id) or ["<none>:<none>"]
        )

    def _inspect_image(self, image_id: str) -> dict[str, Any]:
        return {"Id": image_id, "Created": self.images[image_id].created_at, "RepoTags": self._list_names(image_id)}

    def _inspect_container(self, service: str) -> dict[str, Any]:
        container = self.containers[service]
        return {
            "Id": service,
            "Image": container.image_id,
            "Created": container.created_at,
            "Config": {"Image": container.image_name, "Labels": {"com.docker.compose.service": service}},
            "RestartCount": 0,
            "State": {"Status": "running", "Health": {"Status": "healthy"}},
        }


class ComposeLatest(Compose):
    """The pipeline runs `docker compose up --build`. Only `web` has `build`, and the images have no labels."""

    shows_version = False
    definitions: Mapping[str, Mapping[str, Any]] = {
        "web": {"image": "shop:latest", "build": {"context": "."}},
        "worker": {"image": "shop:latest"},
    }

    def get_tag(self, build: Build) -> str:
        return "latest"
