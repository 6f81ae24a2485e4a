"""Reads the recent log lines of a Compose project's application, with the project's variables masked.

It takes none of a rollback's locks and does not change the history, so it can run during one.
"""

from __future__ import annotations

import re
import threading
from dataclasses import asdict

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.history import History
from rollback_portal.runner.compose.project import Project, Role, has_succeeded
from rollback_portal.runner.compose.roles import CORRECTION_ADVICE, DATA_STORE_PORTS
from rollback_portal.runner.compose.secret_values import list_secrets
from rollback_portal.runner.compose.state import ProjectState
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
MAX_RAW_LINE_LENGTH = 4000
MAX_CONCURRENT_LOG_READS = 2  # leaves the runner's other read slots to the status jobs that verify a rollback
READABLE_DRIVERS = ("json-file", "local", "journald")  # the others need Docker's cache
TIMESTAMP = r"\d{4}-\d\d-\d\dT[\d:.]{8,18}(?:Z|[+-]\d\d:\d\d)"
LINE_PATTERN = re.compile(rf"^({TIMESTAMP}) (.*)", re.MULTILINE)
INNER_TIMESTAMP_PATTERN = re.compile(rf"({TIMESTAMP} )")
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
        masker = Masker(list_secrets(project, state, history))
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


def _mask_lines(output: str, masker: Masker, project: Project) -> list[LogLine]:
    """Return the last lines that fit the size limit. Each is masked before it is shortened."""
    lines = []
    remaining_length = MAX_CONTAINER_LOG_LENGTH
    for timestamp, raw_text in reversed(LINE_PATTERN.findall(output)[-MAX_LOG_LINES:]):
        text = project.context.mask(_mask_line(raw_text.removesuffix("\r"), masker))
        if len(text) > MAX_LOG_LINE_LENGTH or len(raw_text) > MAX_RAW_LINE_LENGTH:
            text = f"{text[: MAX_LOG_LINE_LENGTH - 1]}…"
        remaining_length -= len(text)
        if remaining_length < 0:
            break
        lines.append(LogLine(timestamp, text))
    return lines[::-1]


def _mask_line(line: str, masker: Masker) -> str:
    """Mask the start of a line, which may consist of parts with a timestamp between them.

    Docker splits a line after 16 KB, and Podman wherever a write ended, which can be inside a secret. The timestamps
    may also be the application's own, so they are removed only if that reveals something to mask.
    """
    pieces: list[str] = []  # parts and timestamps, alternately
    remaining_length = MAX_RAW_LINE_LENGTH
    for piece in INNER_TIMESTAMP_PATTERN.split(line):
        if remaining_length <= 0:
            break
        pieces.append(piece if len(pieces) % 2 else piece[:remaining_length])
        remaining_length -= len(piece)
    joined = masker.sanitise_fragment("".join(pieces[::2]))
    if len(pieces) == 1 or joined != INNER_TIMESTAMP_PATTERN.sub("", masker.sanitise_fragment("".join(pieces))):
        return joined
    # A part can also be followed by a line from the other stream, instead of by its own rest.
    pieces[::2] = map(masker.sanitise_fragment, pieces[::2])
    return masker.sanitise_fragment("".join(pieces))


def _describe_read_error(service: str, container: Container, result: JobResult) -> str:
    """Return why there are no lines, and a remedy. Docker's output is not quoted, because it is not masked."""
    if result.status is JobStatus.FINISHED and container.log_driver not in READABLE_DRIVERS:
        return (
            f"Docker cannot read from the logging driver “{container.log_driver}”. To read future logs here, give "
            f"{service} “logging: {{driver: local}}” (json-file on Podman) in the Compose file and deploy it again."
        )
    reason = result.message or f"“docker logs” exited with code {result.exit_code}."
    return f"{reason} Try again, or run “docker logs {container.name}” on the server."
