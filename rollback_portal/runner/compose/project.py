"""Reads a Compose project through the Docker CLI: its files, configuration, containers and local images."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import tempfile
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import IO, Any, BinaryIO, NamedTuple

from rollback_portal.runner.compose import podman
from rollback_portal.runner.compose.containers import (
    LABEL_PREFIX,
    Container,
    ContainerDetails,
    parse_container,
    parse_settings,
    parse_time,
)
from rollback_portal.runner.compose.env_files import get_value
from rollback_portal.runner.compose.files import HOLD_WARNING_VARIABLE, read_file
from rollback_portal.runner.compose.images import Image, ImageName, is_series_of, shorten_id
from rollback_portal.runner.compose.output import PROGRESS_PATTERN, redact_output
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.system.service_user import has_only_file_capabilities, suspend_file_access
from rollback_portal.runner.targets.access import get_directory_problem
from rollback_portal.runner.targets.base import JobContext, JobRejectedError

DOCKER_CONFIG_DIRECTORY = "/etc/rollback-portal/docker"  # writable only by root
DEFAULT_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
OVERRIDE_FILES = (
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
)
RESOURCE_KINDS = ("configs", "networks", "secrets", "volumes")  # top-level sections that services refer to
INTERRUPT_SECONDS = 15  # for Compose to end after an interrupt
MAX_ERROR_LINE_LENGTH = 300
MAX_VERSION_LENGTH = 80
MAX_COMMIT_LENGTH = 64


class Role(StrEnum):
    """What a service is to a rollback, which changes only the application."""

    APPLICATION = "application"
    DATA_STORE = "data_store"
    JOB = "job"
    OTHER = "other"

    @property
    def label(self) -> str:
        return self.replace("_", " ")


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
    roles: Mapping[str, Role] = field(default_factory=dict)


@dataclass(frozen=True)
class ProjectConfig:
    """The output of `docker compose config`. It contains secrets."""

    name: str
    services: Mapping[str, Mapping[str, Any]]
    jobs: frozenset[str] = frozenset()  # once the project's services are classified
    resources: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)  # by RESOURCE_KINDS, and then by name

    def get_image(self, service: str) -> str:
        """Return the image name, which Compose generates for a service that only has `build`."""
        return str(self.services[service].get("image") or f"{self.name}-{service}")

    def list_services_sharing_image(self, service: str) -> list[str]:
        """Return the services that have this one's image name, including itself."""
        name = ImageName.parse(self.get_image(service))
        return [other for other in self.services if ImageName.parse(self.get_image(other)) == name]

    def is_built(self, service: str) -> bool:
        """Return whether `up --build` builds the service's image, possibly for another service."""
        return any("build" in self.services[other] for other in self.list_services_sharing_image(service))

    def is_always_built(self, service: str) -> bool:
        """Return whether even a plain `up` builds the service's image."""
        policies = [self.services[other].get("pull_policy") for other in self.list_services_sharing_image(service)]
        return "build" in policies

    @property
    def one_off_services(self) -> set[str]:
        """Services that are not expected to keep running, such as migrations."""
        names = set(self.jobs)
        for name, service in self.services.items():
            deploy = service.get("deploy") or {}
            if service.get("scale") == 0 or deploy.get("replicas") == 0:
                names.add(name)
            dependencies = service.get("depends_on")
            for dependency_name, dependency in dependencies.items() if isinstance(dependencies, Mapping) else ():
                if dependency.get("condition") == "service_completed_successfully":
                    names.add(dependency_name)
        return names


