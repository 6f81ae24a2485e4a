"""Stores the rows of a proposal."""

from __future__ import annotations

from uuid import UUID

from django.db import connection

from apps.rollbacks.models import Plan, Rollback, Step
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.states import StepKind


def store_plan(proposal_input: ProposalInput, draft: PlanDraft) -> Plan:
    stored_plan = Plan.objects.create(
        organisation_id=proposal_input.requester.organisation_id,
        canonical=draft.canonical,
        findings=list(draft.findings),
    )
    stored_plan.refresh_from_db(fields=["hash"])  # computed by the database
    return stored_plan


def create_steps(rollback: Rollback, draft: PlanDraft) -> None:
    Step.objects.bulk_create(
        Step(
            organisation_id=rollback.organisation_id,
            rollback=rollback,
            position=spec["position"],
            name=spec["name"],
            kind=spec["kind"],
            role=spec.get("role", ""),
            provider="" if spec["kind"] == StepKind.MANUAL else spec.get("provider", ""),
            action="" if spec["kind"] == StepKind.MANUAL else spec.get("action", ""),
            on_failure=spec["on_failure"],
            typical_seconds=spec["usual_seconds"],
            timeout_seconds=spec["gives_up_seconds"],
            max_attempts=spec.get("max_attempts", 1),
        )
        for spec in draft.steps
    )


def allocate_number(organisation_id: UUID) -> int:
    """Return the organisation's next rollback number, serialized by a transaction-level advisory lock."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT pg_advisory_xact_lock(hashtext('rollback-number'), hashtext(%s))", [str(organisation_id)]
        )
    numbers = (
        Rollback.objects.filter(organisation_id=organisation_id).order_by("-number").values_list("number", flat=True)
    )
    return (numbers.first() or 0) + 1
