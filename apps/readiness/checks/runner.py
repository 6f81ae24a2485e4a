"""Checks that each runner that the playbook uses is online, may serve the environment and has the access it needs.

The worst result is `at_risk`. The playbook check escalates it to `not_ready` if the planner refuses because of it.
"""

from __future__ import annotations

from collections.abc import Iterator

from django.urls import reverse

from apps.core.exceptions import InvalidInputError
from apps.deployments.services import find_probe_route
from apps.deployments.validation import clean_public_url
from apps.providers.models import Runner
from apps.providers.runner_environments import get_denial
from apps.providers.runners import ACCESS_CODE, ACCESS_CODES, RUNNER_WIDE_CODES, describe_outdated
from apps.readiness.checks.connection_problems import build_runner_fix, get_credentials_cause, get_runner_cause
from apps.readiness.checks.connection_states import ConnectionState, list_connection_states
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState, classify_failure
from rollback_portal.sdk.contract import Finding
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES
from rollback_portal.sdk.runners import JobKind
from rollback_portal.text import join_names


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Yield the problems of each runner, or one ready result for all of them. Without a runner, yield nothing."""
    states = list_connection_states(context, only_with_runner=True)
    results = [_find_problem(context, state) for state in states]
    problems = [result for result in results if result is not None]
    if problems:
        yield from problems
    elif states:
        names = ", ".join(dict.fromkeys(str(state.connection.runner) for state in states))
        yield CheckResult(CheckName.RUNNER, ReadinessState.READY, _describe_passed(states), value=names)


def _find_problem(context: CheckContext, state: ConnectionState) -> CheckResult | None:
    """Return the runner's first problem: it is outdated, not online, not allowed here or failing its check."""
    runner = state.connection.runner
    assert runner is not None
    unavailable_state = classify_failure(is_conclusive=True, stops_run=state.is_required)
    if not runner.is_available:
        message = f"The runner “{runner}” is {str(runner.state.label).lower()}."
        if runner.is_outdated:
            message = describe_outdated(runner)
        fix = build_runner_fix(runner)
        return CheckResult(CheckName.RUNNER, unavailable_state, message, get_runner_cause(runner), fix)
    if denial := get_denial(runner, context.environment.to_ref()):
        cause = f"runner_denied:{runner.pk}:{context.environment.pk}"  # a key that groups results with one root cause
        _attribute_failures(context, state, cause)  # group the connection's failed calls under the same key
        url = reverse("providers:edit_runner", args=[runner.pk], fragment="id_environments")
        fix = Fix("Allow the runner in this environment.", url, FixAction.EDIT_SETTING)
        return CheckResult(CheckName.RUNNER, unavailable_state, denial, cause, fix)
    if error := state.runner_error:
        result = _build_error_result(state, runner, error)
        _attribute_failures(context, state, result.cause)
        return result
    return _find_url_problem(context, state)


def _find_url_problem(context: CheckContext, state: ConnectionState) -> CheckResult | None:
    """Return a problem if this connection's runner must check the environment's public URL, but cannot.

    A runner makes that request when the portal cannot reach the URL. Without it, a rollback could not be verified.
    """
    url = context.environment.public_url
    route = find_probe_route(context.environment) if url else None
    if route is None or route.connection != state.connection:
        return None
    needs_runner = route.handles([url])
    problem = route.problem if needs_runner else ""
    try:
        clean_public_url(url, state.connection)
    except InvalidInputError:  # neither the portal nor the runner may request this URL, which takes precedence
        problem = f"It does not match “url” in the runner's [{route.label}] table."
    if not problem:
        return None
    message = f"A rollback could not be verified at {url}. {problem}"
    fix = Fix(
        "Update the runner, or change the environment's URL.",
        f"{context.settings_url}#id_public_url",
        FixAction.EDIT_SETTING,
    )
    return CheckResult(CheckName.RUNNER, ReadinessState.AT_RISK, message, f"runner_url:{context.environment.pk}", fix)


def _attribute_failures(context: CheckContext, state: ConnectionState, cause: str) -> None:
    """Make `cause` the root cause of the connection's failed calls, unless its credentials have their own error."""
    if state.credentials_error is None:
        context.root_causes[get_credentials_cause(state.connection)] = cause


def _build_error_result(state: ConnectionState, runner: Runner, error: Finding) -> CheckResult:
    """Describe a runner's error and its fix."""
    connection = state.connection
    # `cause` deduplicates notifications, so an error that affects all of a runner's connections is reported once.
    is_runner_wide = error.code in RUNNER_WIDE_CODES
    cause = f"runner_access:{runner.pk}:{error.code}" if is_runner_wide else f"runner_access:{connection.pk}"
    url = reverse("providers:connection", args=[connection.pk])
    if error.category in INCONCLUSIVE_CATEGORIES:
        message = f"The runner “{runner}” gave no usable response for “{connection.name}”."
        fix = Fix("Check the runner's log and its server's load, then check again.", url, FixAction.CHECK_AGAIN)
        return CheckResult(CheckName.RUNNER, ReadinessState.UNKNOWN, message, cause, fix)
    if error.code in ACCESS_CODES:  # other errors are not quoted, as they may contain server output
        message = f"The runner “{runner}” failed its access test. {error.message}"
        fix = Fix("Fix this on the runner's server, then check again.", url, FixAction.CHECK_AGAIN)
    else:
        message = f"The runner “{runner}” cannot use “{connection.name}”."
        fix = Fix("Fix the error that the connection's page shows.", url, FixAction.VIEW_CONNECTION)
    return CheckResult(CheckName.RUNNER, state.classify(error), message, cause, fix)


def _describe_passed(states: list[ConnectionState]) -> str:
    unique_names = list(dict.fromkeys(f"“{state.connection.runner}”" for state in states))
    if len(unique_names) > 1:
        subject = f"The runners {join_names(unique_names, 'and')} are"
    else:
        subject = f"The runner {unique_names[0]} is"
    command_names = [f"“{state.connection.name}”" for state in states if state.provider.runner_kind == JobKind.COMMAND]
    if command_names:  # no test shows whether a command can reach what it needs, such as a database or Docker
        return f"{subject} online. This check does not run the commands of {join_names(command_names)}."
    is_tested = all(_has_access_test(state) for state in states)
    return f"{subject} online and passed the access test." if is_tested else f"{subject} online."


def _has_access_test(state: ConnectionState) -> bool:
    return any(finding.code == ACCESS_CODE for finding in state.findings)
