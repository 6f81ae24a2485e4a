"""Adds the environment's error rate threshold as a check to every run that changes what visitors receive.

A run has not succeeded while requests are failing, whatever its playbook checks.
"""

from __future__ import annotations

from dataclasses import replace

from apps.deployments.models import Environment
from apps.health.metrics import ERROR_RATE_CHECK, METRIC_ROLES
from apps.health.round_queries import find_latest_round
from apps.playbooks.definition import Check, CheckStep, Definition, HumanStep, Stage, Step, get_installed_catalogue
from apps.rollbacks.planning.production_reach import list_changing_steps

CHECK_TIMEOUT_SECONDS = 120  # new instances start slowly and may fail at first
MIN_HOLD_SECONDS = 10  # one round of requests may miss rare failures
MONITORING_MINUTES = 15
METRIC_WINDOW_MINUTES = 5


def add_error_rate_checks(definition: Definition, environment: Environment) -> Definition:
    """Return the playbook with an error rate check after its last change, and in its follow-up checks.

    Nothing is added if the playbook changes nothing, or if the external probe has never measured this environment.
    """
    changing_steps = list_changing_steps(definition, get_installed_catalogue())
    change_indexes = [
        index for index, step in enumerate(definition.steps) if step in changing_steps or _is_manual_change(step)
    ]
    if not change_indexes or not find_latest_round(environment):
        return definition

    check_step = _build_error_rate_check(environment)
    steps = _insert_error_rate_check(definition, environment, check_step, last_change_index=change_indexes[-1])
    follow_up_stages = _add_follow_up_checks(definition, environment, check_step)
    return replace(definition, steps=steps, verification=follow_up_stages)


def _insert_error_rate_check(
    definition: Definition, environment: Environment, check_step: CheckStep, last_change_index: int
) -> tuple[Step, ...]:
    """Return the playbook's steps with an error rate check among the checks that directly follow the last change.

    If one of those is a URL check, it gets the error threshold, so that step numbers stay the same. Otherwise
    `check_step` is inserted after them.
    """
    steps = list(definition.steps)
    checks_start = last_change_index + 1
    checks_end = checks_start
    while checks_end < len(steps) and isinstance(steps[checks_end], CheckStep):
        checks_end += 1

    for index in reversed(range(checks_start, checks_end)):
        if _is_url_check(steps[index]):
            steps[index] = _add_threshold(steps[index], environment)
            return tuple(steps)
    steps.insert(checks_end, check_step)
    return tuple(steps)


def _is_url_check(step: Step) -> bool:
    return isinstance(step, CheckStep) and bool(step.check.path)


def _add_threshold(step: Step, environment: Environment) -> Step:
    assert isinstance(step, CheckStep)
    return replace(step, check=replace(step.check, failing_percent=environment.error_threshold_percent))


def _is_manual_change(step: Step) -> bool:
    return isinstance(step, HumanStep) and bool(step.effect)


def _build_error_rate_check(environment: Environment) -> CheckStep:
    threshold = environment.error_threshold_percent
    name = f"Error rate is at most {threshold:g}%"
    return CheckStep(name=name, check=Check(failing_percent=threshold, within_seconds=CHECK_TIMEOUT_SECONDS))


def _add_follow_up_checks(definition: Definition, environment: Environment, check_step: CheckStep) -> tuple[Stage, ...]:
    """Add the check to each follow-up stage that already has checks. If none has, prepend a default stage."""
    if any(stage.checks for stage in definition.verification):
        return tuple(
            replace(stage, checks=(*stage.checks, check_step)) if stage.checks else stage
            for stage in definition.verification
        )
    default_stage = Stage(
        title=f"First {MONITORING_MINUTES} minutes",
        from_minutes=0,
        until_minutes=MONITORING_MINUTES,
        checks=(check_step, *_build_metric_checks(environment)),
    )
    return (default_stage, *definition.verification)


def _build_metric_checks(environment: Environment) -> list[CheckStep]:
    """Build an error rate check for each connected provider that measures real user traffic."""
    threshold = environment.error_threshold_percent
    role_bindings = environment.connections.filter(role__in=METRIC_ROLES).select_related("connection")
    nonzero_threshold = threshold or 0.01  # the comparison is strict, so even no errors would fail "below 0%"
    parameters = {"window_minutes": METRIC_WINDOW_MINUTES, "below": nonzero_threshold}
    check_steps = []
    for binding in role_bindings:
        provider_checks = get_installed_catalogue().get_checks(f"{binding.role}.{ERROR_RATE_CHECK}")
        supporting_providers = {provider_check.provider.slug for provider_check in provider_checks}
        if binding.connection.provider in supporting_providers:
            name = f"Error rate in {binding.connection.name} is below {threshold:g}%"
            check = Check(role=binding.role, name=ERROR_RATE_CHECK, parameters=parameters)
            check_steps.append(CheckStep(name=name, check=check))
    return check_steps