class Project:
    """A project, as seen by one job. Methods raise JobRejectedError if Docker or a file cannot be read.

    `ProjectState.read` sets `roles`, `proxies` and `idle_services`, and `selected_services` and `profiles` if
    containers run behind other profiles.
    """

    def __init__(self, settings: ProjectSettings, context: JobContext) -> None:
        self.settings = settings
        self.context = context
        self.env_path = settings.directory / (settings.env_file or ".env")
        self.roles: Mapping[str, Role] = {}
        self.proxies: Collection[str] = ()
        self.idle_services: Collection[str] = ()
        self.selected_services: Collection[str] = ()
        self.profiles: Sequence[str] = ()

    @property
    def has_local_engine(self) -> bool:
        """Whether the containers run on this machine, as far as the settings show."""
        return self.settings.variables.get("DOCKER_HOST", "unix://").startswith("unix://")

    def run_docker(self, *arguments: str, capture: bool = True) -> JobResult:
        """Run the Docker CLI."""
        return self._run(["docker", *arguments], {}, capture)

    def run_compose(self, *arguments: str, extra_file: Path | None = None, timeout_seconds: int = 0) -> JobResult:
        """Run Compose as the team does, and log its progress once it has ended.

        After `timeout_seconds`, Compose is interrupted as by Ctrl-C, so that it cleans up while the job still has time.
        """
        files = tuple(map(str, (*self.list_files().loaded, extra_file))) if extra_file else self.settings.files
        argv = [*self._build_compose_argv(files), *arguments]
        if timeout_seconds and shutil.which("timeout", path=self.settings.variables["PATH"]):
            argv = ["timeout", "-s", "INT", "-k", str(INTERRUPT_SECONDS), str(timeout_seconds), *argv]
        result = self._run(argv, variables={}, capture=True)
        for line in PROGRESS_PATTERN.findall(f"{result.data.get('stdout', '')}\n{result.output}"):
            self.context.log(line)
        return redact_output(result, self._may_show_path)

    def list_files(self) -> ComposeFiles:
        """Return the files that Compose loads, and the one that takes precedence, which may not exist yet."""
        directory = self.settings.directory
        if names := self.list_configured_files():
            paths = [directory / name for name in names]
            return ComposeFiles(loaded=paths, override=paths[-1])

        base = self._find_default_file()
        for name in OVERRIDE_FILES:
            override = directory / name
            if override.exists():
                return ComposeFiles(loaded=[base, override], override=override)
        return ComposeFiles(loaded=[base], override=base.with_suffix(f".override{base.suffix}"))

    def list_env_files(self) -> list[Path]:
        """Return the env files from which Compose interpolates. A new variable belongs in the last."""
        if names := self.settings.env_file or self.settings.variables.get("COMPOSE_ENV_FILES"):
            return [self.settings.directory / name for name in names.split(",")]
        return list(dict.fromkeys([self.env_path, self.list_files().loaded[0].with_name(".env")]))

    def list_configured_files(self) -> list[str]:
        """Return the file names from the runner's settings or else from COMPOSE_FILE, if either is set."""
        if self.settings.files:
            return list(self.settings.files)
        compose_file = self._get_variable("COMPOSE_FILE")
        if not compose_file:
            return []
        separator = self._get_variable("COMPOSE_PATH_SEPARATOR") or ":"
        return compose_file.split(separator)

    def _find_default_file(self) -> Path:
        for name in DEFAULT_FILES:
            path = self.settings.directory / name
            if read_file(path) is not None:
                return path
        directory = self.settings.directory
        raise JobRejectedError(get_directory_problem(directory) or f"There is no Compose file in {directory}.")

    def read_config(self) -> ProjectConfig:
        """Return the configuration that `docker compose up` would apply now."""
        return self._read_config(self._build_compose_argv(self.settings.files), {})

    def read_config_with_all_profiles(self) -> ProjectConfig:
        project = Project(self.settings, self.context)  # without this one's selection of services
        return project._read_config([*self._build_compose_argv(self.settings.files), "--profile=*"], {})

    def read_config_hashes(self) -> dict[str, str]:
        """Return the hash with which `docker compose up` would label each service's containers."""
        result = self._run([*self._build_compose_argv(self.settings.files), "config", "--hash=*"], {}, True)
        lines = self._get_stdout(redact_output(result, self._may_show_path), "docker compose config").splitlines()
        return {service: value for service, _, value in (line.partition(" ") for line in lines)}

    def preview_config(self, override_text: str, variables: Mapping[str, str], *options: str) -> ProjectConfig:
        """Return the configuration as if the override file held `override_text` and `variables` were set."""
        files, override_file = self.list_files()
        with self._create_temporary_file() as substitute:
            substitute.write(override_text.encode(errors="surrogateescape"))
            substitute.flush()
            names = [str(path) for path in files if path != override_file]
            if override_text:
                names.append(substitute.name)
            project_directory = files[0].parent  # Compose's default, which would change if that file is substituted
            argv = [*self._build_compose_argv(names), "--project-directory", str(project_directory)]
            return self._read_config(argv, variables, *options)

    @suspend_file_access()
    def _create_temporary_file(self) -> IO[bytes]:
        return tempfile.NamedTemporaryFile(dir=self.context.state_directory, suffix=".yaml")

    def select_services(self, config: ProjectConfig) -> list[str]:
        """Return the application's services that identify the running release."""
        names = sorted(config.services.keys() - set(self.idle_services))
        return [name for name in names if self.roles.get(name) is Role.APPLICATION]

    def list_containers(self, config: ProjectConfig) -> dict[str, list[Container]]:
        """Return the containers of each service, including stopped ones and those of services that are not in `config`.

        A running container of `docker compose run` is listed under its own name, which starts with a slash.
        """
        containers: dict[str, list[Container]] = {name: [] for name in config.services}
        for details in self._inspect_in_docker_format(config):
            labels = details["Config"]["Labels"]
            container = parse_container(details)
            if labels.get(f"{LABEL_PREFIX}oneoff") != "True":
                containers.setdefault(labels[f"{LABEL_PREFIX}service"], []).append(container)
            elif container.is_running:
                containers[details["Name"]] = [container]
        return containers

    def _inspect_in_docker_format(self, config: ProjectConfig) -> list[ContainerDetails]:
        containers = self.inspect_containers(config.name)
        if not any(map(podman.is_podman_container, containers)):
            return containers
        images = self.inspect_images(sorted({details["Image"] for details in containers}))
        images_by_id = {image["Id"]: image for image in images}
        return [
            podman.convert_container(details, images_by_id.get(details["Image"], {}), config.services)
            for details in containers
        ]

    def inspect_images(self, image_ids: Sequence[str]) -> list[dict[str, Any]]:
        """Return the details of each image. A deleted image is left out."""
        return self._inspect("image", image_ids)

    def inspect_containers(self, project_name: str) -> list[ContainerDetails]:
        filters = [f"--filter=label={label}" for label in list_project_labels(project_name)]
        result = self.run_docker("ps", "--all", "--quiet", *filters)
        containers = self._inspect("container", self._get_stdout(result, "docker ps").split())
        # Podman's CLI lists only the containers of the user who runs it.
        if any(map(podman.is_cli_output, containers)) or (not containers and self._has_podman_cli()):
            self._report_podman_cli()
        return containers

    def _report_podman_cli(self) -> None:
        raise podman.PodmanCliError

    def inspect_network_members(self, networks: Collection[str]) -> list[ContainerDetails]:
        """Return the running containers on any of the networks, whichever project they belong to."""
        if not networks:
            return []
        result = self.run_docker("ps", "--quiet", *(f"--filter=network={name}" for name in sorted(networks)))
        return self._inspect("container", self._get_stdout(result, "docker ps").split())

    def read_container_log(self, container_id: str, line_count: int) -> JobResult:
        """Return a result with a container's last lines in `data["stdout"]`, unmasked and each after a timestamp."""
        environment = self.build_environment({})
        executable = shutil.which("docker", path=environment["PATH"]) or "docker"
        argv = [executable, "logs", "--timestamps", f"--tail={line_count}", container_id]
        return self.context.capture_combined(argv, str(self.settings.directory), environment)

    def pipe_docker(self, *arguments: str, stdin: BinaryIO | None, stdout: BinaryIO | None) -> JobResult:
        """Run the Docker CLI with files as its standard streams."""
        environment = self.build_environment({})
        argv = [shutil.which("docker", path=environment["PATH"]) or "docker", *arguments]
        return self.context.run(
            argv, str(self.settings.directory), environment, capture=True, stdin=stdin, stdout=stdout
        )

    def list_image_names(self) -> list[list[str]]:
        """Return rows that have an image's ID, followed by tags and digests of that image."""
        template = "--format={{.ID}} {{.Repository}}:{{.Tag}} {{.Repository}}@{{.Digest}}"
        # Without --all, Docker 29 hides an image that has only a digest.
        result = self.run_docker("images", "--all", "--no-trunc", "--digests", template)
        return [line.split() for line in self._get_stdout(result, "docker images").splitlines()]

    def list_local_images(self) -> dict[str, str]:
        """Map every name of each local image (its ID, repository:tag and repository@digest) to the image's ID."""
        ids_by_name = {}
        for names in self.list_image_names():
            for name in names:
                if "<none>" not in name:  # Docker's placeholder for a missing repository, tag or digest
                    image_id = names[0]
                    ids_by_name[ImageName.parse(name).key] = image_id
        return ids_by_name

    def describe_images(self, names_by_id: Mapping[str, str]) -> dict[str, Image]:
        """Return images by ID. An image that has been deleted has only its ID and name."""
        details_by_id = {details["Id"]: details for details in self._inspect("image", list(names_by_id))}
        return {
            image_id: _parse_image(image_id, name, details_by_id.get(image_id, {}))
            for image_id, name in names_by_id.items()
        }

    def read_image_settings(self, image_ids: Sequence[str]) -> dict[str, dict[str, str]]:
        """Return the variables and the command that each image has by default. A deleted image is left out."""
        return {image["Id"]: parse_settings(image.get("Config") or {}) for image in self._inspect("image", image_ids)}

    def inspect_resources(self, kind: str, names: Sequence[str]) -> dict[str, dict[str, Any]]:
        """Return Docker's description of each named network or volume that exists."""
        return {details["Name"]: details for details in self._inspect(kind, names)}

    def _inspect(self, kind: str, object_ids: Sequence[str]) -> list[dict[str, Any]]:
        if not object_ids:
            return []
        result = self.run_docker(kind, "inspect", *object_ids)
        # Ignore the exit code: Docker exits with 1 if an object has been removed, but still prints the others.
        if result.status is JobStatus.FINISHED and result.data["stdout"].startswith("["):
            return list(json.loads(result.data["stdout"]))
        raise JobRejectedError(describe_failure(f"docker {kind} inspect", result))

    def _read_config(self, argv: Sequence[str], variables: Mapping[str, str], *options: str) -> ProjectConfig:
        result = self._run([*argv, "config", "--format=json", *options], variables, capture=True)
        try:
            values = json.loads(self._get_stdout(redact_output(result, self._may_show_path), "docker compose config"))
            services = values["services"]
            if self.selected_services and "--no-interpolate" not in options:  # which ignores profiles
                services = {name: service for name, service in services.items() if name in self.selected_services}
            jobs = frozenset(name for name in services if self.roles.get(name) is Role.JOB)
            resources = {kind: values.get(kind) or {} for kind in RESOURCE_KINDS}
            return ProjectConfig(values["name"], services, jobs, resources)
        except (ValueError, KeyError):
            raise JobRejectedError("“docker compose config” did not print a project with services.") from None

    def _build_compose_argv(self, files: Sequence[str]) -> list[str]:
        argv = list(self.settings.compose_command)
        if self.settings.name:
            argv.append(f"--project-name={self.settings.name}")
        if self.settings.env_file:
            argv += [f"--env-file={name}" for name in self.settings.env_file.split(",")]
        return argv + [f"--profile={name}" for name in self.profiles] + [f"--file={name}" for name in files]

    def _get_variable(self, name: str) -> str:
        if name in self.settings.variables:
            return self.settings.variables[name]
        return get_value(read_file(self.env_path) or "", name)

    def build_environment(self, variables: Mapping[str, str]) -> dict[str, str]:
        """Return all variables of a process that uses Docker."""
        environment = {**self.settings.variables, **variables, HOLD_WARNING_VARIABLE: ""}
        if has_only_file_capabilities() and not environment.get("HOME"):
            # Docker would otherwise run plugins from the user's home directory, which other jobs may be able to write.
            environment.setdefault("DOCKER_CONFIG", DOCKER_CONFIG_DIRECTORY)
        return environment

    def _run(self, argv: Sequence[str], variables: Mapping[str, str], capture: bool) -> JobResult:
        environment = self.build_environment(variables)
        executable = shutil.which(argv[0], path=environment["PATH"])
        if executable is None:
            return JobResult(JobStatus.REJECTED, f"{argv[0]} is not installed, or not on the runner's PATH.")
        return self.context.run([executable, *argv[1:]], str(self.settings.directory), environment, capture=capture)

    def _may_show_path(self, path: str) -> bool:
        """Return whether a path in an error is a real file's, or is written in the settings or a Compose file.

        Any other may be a secret, as when `TOKEN=${TOKEN}` is listed under `env_file`.
        """
        try:
            os.lstat(self.settings.directory / path)
        except PermissionError:  # the path is needed to grant access
            return True
        except OSError:
            loaded = self.list_files().loaded
            relative_path = os.path.relpath(self.settings.directory / path, loaded[0].parent)
            texts = [read_file(file) or "" for file in loaded]
            is_configured = path in map(os.path.normpath, (*loaded, *self.list_env_files()))
            return is_configured or any(path in text or relative_path in text for text in texts)
        return True

    def _get_stdout(self, result: JobResult, command: str) -> str:
        if has_succeeded(result):
            return str(result.data["stdout"])
        if self._has_podman_cli():
            raise podman.PodmanCliError
        raise JobRejectedError(describe_failure(command, result))

    def _has_podman_cli(self) -> bool:
        executable = shutil.which("docker", path=self.settings.variables["PATH"])
        return executable is not None and podman.is_cli_executable(executable)


