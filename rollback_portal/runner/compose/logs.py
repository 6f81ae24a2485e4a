"""Reads the recent log lines of a Compose project's application, with the project's variables masked.

It takes none of a rollback's locks and does not change the history, so it can run during one.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from rollback_portal.runner.compose.configuration import list_configured_values
from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.env_files import get_value, parse_assignments
from rollback_portal.runner.compose.files import read_file
from rollback_portal.runner.compose.history import History
from rollback_portal.runner.compose.project import Project, Role, has_succeeded
from rollback_portal.runner.compose.roles import CORRECTION_ADVICE, DATA_STORE_PORTS
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.templates import ServiceTemplates
from rollback_portal.runner.protocol import (
    MAX_LOG_CONTAINERS,
    MAX_LOG_LINE_LENGTH,
    MAX_LOG_LINES,
    ContainerLog,
    JobResult,
    JobStatus,
    LogLine,
    ProjectLogs,
)
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.targets.base import JobRejectedError

MAX_CONTAINER_LOG_LENGTH = 32 * 1024
# Docker splits a line after 16 KB, and puts a timestamp between the parts. A line is cut before that.
MAX_RAW_LINE_LENGTH = 4000
MAX_CONCURRENT_LOG_READS = 2  # leaves the runner's other read slots to the status jobs that verify a rollback
READABLE_DRIVERS = ("json-file", "local", "journald")  # the others need Docker's cache
LINE_PATTERN = re.compile(r"^(\d{4}-\d\d-\d\dT[\d:.]{8,18}(?:Z|[+-]\d\d:\d\d)) (.*)", re.MULTILINE)
TOKEN_PATTERN = re.compile(r"[\w+-]{16,}")  # a key inside a longer value, such as JSON, a list or a query string
# Masking these common values would hide ordinary words in every log, and protect nothing.
PUBLIC_VALUES = frozenset(
    {"true", "false", "none", "null", "debug", "info", "warn", "warning", "error"}
    | {"production", "staging", "development", "localhost"}
)
CONSENT_ADVICE = "To allow it, run the runner's “install” command with --read-logs on the server."

_read_slots = threading.BoundedSemaphore(MAX_CONCURRENT_LOG_READS)


def read_logs(project: Project) -> JobResult:
    """Return a result whose data is a `ProjectLogs`. Raises JobRejectedError."""
    if not _read_slots.acquire(blocking=False):
        raise JobRejectedError("The runner is reading logs for other requests. Try again in a few seconds.")
    try:
        return JobResult(JobStatus.FINISHED, exit_code=0, data=asdict(_read_project(project)))
    finally:
        _read_slots.release()


def _read_project(project: Project) -> ProjectLogs:
    try:
        state = ProjectState.read(project)
        history = History(project)
        masker = Masker(_list_secrets(project, state, history))
    except JobRejectedError as error:
        raise JobRejectedError(
            f"No logs were read, because the project's variables could not be masked. {error} Fix that, or run "
            "“docker logs” on the server."
        ) from None

    services = _select_services(project, state)
    containers = [(service, container) for service in services for container in state.all_containers[service]]
    if not containers:
        raise JobRejectedError(
            f"The project has no container whose logs may be read. Start the application. {CORRECTION_ADVICE}"
        )
    containers.sort(
        key=lambda entry: (entry[1].has_completed or not entry[1].problem, entry[0] not in state.containers)
    )

    release = history.find(state.image_ids)
    images = history.get_images_by_id()
    logs = []
    for service, container in containers[:MAX_LOG_CONTAINERS]:
        # A rollback can start an image by its ID, so prefer the name under which it was deployed.
        image_name = images[container.image_id].name if container.image_id in images else container.image_name
        result = project.read_container_log(container.id, MAX_LOG_LINES)
        logs.append(
            ContainerLog(
                name=f"{service}-{container.number}",
                image=project.context.mask(image_name),
                is_in_release=release is not None and service in state.containers,
                created_at=container.created_at,
                problem=container.problem,
                lines=_mask_lines(result.data["stdout"], masker, project) if has_succeeded(result) else [],
                error="" if has_succeeded(result) else _describe_read_error(service, container, result),
            )
        )
    return ProjectLogs(
        reference=release.reference if release else "",
        version=release.version if release else "",
        containers=logs,
        omitted_count=len(containers) - len(logs),
        excluded_services=sorted(state.classifications.keys() - services),
    )


def _select_services(project: Project, state: ProjectState) -> list[str]:
    """Return the application's services, its jobs and its proxies.

    Any other service is left out, because a data store that the runner does not recognise has the role `other`.
    """
    application_images = {container.image_id for replicas in state.containers.values() for container in replicas}
    services = []
    for service, classification in state.classifications.items():
        containers = state.all_containers.get(service, [])
        if service in state.data_stores or any(container.ports & DATA_STORE_PORTS for container in containers):
            continue
        # A job that has never succeeded has the role `other` too, but it runs the application's image.
        runs_application = any(container.image_id in application_images for container in containers)
        if containers and (classification.role is not Role.OTHER or service in project.proxies or runs_application):
            services.append(service)
    return services


def _list_secrets(project: Project, state: ProjectState, history: History) -> set[str]:
    """Return the value of every variable and secret of the project, including those of its earlier releases."""
    variables = [
        project.settings.variables,
        *list_configured_values(state.config).values(),
        *(container.deployed_settings for replicas in state.all_containers.values() for container in replicas),
        *(values for snapshot in history.configurations.snapshots.values() for values in snapshot.values.values()),
    ]
    secrets = {value for values in variables for value in values.values()}

    templates = ServiceTemplates(project)
    env_files = {Path(entry["path"]) for service in templates.services for entry in templates.list_env_files(service)}
    for path in env_files.union(project.list_env_files()):
        text = read_file(path) or ""
        secrets.update(get_value(text, name) for name in parse_assignments(text))
    secrets.update(_read_secret_files(state))

    secrets.update([token for secret in secrets for token in TOKEN_PATTERN.findall(secret)])
    return {secret for secret in secrets if secret.lower() not in PUBLIC_VALUES}


def _read_secret_files(state: ProjectState) -> Iterator[str]:
    """Yield the content of each Compose secret that a service mounts from a file or a directory."""
    definitions = state.config.resources.get("secrets", {})
    names = {entry["source"] for service in state.config.services.values() for entry in service.get("secrets") or ()}
    for path in [Path(definitions[name]["file"]) for name in sorted(names) if definitions[name].get("file")]:
        if not path.exists():  # a container may still have it
            raise JobRejectedError(f"The secret {path} is missing, or hidden from the runner.")
        for file in filter(Path.is_file, [path, *path.rglob("*")]):
            text = read_file(file) or ""
            yield text
            yield from (get_value(text, name) for name in parse_assignments(text))  # it can be an env file


def _mask_lines(output: str, masker: Masker, project: Project) -> list[LogLine]:
    """Return the last lines that fit the size limit. Each is masked before it is shortened."""
    lines = []
    remaining_length = MAX_CONTAINER_LOG_LENGTH
    for timestamp, raw_text in reversed(LINE_PATTERN.findall(output)[-MAX_LOG_LINES:]):
        text = project.context.mask(masker.sanitise_fragment(raw_text[:MAX_RAW_LINE_LENGTH].removesuffix("\r")))
        if len(text) > MAX_LOG_LINE_LENGTH or len(raw_text) > MAX_RAW_LINE_LENGTH:
            text = f"{text[: MAX_LOG_LINE_LENGTH - 1]}…"
        remaining_length -= len(text)
        if remaining_length < 0:
            break
        lines.append(LogLine(timestamp, text))
    return lines[::-1]


def _describe_read_error(service: str, container: Container, result: JobResult) -> str:
    """Return why there are no lines, and a remedy. Docker's output is not quoted, because it is not masked."""
    if result.status is JobStatus.FINISHED and container.log_driver not in READABLE_DRIVERS:
        return (
            f"Docker cannot read from the logging driver “{container.log_driver}”. To read future logs here, give "
            f"{service} “logging: {{driver: local}}” (json-file on Podman) in the Compose file and deploy it again."
        )
    reason = result.message or f"“docker logs” exited with code {result.exit_code}."
    return f"{reason} Try again, or run “docker logs {container.name}” on the server."
