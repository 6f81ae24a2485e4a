"""Finds out how a Compose project was started, from its containers. Root reads none of the project's files."""

from __future__ import annotations

import http.client
import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

from rollback_portal.runner.compose import podman
from rollback_portal.runner.compose.containers import LABEL_PREFIX, parse_exposed_ports
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import DEFAULT_FILES, OVERRIDE_FILES
from rollback_portal.runner.compose.roles import DATA_STORE_PORTS
from rollback_portal.runner.installer.host import SEARCH_PATH, Host, InstallError
from rollback_portal.runner.installer.traefik import Route, list_routes

MIN_COMPOSE_VERSION = (2, 24, 4)
HTTP_TIMEOUT_SECONDS = 5
MAX_REDIRECTS = 10
WILDCARD_ADDRESSES = ("", "0.0.0.0", "::")  # noqa: S104 # compared, not bound
APP_URL_ADVICE = "To monitor the application, run this command again with --app-url URL."
DOCKER_HOST_ADVICE = (
    "If the project runs on rootless Docker or Podman, the runner needs “set.DOCKER_HOST”. To save it, run this "
    f"command again with --docker-host unix:///run/user/UID/docker.sock, or --docker-host {podman.SOCKET_ADDRESS}."
)
PODMAN_ADVICE = (
    f"Use Podman's socket. {podman.SOCKET_STEPS} Then run this command again with "
    f"--docker-host {podman.SOCKET_ADDRESS}, which saves “set.DOCKER_HOST”."
)


@dataclass(frozen=True, order=True)
class PublishedPort:
    service: str
    address: str
    number: int

    @property
    def url(self) -> str:
        hostname = f"[{self.address}]" if ":" in self.address else self.address
        return f"http://{hostname}:{self.number}"


@dataclass(frozen=True)
class DiscoveredProject:
    """How the team runs Compose. Empty values mean Compose's defaults."""

    directory: Path
    name: str = ""
    files: Sequence[str] = ()
    env_file: str = ""
    ports: Sequence[PublishedPort] = ()
    may_use_private_registry: bool = False
    routes: Sequence[Route] = ()


@dataclass(frozen=True)
class UrlChoice:
    """The application's URL, or "", and the reason for it."""

    url: str
    explanation: str


def find_compose_command(host: Host) -> list[str]:
    """Return `compose_command` for a standalone Compose, or [] for the plugin. Raises InstallError."""
    executable = host.find_program("docker")
    if executable is None:
        advice = PODMAN_ADVICE if host.find_program("podman") else "Run this on the application's server."
        raise InstallError(f"Docker is not installed in {SEARCH_PATH}. {advice}")
    if podman.is_cli_executable(executable):
        raise InstallError(f"{podman.CLI_PROBLEM} {PODMAN_ADVICE}")
    command = []
    result = host.run("docker", "compose", "version", "--short")
    standalone = host.find_program("docker-compose")
    if result.returncode != 0 and standalone:
        command = [standalone]
        result = host.run(standalone, "version", "--short")
    version = result.stdout.strip() if result.returncode == 0 else "none"
    match = re.match(r"v?(\d+)\.(\d+)\.(\d+)", version)  # some distributions' builds report only "dev"
    is_outdated = match is not None and tuple(map(int, match.groups())) < MIN_COMPOSE_VERSION
    if result.returncode != 0 or is_outdated:
        minimum = ".".join(map(str, MIN_COMPOSE_VERSION))
        raise InstallError(f"Install Docker Compose {minimum} or newer for all users (found: {version}).")
    return command


def discover_project(host: Host, directory: Path, docker_host: str) -> DiscoveredProject:
    """Describe the project in a directory. Without `docker_host`, use Docker's default engine. Raises InstallError."""
    containers = _list_containers(host, directory, docker_host)
    if not containers:
        if not any(os.path.lexists(directory / name) for name in DEFAULT_FILES):
            raise InstallError(
                f"{directory} has no Compose file, and no container was started from it. Run this command in the "
                "project's directory, or give that directory with --compose."
            )
        return DiscoveredProject(directory)

    names = sorted({_get_label(container, "project") for container in containers})
    if len(names) > 1:
        raise InstallError(
            f"Several Compose projects run from {directory}: {', '.join(names)}. Write a [compose.NAME] table with "
            "“directory” and “project”, and use --config FILE instead of --compose."
        )
    newest = max(containers, key=lambda container: container["Created"])
    directory = Path(_get_label(newest, "project.working_dir"))  # keeps a link such as `current`
    files = _list_paths(newest, "project.config_files", directory)
    env_files = _list_paths(newest, "project.environment_file", directory)
    if len(env_files) > 1:
        raise InstallError(f"The project uses several env files ({', '.join(env_files)}). The runner supports one.")
    return DiscoveredProject(
        directory=directory,
        name=names[0],
        files=() if _are_default_files(files, directory) else files,
        env_file=env_files[0] if env_files else "",
        ports=sorted({port for container in containers for port in _list_ports(container)}),
        may_use_private_registry=any(map(_may_be_private_image, containers)),
        routes=sorted({route for container in containers for route in list_routes(container["Config"]["Labels"])}),
    )


def choose_url(project: DiscoveredProject) -> UrlChoice:
    """Select the only published port, or else the best of Traefik's routes, unless services have different hosts."""
    choice = _choose_port(project.ports)
    if choice.url or not project.routes:
        return choice
    best = project.routes[0]
    best_by_service = {route.service: route for route in reversed(project.routes)}
    if any(route.host != best.host for route in best_by_service.values()):
        candidates = ", ".join(f"{route.url} ({service})" for service, route in sorted(best_by_service.items()))
        return UrlChoice("", f"none, because Traefik routes to several services: {candidates}. {APP_URL_ADVICE}")
    return UrlChoice(best.url, f"{best.url}, from a Traefik label of {best.service}. Use --app-url to change it.")


