"""Starts or restarts a service's existing containers. Without Compose, nothing is created or started with them."""

from __future__ import annotations

from rollback_portal.runner.compose.health import HealthWatch
from rollback_portal.runner.compose.project import Project, Role, describe_failure, has_succeeded
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.recovery_protocol import RestartableService
from rollback_portal.runner.restore_points import recovery
from rollback_portal.runner.targets.base import JobRejectedError


def list_restartable_services(project: Project, state: ProjectState) -> list[RestartableService]:
    return [
        RestartableService(service, entry.role.value, all(container.is_running for container in containers))
        for service, entry in state.classifications.items()
        if (containers := state.all_containers.get(service))
        if entry.role in (Role.APPLICATION, Role.DATA_STORE)
        or (entry.role is Role.OTHER and service in project.proxies)
    ]


def start_service(project: Project, service: str, wait_seconds: float, *, is_restart: bool) -> JobResult:
    """Start the containers, and wait until they are healthy. Raises JobRejectedError only before any change.

    The caller holds the target's lock, which excludes a switch or a restore.
    """
    recovery_error = recovery.try_recovery(project, waits=True)
    state = ProjectState.read(project)
    if service not in [entry.name for entry in list_restartable_services(project, state)]:
        raise JobRejectedError(
            f"“{service}” is not an application, data store or proxy service that has a container. To create its "
            "containers, run “docker compose up -d” on the server."
        )
    role, containers = state.classifications[service].role, state.all_containers[service]
    if recovery_error and role is not Role.DATA_STORE:  # the recovery itself needs the database's server
        raise JobRejectedError(recovery_error)
    if role is Role.APPLICATION and not all(item.has_started or item.has_failed_to_start for item in containers):
        raise JobRejectedError(
            f"A container of {service} has never started, so a deployment, rollback or restore has not finished. "
            "Retry that, or roll back."
        )

    commands: dict[str, list[str]] = {}
    for container in containers:
        is_paused = container.is_stopped and not container.has_exited
        if is_restart or not container.is_running:
            commands.setdefault("restart" if is_restart else "unpause" if is_paused else "start", []).append(
                container.id
            )
    health = HealthWatch(project, state, wait_seconds)
    try:
        for command, container_ids in commands.items():
            result = project.run_docker(command, *container_ids)
            if not has_succeeded(result):
                raise JobRejectedError(describe_failure(f"docker {command}", result))
        containers = health.wait([service]).all_containers[service]
        problem = next(filter(None, map(health.find_problem, containers)), "") if containers else "has no container"
        failure = f"Service {service} {problem}." if problem else ""
    except JobRejectedError as error:
        failure = str(error)
    if recovery_error:
        failure = f"{failure} {recovery.try_recovery(project, waits=True)}".strip()
    if failure:
        message = f"{failure} For details, read “docker compose logs {service}” on the server."
        return JobResult(JobStatus.FINISHED, message, exit_code=1, data={"changed": True})
    action = "was restarted" if is_restart else "was started" if commands else "was already running"
    return JobResult(JobStatus.FINISHED, f"Service {service} {action}, and is healthy.", exit_code=0)
