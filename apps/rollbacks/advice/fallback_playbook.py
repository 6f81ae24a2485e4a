"""Finds the fallback playbook for a run that failed or needs an operator because of a failed step."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from django.urls import reverse

from apps.playbooks.definition.playbook import MESSAGE_ROLES
from apps.playbooks.definition.vocabulary import RollbackScope
from apps.playbooks.library import get_available, get_definition
from apps.playbooks.models import Playbook
from apps.rollbacks.advice.reproposal import format_input
from apps.rollbacks.causes import is_fixable
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.rollbacks.states import RollbackState, StepState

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
    """Return the plan's fallback playbook for this failure, or None. Runs no query if nothing failed."""
    failed_steps = [
        step
        for step in steps
        if step.state in FAILED_STEP_STATES
        and not is_fixable(step.cause)
        and not _awaits_new_credentials(rollback, step)
    ]
    fallback_slugs = {spec["position"]: spec.get("if_it_fails", "") for spec in plan["steps"]}
    step = next((step for step in failed_steps if fallback_slugs[step.position]), None)
    run_stopped = rollback.state == RollbackState.FAILED or any(step.on_failure != "continue" for step in failed_steps)
    if step:
        slug = fallback_slugs[step.position]
    else:
        slug = plan.get("if_it_fails", "") if run_stopped else ""
    if not slug:
        return None
    playbook = get_available(rollback.organisation_id).filter(slug=slug).first()
    if playbook is None:
        return None
    reason = f"Step {step.position} failed" if step else "This run failed"
    return Fallback(
        slug,
        playbook.name,
        reason,
        _build_proposal_url(rollback, playbook),
        _is_called_for(rollback, playbook, failed_steps),
    )


def _build_proposal_url(rollback: Rollback, playbook: Playbook) -> str:
    """Return the proposal URL, prefilled with the incident, inputs of the same name and the reason."""
    assert playbook.published is not None
    run_inputs = {name: format_input(value) for name, value in rollback.inputs.items()}
    prefill = {"reason": rollback.reason[:MAX_URL_INPUT_LENGTH], **run_inputs}
    input_names = {input_spec.name for input_spec in get_definition(playbook.published).inputs}
    input_params = {
        f"input-{name}": text
        for name, text in prefill.items()
        if name in input_names and 0 < len(text) <= MAX_URL_INPUT_LENGTH
    }
    base_params = {"incident": rollback.incident_id, "kind": playbook.kind, "playbook": playbook.slug}
    if rollback.environment_id != rollback.incident.environment_id:
        base_params["environment"] = rollback.environment_id
    return f"{reverse('rollbacks:new')}?{urlencode({**base_params, **input_params})}"


def _is_called_for(rollback: Rollback, playbook: Playbook, failed_steps: Sequence[Step]) -> bool:
    """Return True if proposing the same playbook again is unlikely to help.

    That is so if its changes were made and did not work. A rejected request says nothing about the approach, so then
    the playbook must have failed before, and the fallback must not touch data.
    """
    steps = [step for step in failed_steps if step.on_failure != "continue"]
    was_tried = rollback.steps.filter(applied_at__isnull=False).exclude(role__in=MESSAGE_ROLES).exists()
    if any(step.cause is None and (step.applied_at or (step.kind == "check" and was_tried)) for step in steps):
        return True
    assert playbook.published is not None
    recovery = get_definition(playbook.published).recovery
    if recovery is None or recovery.reach == RollbackScope.DATA:
        return False
    same_playbook = Rollback.objects.filter(
        incident_id=rollback.incident_id, revision__playbook_id=rollback.revision.playbook_id
    )
    return same_playbook.filter(state="failed").exclude(pk=rollback.pk).exists()


def _awaits_new_credentials(rollback: Rollback, step: Step) -> bool:
    """Return True if the step has sent nothing because its replaced credentials must be accepted first."""
    sent = step.state != StepState.UNKNOWN or bool(step.attempts.all())
    return not sent and find_replacement(rollback, step.position) is not None
