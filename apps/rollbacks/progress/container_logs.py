"""Reads the container logs of a Compose environment for one response. They are never stored."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import transaction
from django.utils import timezone
from pydantic import TypeAdapter

from apps.accounts.authentication import count_attempt
from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import has_permission, may
from apps.core.exceptions import ForbiddenError
from apps.databases.sources import COMPOSE_PROVIDER, get_compose_target
from apps.deployments.models import Environment, EnvironmentConnection
from apps.providers import runner_environments
from apps.providers.models import Connection, Runner
from apps.providers.registry import get_provider
from apps.providers.runners import (
    DatabaseChannel,
    build_consent_command,
    describe_unsupported_version,
    is_manual_installation,
)
from apps.rollbacks import events, permissions
from apps.timeline.audit_log import record_event
from rollback_portal.runner.compose.containers import parse_time
from rollback_portal.runner.protocol import (
    LOGS_OPERATION,
    LOGS_TIMEOUT_SECONDS,
    MAX_LOG_CONTAINERS,
    MAX_LOG_LINE_LENGTH,
    MAX_LOG_LINES,
    READ_LOGS_KEY,
    ContainerLog,
    ProjectLogs,
)
from rollback_portal.sdk.runners import Job, JobKind, JobStatus

MAX_READS_PER_MINUTE = 10
RUNNER_STATUS_COMMAND = "systemctl status rollback-portal-runner"
SERVER_ADVICE = "run “docker compose logs” on the server"
LOGS_ADAPTER = TypeAdapter(ProjectLogs)


class LogsUnavailableError(Exception):
    """No logs were read. The message names a remedy, which can be a `command` for the runner's server."""

    def __init__(self, code: str, message: str, command: str = "") -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.command = command


@dataclass(frozen=True)
class ShownLine:
    at: datetime
    text: str


@dataclass(frozen=True)
class ShownContainer:
    log: ContainerLog
    created_at: datetime
    lines: list[ShownLine]


@dataclass(frozen=True)
class EnvironmentLogs:
    """`version` is that of the running release, or "" if the containers do not make up one that the runner knows."""

    version: str
    read_at: datetime
    containers: list[ShownContainer]
    omitted_count: int
    excluded_services: list[str]


def offers_logs(person: Person, environment: Environment) -> bool:
    """Return whether a page offers the environment's logs to the person. Queries only their permissions."""
    is_compose = environment.host_state.host_name == get_provider(COMPOSE_PROVIDER).name
    return is_compose and not environment.archived_at and _may_read(person, environment)


def read_logs(environment: Environment, *, by: Person) -> EnvironmentLogs:
    """Ask the runner for the logs, and record who read them. Call it outside a transaction.

    Raises ForbiddenError or LogsUnavailableError.
    """
    permissions.may_propose(by, environment).raise_if_denied()
    may(by, SEE_INTERNAL, environment).raise_if_denied()
    bindings = EnvironmentConnection.objects.filter(
        role="hosting", connection__provider=COMPOSE_PROVIDER, environment__archived_at=None
    ).select_related("environment", "connection__runner")
    binding = bindings.filter(environment=environment).first()
    if binding is None or binding.connection.runner is None:
        raise LogsUnavailableError(
            "not_compose", "Only an active environment on Docker Compose has logs here. Read them at your host."
        )
    connection, runner = binding.connection, binding.connection.runner
    # Otherwise, permission in staging would be enough to read a project that production uses too.
    for other in bindings.filter(connection__runner=runner):
        if _get_target_name(other.connection) == _get_target_name(connection) and not _may_read(by, other.environment):
            raise ForbiddenError(
                "Another environment uses the same Compose project. Ask someone who may propose rollbacks in both."
            )
    if denial := runner_environments.get_denial(runner, environment.to_ref()):
        raise LogsUnavailableError("environment_not_allowed", denial)

    logs = _parse_logs(environment, _run_job(connection, runner, by))
    with transaction.atomic():
        record_event(events.LOGS_VIEWED, environment, by=by, environment=str(environment))
    return logs


def _may_read(person: Person, environment: Environment) -> bool:
    return has_permission(person, PROPOSE, environment) and has_permission(person, SEE_INTERNAL, environment)


