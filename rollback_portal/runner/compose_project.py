"""Reads a Compose project through the Docker CLI: its files, configuration, containers and local images."""

from __future__ import annotations

import json
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple

from rollback_portal.runner.compose_files import find_assignment, read_file
from rollback_portal.runner.compose_images import Image, ImageName, is_data_store, shorten_id
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets import JobContext, JobRejectedError

LABEL_PREFIX = "com.docker.compose."
DEFAULT_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
OVERRIDE_FILES = (
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
)
CRASH_LOOP_WINDOW = timedelta(seconds=10)  # Docker's own limit for a successful start


class ComposeFiles(NamedTuple):
    """The files that Compose loads, and the file that takes precedence, which may not exist yet."""

    loaded: list[Path]
    override: Path


@dataclass(frozen=True)
class ProjectSettings:
    """How the team runs Compose. Empty values leave the choice to Compose."""

    directory: Path
    name: str
    files: tuple[str, ...]
    env_file: str
    services: tuple[str, ...]
    compose_command: tuple[str, ...]
    variables: Mapping[str, str]


@dataclass(frozen=True)
class Container:
    """A service's container. `problem` completes "<service> …" and is empty if the container is healthy."""

    image_id: str
    image_name: str
    created_at: str
    problem: str
    has_health_check: bool
    config_files: tuple[str, ...]
    environment: Mapping[str, str]


@dataclass(frozen=True)
class ProjectConfig:
    """The output of `docker compose config`. It contains secrets."""

    name: str
    services: Mapping[str, Mapping[str, Any]]

    def get_image(self, service: str) -> str:
        """Return the image name, which Compose generates for a service that only has `build`."""
        return str(self.services[service].get("image") or f"{self.name}-{service}")

    @property
    def one_off_services(self) -> set[str]:
        """Services that are not expected to keep running, such as migrations."""
        names = {
            name
            for service in self.services.values()
            for name, dependency in (service.get("depends_on") or {}).items()
            if dependency.get("condition") == "service_completed_successfully"
        }
        return names | {
            name
            for name, service in self.services.items()
            if 0 in (service.get("scale"), (service.get("deploy") or {}).get("replicas"))
        }


class Project:
    """A project, as seen by one job. Methods raise JobRejectedError if Docker or a file cannot be read."""

    def __init__(self, settings: ProjectSettings, context: JobContext) -> None:
        self.settings, self.context = settings, context
        self.env_path = settings.directory / (settings.env_file or ".env")

    def run_docker(self, *arguments: str, capture: bool = True) -> JobResult:
        """Run the Docker CLI."""
        return self._run(["docker", *arguments], {}, capture)

    def run_compose(self, *arguments: str) -> JobResult:
        """Run Compose as the team does, and stream its output."""
        return self._run([*self._build_compose_argv(self.settings.files), *arguments], {}, False)

    def list_files(self) -> ComposeFiles:
        directory = self.settings.directory
        names = list(self.settings.files)
        if not names and (value := self._get_variable("COMPOSE_FILE")):
            names = value.split(self._get_variable("COMPOSE_PATH_SEPARATOR") or ":")
        if names:
            return ComposeFiles([directory / name for name in names], directory / names[-1])
        base = next((directory / name for name in DEFAULT_FILES if read_file(directory / name) is not None), None)
        if base is None:
            raise JobRejectedError(f"There is no Compose file in {directory}.")
        override = next((directory / name for name in OVERRIDE_FILES if (directory / name).exists()), None)
        if override:
            return ComposeFiles([base, override], override)
        return ComposeFiles([base], base.with_suffix(f".override{base.suffix}"))

    def read_config(self) -> ProjectConfig:
        """Return the configuration that `docker compose up` would apply now."""
        return self._read_config(self._build_compose_argv(self.settings.files), {})

    def preview_config(self, last_file_text: str, variables: Mapping[str, str], *options: str) -> ProjectConfig:
        """Return the configuration with other variables and another last file, without changing the project."""
        files, last_file = self.list_files()
        with tempfile.NamedTemporaryFile(dir=self.context.state_directory, suffix=".yaml") as copy:
            copy.write(last_file_text.encode(errors="surrogateescape"))
            copy.flush()
            names = [str(path) for path in files if path != last_file] + ([copy.name] if last_file_text else [])
            argv = [*self._build_compose_argv(names), "--project-directory", str(files[0].parent)]
            return self._read_config(argv, variables, *options)

    def select_services(self, config: ProjectConfig) -> list[str]:
        """Return the services that make up a release."""
        if unknown := [name for name in self.settings.services if name not in config.services]:
            raise JobRejectedError(f"“services” lists {', '.join(unknown)}, which the Compose file does not define.")
        services = list(self.settings.services) or [
            name
            for name in config.services
            if name not in config.one_off_services and not is_data_store(name, config.get_image(name))
        ]
        if not services:
            raise JobRejectedError("The project has only data stores and one-off services. Set “services”.")
        return sorted(services)

    def list_containers(self, config: ProjectConfig) -> dict[str, list[Container]]:
        """Return the containers of each service, including stopped ones."""
        filters = [f"--filter=label={LABEL_PREFIX}{label}" for label in (f"project={config.name}", "oneoff=False")]
        container_ids = self._get_stdout(self.run_docker("ps", "--all", "--quiet", *filters), "docker ps").split()
        containers: dict[str, list[Container]] = {name: [] for name in config.services}
        for details in self._inspect("container", container_ids):
            service = details["Config"]["Labels"][f"{LABEL_PREFIX}service"]
            containers.setdefault(service, []).append(_parse_container(details))
        return containers

    def list_local_images(self) -> dict[str, str]:
        """Return the ID of each local image by every `ImageName.key` that it has, its ID included."""
        template = "--format={{.ID}} {{.Repository}}:{{.Tag}} {{.Repository}}@{{.Digest}}"
        output = self._get_stdout(self.run_docker("images", "--no-trunc", "--digests", template), "docker images")
        rows = [line.split() for line in output.splitlines()]
        return {ImageName.parse(name).key: row[0] for row in rows for name in row if "<none>" not in name}

    def describe_images(self, names_by_id: Mapping[str, str]) -> dict[str, Image]:
        """Return images by ID. An image that has been deleted has only its ID and name."""
        details_by_id = {details["Id"]: details for details in self._inspect("image", list(names_by_id))}
        return {
            image_id: _parse_image(image_id, name, details_by_id.get(image_id, {}))
            for image_id, name in names_by_id.items()
        }

    def _inspect(self, kind: str, object_ids: Sequence[str]) -> list[dict[str, Any]]:
        if not object_ids:
            return []
        result = self.run_docker(kind, "inspect", *object_ids)
        if result.status is JobStatus.FINISHED and result.data["stdout"].startswith("["):
            return list(json.loads(result.data["stdout"]))  # exit code 1 if some were removed in the meantime
        raise JobRejectedError(describe_failure(f"docker {kind} inspect", result))

    def _read_config(self, argv: Sequence[str], variables: Mapping[str, str], *options: str) -> ProjectConfig:
        result = self._run([*argv, "config", "--format=json", *options], variables, True)
        try:
            values = json.loads(self._get_stdout(result, "docker compose config"))
            return ProjectConfig(values["name"], values["services"])
        except (ValueError, KeyError):
            raise JobRejectedError("“docker compose config” did not print a project with services.") from None

    def _build_compose_argv(self, files: Sequence[str]) -> list[str]:
        options = {"--project-name": self.settings.name, "--env-file": self.settings.env_file}
        argv = [*self.settings.compose_command, *(f"{name}={value}" for name, value in options.items() if value)]
        return [*argv, *(f"--file={name}" for name in files)]

    def _get_variable(self, name: str) -> str:
        if name in self.settings.variables:
            return self.settings.variables[name]
        assignment = find_assignment(read_file(self.env_path) or "", name)
        return assignment["value"].strip("'\"") if assignment else ""

    def _run(self, argv: Sequence[str], variables: Mapping[str, str], capture: bool) -> JobResult:
        environment = {**self.settings.variables, **variables}
        executable = shutil.which(argv[0], path=environment["PATH"])
        if executable is None:
            return JobResult(JobStatus.REJECTED, f"{argv[0]} is not installed, or not on the runner's PATH.")
        return self.context.run([executable, *argv[1:]], str(self.settings.directory), environment, capture=capture)

    def _get_stdout(self, result: JobResult, command: str) -> str:
        if not has_succeeded(result):
            raise JobRejectedError(describe_failure(command, result))
        return str(result.data["stdout"])