def list_project_labels(project_name: str) -> list[str]:
    """Return the labels that select a project's containers. Only `oneoff` cannot be inherited from an image."""
    return [f"{LABEL_PREFIX}project={project_name}", f"{LABEL_PREFIX}oneoff"]


def has_succeeded(result: JobResult) -> bool:
    """Return whether a process ran to its end with exit code 0."""
    return result.status is JobStatus.FINISHED and result.exit_code == 0


def describe_failure(command: str, result: JobResult) -> str:
    """Return a sentence about a failed process, with its last line of output."""
    if result.status is not JobStatus.FINISHED:
        return f"“{command}” did not finish. {result.message}"
    summary = f"“{command}” exited with code {result.exit_code}"
    lines = result.output.strip().splitlines()
    if not lines:
        return f"{summary}."
    return f"{summary}: {lines[-1].strip().rstrip('.')[:MAX_ERROR_LINE_LENGTH]}."


def _list_repository_names(deployed_name: ImageName, details: Mapping[str, Any]) -> list[ImageName]:
    """Return the deployed name, followed by the inspected image's tags and digests in the same repository."""
    tags = details.get("RepoTags") or []
    digests = details.get("RepoDigests") or []
    names = [deployed_name]
    for text in [*tags, *digests]:
        name = ImageName.parse(text)
        if name.repository == deployed_name.repository:
            names.append(name)
    return names