def _get_target_name(connection: Connection) -> str:
    return str(connection.settings.get("target", "")).strip()


def _run_job(connection: Connection, runner: Runner, by: Person) -> Mapping[str, object]:
    """Return the data of a `logs` job. Raises LogsUnavailableError."""
    channel = DatabaseChannel(connection)
    if runner.is_outdated:
        raise LogsUnavailableError("runner_outdated", f"{describe_unsupported_version(runner)} Or {SERVER_ADVICE}.")
    if reason := channel.get_status().unavailable_reason:
        if runner.revoked_at or not runner.enrolled_at:
            message = f"{reason} An administrator can connect one under Settings → Connections. Or {SERVER_ADVICE}."
            raise LogsUnavailableError("runner_unavailable", message)
        message = f"{reason} Until it is back, {SERVER_ADVICE}. To see why it is not connected, run this there:"
        raise LogsUnavailableError("runner_unavailable", message, RUNNER_STATUS_COMMAND)
    _require_consent(connection, runner)

    # Each read occupies a web thread until the runner answers.
    if count_attempt(f"container-logs:{by.pk}:{timezone.now():%H%M}", timedelta(minutes=1)) > MAX_READS_PER_MINUTE:
        message = f"You can read logs {MAX_READS_PER_MINUTE} times a minute. Try again shortly."
        raise LogsUnavailableError("rate_limited", message)
    target = _get_target_name(connection)
    job = Job(JobKind.COMPOSE, target, LOGS_OPERATION, read_only=True, timeout_seconds=LOGS_TIMEOUT_SECONDS)
    result = channel.run(job)
    if result.status is JobStatus.REJECTED:  # the runner's message has the remedy
        raise LogsUnavailableError("rejected", result.message)
    if result.status is not JobStatus.FINISHED:
        raise LogsUnavailableError("no_result", f"{result.message} Try again, or {SERVER_ADVICE}.")
    return result.data


def _require_consent(connection: Connection, runner: Runner) -> None:
    """Raise LogsUnavailableError unless the runner reports consent. The runner checks it again for each job."""
    target = get_compose_target(connection)
    if not target:
        raise LogsUnavailableError(
            "unknown_project",
            f"The runner “{runner}” has no project “{_get_target_name(connection)}”. Correct the connection "
            f"“{connection}”, or {SERVER_ADVICE}.",
        )
    if target.get(READ_LOGS_KEY) is True:
        return
    if is_manual_installation(target):
        advice = f"add “{READ_LOGS_KEY} = true” to the project’s table in runner.toml, and restart the runner."
        command = ""
    else:
        advice = "run this command on the server. It waits for running jobs, and restarts the runner."
        command = build_consent_command("--read-logs", runner, target)
    raise LogsUnavailableError(
        "no_consent",
        f"The server of “{runner}” does not allow reading logs. To allow it, {advice} "
        "Logs can hold secrets and personal data that masking misses.",
        command,
    )


def _parse_logs(environment: Environment, data: Mapping[str, object]) -> EnvironmentLogs:
    """Validate and limit what the runner sent. Raises LogsUnavailableError."""
    try:
        logs = LOGS_ADAPTER.validate_python(data)
        containers = [_parse_container(log) for log in logs.containers[:MAX_LOG_CONTAINERS]]
    except ValueError, OverflowError:  # its message would quote the lines
        message = f"The runner returned invalid logs. Download it from this portal again, or {SERVER_ADVICE}."
        raise LogsUnavailableError("invalid_response", message) from None
    version = logs.version
    if logs.reference:  # CI may have registered the release under another name
        deployments = environment.deployments.filter(reference__in=(logs.reference, logs.version))
        version = deployments.order_by("-deployed_at").values_list("version", flat=True).first() or version
    return EnvironmentLogs(version, timezone.now(), containers, logs.omitted_count, logs.excluded_services)


def _parse_container(log: ContainerLog) -> ShownContainer:
    lines = [ShownLine(parse_time(line.at), line.text[:MAX_LOG_LINE_LENGTH]) for line in log.lines[-MAX_LOG_LINES:]]
    return ShownContainer(log, parse_time(log.created_at), lines)