def has_succeeded(result: JobResult) -> bool:
    """Return whether a process ran to its end with exit code 0."""
    return result.status is JobStatus.FINISHED and result.exit_code == 0


def describe_failure(command: str, result: JobResult) -> str:
    """Return a sentence about a failed process, with its last line of output."""
    if result.status is not JobStatus.FINISHED:
        return f"“{command}” did not finish. {result.message}"
    last_line = "".join(f": {line.strip().rstrip('.')[:300]}" for line in result.output.strip().splitlines()[-1:])
    return f"“{command}” exited with code {result.exit_code}{last_line}."


def _parse_container(details: Mapping[str, Any]) -> Container:
    config = details["Config"]
    return Container(
        image_id=details["Image"],
        image_name=config["Image"],
        created_at=_parse_time(details["Created"]).isoformat(),
        problem=_find_container_problem(details),
        has_health_check=bool(details["State"].get("Health")),
        config_files=tuple(filter(None, config["Labels"].get(f"{LABEL_PREFIX}project.config_files", "").split(","))),
        environment=dict(entry.partition("=")[::2] for entry in config.get("Env") or ()),
    )


def _find_container_problem(details: Mapping[str, Any]) -> str:
    state = details["State"]
    if state["Status"] == "exited":
        return f"has exited with code {state['ExitCode']}"
    if state["Status"] != "running":
        return "has not started" if state["Status"] == "created" else f"is {state['Status']}"
    if health := (state.get("Health") or {}).get("Status"):
        return {"healthy": "", "starting": "has not passed its health check yet"}.get(health, "is unhealthy")
    if details["RestartCount"] and datetime.now(UTC) - _parse_time(state["StartedAt"]) < CRASH_LOOP_WINDOW:
        return "is restarting"
    return ""


def _parse_image(image_id: str, name: str, details: Mapping[str, Any]) -> Image:
    deployed_name = ImageName.parse(name)
    labels = (details.get("Config") or {}).get("Labels") or {}
    names = [
        deployed_name,
        *map(ImageName.parse, [*(details.get("RepoTags") or ()), *(details.get("RepoDigests") or ())]),
    ]
    names = [candidate for candidate in names if candidate.repository == deployed_name.repository]
    # A tag comes first, because an image inherits the labels of its base image.
    version = next((candidate.tag for candidate in names if candidate.has_version_tag), "")
    fallback = f"{deployed_name.tag or 'image'}-{shorten_id(image_id)[:7]}"
    return Image(
        id=image_id,
        name=name,
        digest=next((candidate.key for candidate in names if candidate.repository and candidate.digest), ""),
        version=(version or labels.get("org.opencontainers.image.version") or fallback)[:80],
        commit=labels.get("org.opencontainers.image.revision", "")[:64],
        created_at=_parse_time(details["Created"]).isoformat() if details.get("Created") else "",
    )


def _parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