def _parse_image(image_id: str, name: str, details: Mapping[str, Any]) -> Image:
    """Build an image from the output of `docker image inspect`, which is empty for a deleted image."""
    deployed_name = ImageName.parse(name)
    config = details.get("Config") or {}
    labels = config.get("Labels") or {}
    names = _list_repository_names(deployed_name, details)
    version_tags = [candidate.tag for candidate in names if candidate.has_version_tag]
    pullable_digests = [candidate.key for candidate in names if candidate.repository and candidate.digest]

    # Prefer a tag to the label, because an image inherits the labels of its base image.
    version_label = labels.get("org.opencontainers.image.version", "")
    if version_tags and not is_series_of(version_tags[0], version_label):
        version = version_tags[0]
    elif version_label:
        version = version_label
    else:
        prefix = deployed_name.tag or "image"
        short_id = shorten_id(image_id)[:7]
        version = f"{prefix}-{short_id}"

    content = json.dumps([details.get(key) for key in ("RootFS", "Config", "Architecture", "Created")], sort_keys=True)
    return Image(
        id=image_id,
        name=name,
        digest=pullable_digests[0] if pullable_digests else "",
        version=version[:MAX_VERSION_LENGTH],
        commit=labels.get("org.opencontainers.image.revision", "")[:MAX_COMMIT_LENGTH],
        created_at=parse_time(details["Created"]).isoformat() if details.get("Created") else "",
        content_hash=hashlib.sha256(content.encode()).hexdigest() if details.get("RootFS") else "",
        architecture=details.get("Architecture") or "",
        known_digests=tuple(dict.fromkeys(pullable_digests)),
    )
