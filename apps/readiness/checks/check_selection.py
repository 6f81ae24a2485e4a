"""Selects the playbook's checks that only read, and that must pass on any healthy release."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.health.definition import build_url
from apps.playbooks.definition import (
    ActionStep,
    CheckStep,
    HumanStep,
    Step,
    get_installed_catalogue,
    label_placeholders,
)
from apps.providers.connections import DecryptionError, EncryptionKeysError, get_availability
from apps.providers.models import Connection
from apps.readiness.context import CheckContext, is_required
from apps.readiness.results import build_fingerprint
from apps.rollbacks.planning import (
    FOLLOW_UP_POSITION,
    PlannedStep,
    StepSpec,
    get_playbook_name,
    list_changing_steps,
    plan_step,
)
from rollback_portal.sdk.contract import Availability, Risk
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE

READ_METHODS = frozenset({"GET", "HEAD"})
CI_ROLE, CACHE_ROLE = "code", "cache"


@dataclass(frozen=True)
class LiveCheck:
    """A check that can be run against the live release. Checks that send the same request share a `fingerprint`."""

    spec: StepSpec
    fingerprint: str
    label: str
    stops_run: bool
    is_precondition: bool


def select_checks(context: CheckContext) -> tuple[list[LiveCheck], int]:
    """Return the testable checks of the steps and the follow-up stages, and the number of other checks."""
    assert context.definition is not None
    definition = context.plan.definition if context.plan else context.definition
    changing_steps = list_changing_steps(definition, get_installed_catalogue())
    follow_ups = [step for stage in definition.verification for step in stage.checks if not step.only_if]
    steps = [*context.steps, *follow_ups]

    planned_steps = context.plan.steps if context.plan else ()
    manual_names = {get_playbook_name(spec) for spec in planned_steps if spec.get("replaces_check")}

    checks = []
    for index, step in enumerate(steps):
        earlier_steps = steps[:index]
        if not isinstance(step, CheckStep) or _depends_on_run(step, earlier_steps, changing_steps):
            continue
        spec = _plan_read(context.environment, step)
        if spec is None or step.name in manual_names:
            continue
        is_follow_up = index >= len(context.steps)
        # A manual step may change what the check tests without declaring it.
        follows_manual_step = any(isinstance(earlier, HumanStep) for earlier in earlier_steps)
        url = "" if step.check.use else build_url(context.environment, spec["check"])
        name = label_placeholders(step.name)
        check = LiveCheck(
            spec,
            fingerprint=build_fingerprint(spec["check"], spec.get("connection"), url),
            label=f"Follow-up check “{name}”" if is_follow_up else f"Step “{name}”",
            stops_run=is_required(step) and not is_follow_up and not follows_manual_step,
            is_precondition=not any(earlier in changing_steps for earlier in earlier_steps),
        )
        checks.append(check)
    return checks, sum(isinstance(step, CheckStep) for step in steps) - len(checks)


def _depends_on_run(step: CheckStep, earlier_steps: Sequence[Step], changing_steps: Sequence[ActionStep]) -> bool:
    """Return whether the check waits for CI, or an earlier step may change its result on a healthy release."""
    if step.check.role == CI_ROLE:
        return True
    ended_toggles = {earlier.disables for earlier in earlier_steps if earlier.disables}
    for earlier in earlier_steps:
        if isinstance(earlier, ActionStep) and earlier.role == step.check.role:
            return True
        if earlier.enables in ended_toggles or earlier.disables:  # such as a maintenance page that is off again
            continue
        if earlier.enables:
            return True
        if isinstance(earlier, HumanStep) and (
            earlier.effect or earlier.restores_database or earlier.risk is not Risk.SAFE
        ):
            return True
        if isinstance(earlier, ActionStep) and earlier in changing_steps and not _only_switches_release(earlier):
            return True
    return False


def _only_switches_release(step: ActionStep) -> bool:
    """Return whether the step serves another release or clears what is left of the old one, and nothing else."""
    if step.role == CACHE_ROLE:
        return True
    actions = [offer.action for offer in get_installed_catalogue().get_actions(step.use)]
    return all(action.serves_traffic or action.name == DRAIN_RELEASE.name for action in actions)


def _plan_read(environment: Environment, step: CheckStep) -> StepSpec | None:
    """Plan the check, or return None if it is unavailable, may have a side effect or needs one rollback's values."""
    values = {
        "service.slug": environment.service.slug,
        "service.name": environment.service.name,
        "environment.name": environment.name,
        "environment.url": environment.public_url or None,
        "organisation.name": environment.organisation.name,
    }
    connections: dict[str, Connection] = {}
    try:
        planned_step = PlannedStep(plan_step(environment, step, FOLLOW_UP_POSITION, values, [], connections))
        if planned_step.is_provider_check:
            provider = planned_step.provider
            availability = get_availability(provider, connections[step.check.role].findings, step.check.name)
            if availability.status is Availability.UNAVAILABLE:
                return None
            # Each database query is audited under a user's name, and row counts need a run's baseline.
            needs_user_or_run = provider.list_queries(planned_step.check_call) or planned_step.compares_row_counts
            may_run = not needs_user_or_run and provider.may_check_unattended(planned_step.get_read_access(environment))
        else:
            check = planned_step.spec["check"]
            may_run = check.get("method", "GET").upper() in READ_METHODS and bool(build_url(environment, check))
    except InvalidInputError, DecryptionError, EncryptionKeysError:
        return None  # other readiness checks report a step that cannot be planned, and unusable credentials
    return planned_step.spec if may_run else None