def _choose_port(ports: Sequence[PublishedPort]) -> UrlChoice:
    """Select the only published port, if `/` leads to HTTP 200 on that port, so that checks reach a page."""
    if not ports:
        return UrlChoice("", f"none, because no application container publishes a fixed port. {APP_URL_ADVICE}")
    if len(ports) > 1:
        candidates = ", ".join(f"{port.number} ({port.service})" for port in ports)
        return UrlChoice("", f"none, because several ports are published: {candidates}. {APP_URL_ADVICE}")
    port = ports[0]
    try:
        status = _fetch_home_page_status(port)
    except (OSError, ValueError, http.client.HTTPException):
        return UrlChoice("", f"none, because {port.url} ({port.service}) does not respond to HTTP. {APP_URL_ADVICE}")
    if status != HTTPStatus.OK:
        problem = f"{port.url} ({port.service}) responds with HTTP {status}. {_explain_status(status, port)}"
        return UrlChoice("", f"none, because {problem} {APP_URL_ADVICE}")
    return UrlChoice(port.url, f"{port.url}, the only published port ({port.service}). Use --app-url to change it.")


def _fetch_home_page_status(port: PublishedPort) -> int:
    """Return the status of `/`, after any redirects on the same port. Raises OSError, ValueError or HTTPException."""
    url = f"{port.url}/"
    for _ in range(MAX_REDIRECTS + 1):
        with closing(http.client.HTTPConnection(port.address, port.number, HTTP_TIMEOUT_SECONDS)) as connection:
            connection.request("GET", url.removeprefix(port.url))
            response = connection.getresponse()
        if not HTTPStatus.MULTIPLE_CHOICES <= response.status < HTTPStatus.BAD_REQUEST:
            break
        url = urljoin(url, response.getheader("Location", ""))
        if not url.startswith(f"{port.url}/"):
            break
    return response.status


def _explain_status(status: int, port: PublishedPort) -> str:
    if status == HTTPStatus.BAD_REQUEST:
        return f"Use the public URL, or allow the host name {port.address}, as in Django's ALLOWED_HOSTS."
    if HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
        return "The redirect leads to no page on this port, so use the public URL."
    return "Health checks need a URL that responds with HTTP 200."


def _list_containers(host: Host, directory: Path, docker_host: str) -> list[dict[str, Any]]:
    """Return the running containers that were started from the directory, or else the stopped ones."""
    docker = ["docker", f"--host={docker_host}"] if docker_host else ["docker"]
    result = host.run(*docker, "ps", "--all", "--quiet", f"--filter=label={LABEL_PREFIX}oneoff=False")
    if result.returncode != 0:
        if docker_host:
            problem = f"No engine responds at {docker_host}. Start it, or correct --docker-host."
        else:
            problem = f"Docker does not respond. Start it and run this command again. {DOCKER_HOST_ADVICE}"
        raise InstallError(f"{problem}\n{result.stderr.strip()}")
    container_ids = result.stdout.split()
    if not container_ids:
        return []
    containers = []
    for container in json.loads(host.run_checked(*docker, "container", "inspect", *container_ids)):
        if podman.is_cli_output(container):
            raise InstallError(f"{podman.CLI_PROBLEM} {PODMAN_ADVICE}")
        working_directory = _get_label(container, "project.working_dir")
        if working_directory and os.path.realpath(working_directory) == os.path.realpath(directory):
            containers.append(container)
    running = [container for container in containers if container["State"]["Running"]]
    return running or containers


def _get_label(container: Mapping[str, Any], name: str) -> str:
    return str(container["Config"]["Labels"].get(LABEL_PREFIX + name, ""))


def _may_be_private_image(container: Mapping[str, Any]) -> bool:
    """An image without a registry or a namespace is either built locally or one of Docker's official images."""
    # Podman qualifies such names with docker.io/library/ or localhost/.
    repository = ImageName.parse(container["Config"]["Image"]).repository.removeprefix("localhost/")
    return "/" in repository and not parse_exposed_ports(container) & DATA_STORE_PORTS


def _list_paths(container: Mapping[str, Any], label: str, directory: Path) -> list[str]:
    # Remove the directory first, because its name may contain a comma.
    relative_paths = re.sub(rf"(^|,){re.escape(str(directory))}/", r"\1", _get_label(container, label))
    return [path for path in relative_paths.split(",") if path]


def _are_default_files(files: Sequence[str], directory: Path) -> bool:
    """Return whether a plain `docker compose` loads the same files, ignoring any that were deleted since."""
    default_files = []
    for candidates in (DEFAULT_FILES, OVERRIDE_FILES):
        existing = [name for name in candidates if os.path.lexists(directory / name)]
        default_files += existing[:1]
    return default_files == [name for name in files if os.path.lexists(directory / name)]


def _list_ports(container: Mapping[str, Any]) -> list[PublishedPort]:
    """Return the fixed TCP ports of an application container. A random port would change with each rollback."""
    service = _get_label(container, "service")
    if parse_exposed_ports(container) & DATA_STORE_PORTS:
        return []
    ports = []
    bindings_by_port = container["HostConfig"].get("PortBindings") or {}
    for container_port, bindings in bindings_by_port.items():
        for binding in bindings or ():
            is_fixed = binding["HostPort"].isdigit() and binding["HostPort"] != "0"
            if is_fixed and container_port.endswith("/tcp"):
                address = "127.0.0.1" if binding["HostIp"] in WILDCARD_ADDRESSES else binding["HostIp"]
                ports.append(PublishedPort(service, address, int(binding["HostPort"])))
    return ports
