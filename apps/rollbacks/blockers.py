"""Callbacks that tell lower-level apps about the runs that block an operation."""

from __future__ import annotations

from collections.abc import Sequence

from django.db import connection
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.models import ApprovalState
from apps.deployments.models import Environment
from apps.deployments.services import ArchiveBlocker
from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
from apps.rollbacks.states import ACTIVE_STATES, RollbackState

PLAN_MENTIONS_PERSON_SQL = """
SELECT apply_redactions(plan.canonical, words.everywhere || words.alone) <> plan.canonical
  FROM rollbacks_plan plan, accounts_person person, redaction_rules(person, '-', '-') words
 WHERE plan.id = %s AND person.id = %s
"""


def describe_pending_cleanup(incident: Incident) -> str:
    """Return why the incident cannot be resolved while a rollback has a temporary setting switched on, or ""."""
    for run in Rollback.objects.active().filter(incident=incident).select_related("plan"):
        steps = list(run.steps.prefetch_related("attempts"))
        if active_toggles := list_active_toggles(run, load_plan(run), steps):
            return (
                f"“{active_toggles[0].name}” is still enabled. Nothing was changed. {run.reference} disables "
                f"it in step {active_toggles[0].off_position}. Wait for the run to finish or cancel it, then "
                "resolve the incident."
            )
    return ""


def get_erasure_blocker(person: Person) -> str:
    """Explain which unfinished rollback prevents erasing this person and how to proceed, or return ""."""
    runs = Rollback.objects.filter(
        organisation_id=person.organisation_id, state__in=[*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL]
    )
    # Erasure rewrites the plan, so only a proposal whose request can never be granted is exempt.
    runs = runs.exclude(state=RollbackState.AWAITING_APPROVAL, approval_request__state=ApprovalState.VOID)
    for run in runs.select_related("approval_request").order_by("-proposed_at"):
        if run.requester_id == person.pk:
            involvement = "enabled its automatic proposal" if run.approval_request.is_automatic else "proposed it"
        elif run.approval_request.votes.filter(person=person, withdrawn_at=None).exists():
            involvement = "reviewed it"
        elif _plan_mentions(run, person):
            involvement = "is named in its plan"
        else:
            continue
        return (
            f"{run.reference} is still active, and {person.name} {involvement}. Nothing was changed. Wait for "
            "the run to finish or cancel it first. To revoke access immediately, deactivate the user."
        )
    return ""


def _plan_mentions(run: Rollback, person: Person) -> bool:
    """Return True if erasing the person would change the run's plan."""
    with connection.cursor() as cursor:
        cursor.execute(PLAN_MENTIONS_PERSON_SQL, [run.plan_id, person.pk])
        return bool(cursor.fetchone()[0])


def list_unfinished_runs(environments: Sequence[Environment]) -> list[ArchiveBlocker]:
    """Return a blocker for each run in the environments that is in progress or could still be approved."""
    runs = Rollback.objects.filter(environment__in=environments)
    return [
        ArchiveBlocker(run.reference, "has not ended", reverse("rollbacks:detail", args=[run.pk]))
        for run in runs.order_by("number").list_open()
    ]
