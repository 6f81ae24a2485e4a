"""Reports a failed provider call under its connection, so that one outage has one cause in every check."""

from __future__ import annotations

from django.urls import reverse

from apps.providers.models import Connection, Runner, RunnerState
from apps.providers.registry import get_provider
from apps.providers.runners import MANUAL_UPGRADE, build_upgrade_command, describe_upgrade
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState

RESTART_RUNNER_COMMAND = "sudo systemctl restart rollback-portal-runner"


def get_credentials_cause(connection: Connection) -> str:
    return f"credentials:{connection.pk}"


def get_runner_cause(runner: Runner) -> str:
    """Return the cause of every failure while the runner is not available."""
    return f"runner_outdated:{runner.pk}" if runner.is_outdated else f"runner:{runner.pk}"


def build_connection_result(
    name: CheckName, state: ReadinessState, message: str, connection: Connection
) -> CheckResult:
    """Return a failing check result that blames the connection, or its runner if that is not available."""
    runner = connection.runner
    if runner and not runner.is_available:
        return CheckResult(name, state, message, get_runner_cause(runner), build_runner_fix(runner))
    fix = Fix(
        f"Check the connection “{connection.name}” and its credentials.",
        reverse("providers:connection", args=[connection.pk]),
        FixAction.VIEW_CONNECTION,
    )
    return CheckResult(name, state, message, get_credentials_cause(connection), fix)


def build_runner_fix(runner: Runner) -> Fix:
    """Return the fix for a runner that is not available."""
    url = reverse("providers:runner", args=[runner.pk])
    if runner.is_outdated:
        command = build_upgrade_command()
        instruction = f"Upgrade “{runner}” on its server. {MANUAL_UPGRADE}" if command else describe_upgrade()
        return Fix(instruction, url, FixAction.CHECK_AGAIN, command=command)
    if runner.state == RunnerState.PENDING:
        return Fix(f"Install and enrol the runner “{runner}”.", f"{url}#new-token", FixAction.ENROL_RUNNER)
    if runner.state == RunnerState.REVOKED:
        instruction = f"Add a new runner, and select it in the connections that use “{runner}”."
        return Fix(instruction, reverse("providers:create_runner", fragment="id_name"), FixAction.ADD_RUNNER)
    instruction = f"Check that the server of “{runner}” can reach the portal, and restart the runner's service there."
    return Fix(instruction, url, FixAction.CHECK_AGAIN, command=RESTART_RUNNER_COMMAND)


def build_role_fix(context: CheckContext, role: str, instruction: str) -> Fix:
    """Lead to the environment's field for the role or, if no connection could fill it, to adding one."""
    connections = Connection.objects.active_in(context.environment.organisation_id)
    providers = [get_provider(slug) for slug in set(connections.values_list("provider", flat=True))]
    if any(not provider.roles or role in provider.roles for provider in providers):
        return Fix(instruction, f"{context.settings_url}#id_connections_{role}", FixAction.SELECT_CONNECTION)
    return Fix(instruction, reverse("providers:choose_provider"), FixAction.ADD_CONNECTION)
