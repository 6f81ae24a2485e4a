"""Finds the entries that playbook steps opened on external status pages."""

from __future__ import annotations

from dataclasses import dataclass

from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.rollbacks.models import Step
from apps.rollbacks.planning import load_planned_steps
from apps.rollbacks.states import AttemptState, StepKind, StepState


@dataclass(frozen=True)
class StatusPageEntry:
    """An incident that a playbook opened on an external status page, identified by its reference there."""

    connection_id: str
    reference: str


def list_status_page_entries(incident: Incident) -> list[StatusPageEntry]:
    """Return the entries that the runs of the incident and its duplicates opened on external status pages."""
    steps = Step.objects.filter(
        build_incident_filter(incident.pk, "rollback__incident"),
        role="status",
        kind=StepKind.ACTION,
        action="create",
        state=StepState.SUCCEEDED,
    )
    return [_build_entry(step) for step in steps.select_related("rollback__plan")]


def _build_entry(step: Step) -> StatusPageEntry:
    """Return the external status page incident that a step created, identified by its ID there or else its title."""
    planned_step = load_planned_steps(step.rollback)[step.position]
    successful_attempts = step.attempts.filter(state__in=(AttemptState.SUCCEEDED, AttemptState.RECONCILED_APPLIED))
    provider_result = successful_attempts.values_list("evidence", flat=True).first() or {}
    external_id = provider_result.get("incident") or provider_result.get("id")  # the key depends on the provider
    reference = external_id or planned_step.build_call(part="").parameters.get("name", "")
    return StatusPageEntry(connection_id=planned_step.spec["connection"]["id"], reference=str(reference)[:120])
