"""Finds the fallback playbook for a run that failed or needs an operator because of a failed step."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from django.urls import reverse

from apps.incidents.duplicates import build_incident_filter, get_survivor
from apps.playbooks.definition import MESSAGE_ROLES, RollbackScope
from apps.playbooks.library import get_available, get_definition
from apps.playbooks.models import Playbook
from apps.rollbacks.advice.reproposal import format_input
from apps.rollbacks.causes import is_fixable
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.rollbacks.states import RollbackState, StepKind, StepState

FAILED_STEP_STATES = frozenset({StepState.FAILED, StepState.UNKNOWN})
MAX_URL_INPUT_LENGTH = 500  # characters per input


@dataclass(frozen=True)
class Fallback:
    """The fallback playbook named by the approved plan. `url` opens a proposal prefilled from this run.

    `is_recommended` is True if it is a better next step than proposing the same playbook again.
    """

    slug: str
    name: str
    reason: str
    url: str
    is_recommended: bool


def find_fallback(rollback: Rollback, plan: PlanDocument, steps: Iterable[Step]) -> Fallback | None:
    """Return the playbook that the plan says to try if this run or one of its steps fails, or None."""
    failed_steps = [step for step in steps if _needs_fallback(rollback, step)]  # omits failures that a user can fix
    fallback_slugs = {spec["position"]: spec.get("if_it_fails", "") for spec in plan["steps"]}
    positions_with_fallback = [step.position for step in failed_steps if fallback_slugs[step.position]]
    has_blocking_failure = any(step.on_failure != "continue" for step in failed_steps)

    if positions_with_fallback:  # a step's own fallback takes precedence over the plan's
        first_position = positions_with_fallback[0]
        slug = fallback_slugs[first_position]
        reason = f"Step {first_position} failed"
    elif rollback.state == RollbackState.FAILED or has_blocking_failure:
        slug = plan.get("if_it_fails", "")
        reason = "This run failed" if rollback.state == RollbackState.FAILED else "A step did not complete"
    else:
        return None
    if not slug:
        return None
    playbook = get_available(rollback.organisation_id).filter(slug=slug).first()
    if playbook is None:
        return None
    url = _build_proposal_url(rollback, playbook)
    is_recommended = not (rollback.is_still_worse or rollback.has_target_recovered) and _should_recommend(
        rollback, playbook, failed_steps
    )
    return Fallback(slug, playbook.name, reason, url, is_recommended)


def _needs_fallback(rollback: Rollback, step: Step) -> bool:
    """Return whether the step failed for a reason other than a fixable error or replaced credentials."""
    if step.state not in FAILED_STEP_STATES or is_fixable(step.cause):
        return False
    return not _awaits_new_credentials(rollback, step)


def _build_proposal_url(rollback: Rollback, playbook: Playbook) -> str:
    """Return the URL for proposing the fallback `playbook`, with its inputs prefilled from the failed rollback."""
    assert playbook.published is not None
    run_inputs = {name: format_input(value) for name, value in rollback.inputs.items()}
    prefill = {"reason": rollback.reason[:MAX_URL_INPUT_LENGTH], **run_inputs}
    input_names = {input_spec.name for input_spec in get_definition(playbook.published).inputs}

    params = {"incident": rollback.incident_id, "kind": playbook.kind, "playbook": playbook.slug}
    incident_after_merges = get_survivor(rollback.incident)
    if rollback.environment_id != incident_after_merges.environment_id:  # the form defaults to the incident's own
        params["environment"] = rollback.environment_id
    for name, text in prefill.items():
        if name in input_names and 0 < len(text) <= MAX_URL_INPUT_LENGTH:
            params[f"input-{name}"] = text
    return f"{reverse('rollbacks:new')}?{urlencode(params)}"


def _changes_did_not_help(rollback: Rollback, failed_steps: Sequence[Step]) -> bool:
    """Return True if a step failed although the provider applied the change, so that a retry is unlikely to help."""
    has_applied_changes = rollback.steps.filter(applied_at__isnull=False).exclude(role__in=MESSAGE_ROLES).exists()
    for step in failed_steps:
        has_provider_error = step.cause is not None
        is_optional = step.on_failure == "continue"
        if is_optional or has_provider_error:  # a provider error does not show whether the change works
            continue
        failed_check_after_changes = (
            step.kind == StepKind.CHECK and step.state == StepState.FAILED and has_applied_changes
        )
        if step.applied_at or failed_check_after_changes:
            return True
    return False


def _should_recommend(rollback: Rollback, playbook: Playbook, failed_steps: Sequence[Step]) -> bool:
    """Return whether to recommend the fallback `playbook` instead of retrying the failed rollback's playbook."""
    if _changes_did_not_help(rollback, failed_steps):
        return True

    # Otherwise, recommend it only after a repeated failure, and only if it cannot roll back data.
    assert playbook.published is not None
    recovery = get_definition(playbook.published).recovery
    may_roll_back_data = recovery is None or recovery.scope == RollbackScope.DATA  # assume the worst if undeclared
    if may_roll_back_data:
        return False
    incident_after_merges = get_survivor(rollback.incident)
    incident_filter = build_incident_filter(incident_after_merges.pk)
    same_playbook = Rollback.objects.filter(incident_filter, revision__playbook_id=rollback.revision.playbook_id)
    return same_playbook.filter(state="failed").exclude(pk=rollback.pk).exists()


def _awaits_new_credentials(rollback: Rollback, step: Step) -> bool:
    """Return True if the step has made no attempt yet, and its connection's new credentials must be accepted first."""
    if step.state != StepState.UNKNOWN or step.attempts.all():
        return False
    return find_replacement(rollback, step.position) is not None
