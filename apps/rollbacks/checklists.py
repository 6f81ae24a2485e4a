"""Opens a run's checklists, and closes the items whose work the portal sees done."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from uuid import UUID

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import CHECK_OFF_ITEMS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.rules import is_team_of_one
from apps.checklists import lifecycle
from apps.checklists.models import Item, ItemKind
from apps.checklists.states import NOT_APPLICABLE, OPEN
from apps.core.clock import database_now
from apps.people.on_call import business_days_after
from apps.playbooks import events as playbook_events
from apps.playbooks import lifecycle as playbook_lifecycle
from apps.playbooks.definition import (
    DOCUMENTATION_CHECKLIST_TITLE,
    ChecklistItem,
    Definition,
    iter_nested_names,
    render_free_text,
)
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook
from apps.rollbacks import events
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import get_playbook_name, load_plan
from apps.rollbacks.planning.proposal_input import build_checklist_values, load_proposal_input
from apps.rollbacks.states import FINAL_STATES, StepKind, StepState
from apps.rollbacks.undone_steps import list_compensated_names
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import event_batch_handler, event_handler
from apps.timeline.models import Event


def open_checklists(run: Rollback, phase: str) -> None:
    """Open the playbook's checklists for one `phase` of the run: "before", "during" or "after"."""
    opened_at = database_now()
    for index, checklist in enumerate(get_definition(run.revision).checklists):
        if checklist.when == phase:
            open_checklist(
                run, checklist.title, build_items(run, checklist.items, opened_at), key=f"checklists[{index}]"
            )


def open_documentation_checklist(run: Rollback) -> None:
    """Open the checklist of places to document the run, plus a review item if the playbook has an owner."""
    definition = get_definition(run.revision)
    items = [{"text": place} for place in definition.documentation_tasks]
    # The item hands the review to the owner. A team of one has no one to hand it to.
    if definition.owner and not is_team_of_one(run.organisation_id):
        items.append(_build_review_item(run, definition))
    open_checklist(run, DOCUMENTATION_CHECKLIST_TITLE, items)


def record_playbook_use(run: Rollback) -> None:
    """Record that the playbook was used. A run outside production counts as a drill."""
    in_production = run.environment.is_production
    playbook_lifecycle.record_use(run.revision.playbook_id, ended_at=database_now(), in_production=in_production)


def open_checklist(run: Rollback, title: str, items: Sequence[Mapping[str, object]], *, key: str = "") -> None:
    """Fill and open a checklist on the run's incident, unless it is empty or no one attends the run. Idempotent."""
    if items and not run.is_unattended_drill and run.purpose.affects_recovery:
        has_placeholders = any(iter_nested_names([title, *(item["text"] for item in items)]))
        values = build_checklist_values(load_proposal_input(run)) if has_placeholders else {}
        items = [{**item, "text": render_free_text(str(item["text"]), values)} for item in items]
        assigned_items = _assign_unstaffed_items(run, items)
        lifecycle.create_checklist(
            run.incident, run.pk, render_free_text(title, values), assigned_items, by=SYSTEM, key=key
        )


def _assign_unstaffed_items(run: Rollback, items: Sequence[Mapping[str, object]]) -> Sequence[Mapping[str, object]]:
    """Give each item whose role has no active member to the incident commander, or else to the requester."""
    roles = {str(item["role"]) for item in items if item.get("role")}
    staffed_roles = Role.objects.filter(organisation_id=run.organisation_id, slug__in=roles, people__active=True)
    unstaffed_roles = roles.difference(staffed_roles.values_list("slug", flat=True))
    if not unstaffed_roles:
        return items
    owner = _find_default_owner(run)
    return [{**item, "owner": owner} if item.get("role") in unstaffed_roles else item for item in items]


def _find_default_owner(run: Rollback) -> Person | None:
    """Return the commander, or else the requester, if they can see and complete the run's checklists."""
    for person in (run.incident.commander, run.requester):
        if may(person, SEE_INTERNAL, run.environment) and may(person, CHECK_OFF_ITEMS, run.incident):
            return person
    return None


def build_items(run: Rollback, items: Iterable[ChecklistItem], due_from: datetime) -> list[dict[str, object]]:
    """Convert playbook items to checklist items, with due dates counted from `due_from`.

    An item is omitted if the step that verifies it has already passed.
    """
    verified_steps = _get_verified_steps(run.pk)
    step_names = {get_playbook_name(spec): spec["name"] for spec in load_plan(run)["steps"]}
    items = [replace(item, verified_by=step_names.get(item.verified_by, item.verified_by)) for item in items]
    return [
        {
            "text": item.text,
            "role": item.role,
            "due_at": _get_due_at(run, item, due_from),
            "kind": ItemKind.STEP if item.verified_by else ItemKind.MANUAL,
            "reference": item.verified_by,
        }
        for item in items
        if item.verified_by not in verified_steps
    ]


def _get_verified_steps(run_id: UUID) -> dict[str, Step]:
    """Return the actions and checks that passed conclusively, by name. Steps that share a name must all have passed."""
    steps = Step.objects.filter(rollback_id=run_id, kind__in=(StepKind.CHECK, StepKind.ACTION)).order_by("position")
    unverified_names = {step.name for step in steps if step.state != StepState.SUCCEEDED or not step.is_conclusive}
    unverified_names |= list_compensated_names(run_id)
    return {step.name: step for step in steps if step.name not in unverified_names}


@event_batch_handler("check off verified items", events.STEP_SUCCEEDED, events.MANUAL_STEP_COMPLETED)
def check_off_verified_items(batch: Sequence[Event]) -> None:
    """Check off the items that opened before the step that verifies them had run."""
    latest_event_by_run = {UUID(event.subject_id): event for event in batch}
    for run_id, event in latest_event_by_run.items():
        items = Item.objects.filter(checklist__rollback_id=run_id, kind=ItemKind.STEP, state=OPEN)
        names = set(items.values_list("reference", flat=True))
        if not names:
            continue
        for name, step in _get_verified_steps(run_id).items():
            if name in names:
                reason = f"Step {step.position} succeeded."
                finished_at = step.finished_at or event.occurred_at
                lifecycle.close_automatically(items.filter(reference=name), reason=reason, occurred_at=finished_at)


@event_handler(
    "close checklists of unstarted runs",
    events.REJECTED,
    events.EXPIRED,
    events.CANCEL_REQUESTED,
    events.CANCELLED,
    events.FAILED,
)
def close_unstarted_checklists(event: Event) -> None:
    """Close the items of a run that ended before its first step, which a new proposal would otherwise repeat."""
    run = Rollback.objects.get(pk=event.subject_id)
    if run.state in FINAL_STATES and not run.steps.filter(started_at__isnull=False).exists():
        lifecycle.close_automatically(
            Item.objects.filter(checklist__rollback_id=run.pk),
            reason="The run never started.",
            occurred_at=event.occurred_at,
            result=NOT_APPLICABLE,
        )


@event_handler("check off playbook reviews", playbook_events.CONFIRMED, playbook_events.PUBLISHED)
def check_off_playbook_reviews(event: Event) -> None:
    if event.actor_id is None:  # no one has reviewed a revision that the system published
        return
    slugs = Playbook.objects.filter(pk=event.subject_id).values("slug")
    items = Item.objects.filter(
        organisation_id=event.organisation_id, kind=ItemKind.PLAYBOOK_REVIEW, reference__in=slugs
    )
    lifecycle.close_automatically(items, reason="The playbook was reviewed or revised.", occurred_at=event.occurred_at)


def _build_review_item(run: Rollback, definition: Definition) -> dict[str, str]:
    """Build the playbook review item. The owner is free text; if it matches a role name, that role is assigned."""
    role = Role.objects.filter(organisation_id=run.organisation_id, name__iexact=definition.owner).first()
    owner_note = f" Owner: {definition.owner}." if definition.owner and role is None else ""
    text = f"Review revision {run.revision.number} of the playbook “{definition.name}” for gaps and errors.{owner_note}"
    return {
        "text": text,
        "role": role.slug if role else "",
        "kind": ItemKind.PLAYBOOK_REVIEW,
        "reference": run.revision.playbook.slug,
    }


def _get_due_at(run: Rollback, item: ChecklistItem, due_from: datetime) -> datetime | None:
    if item.due_minutes:
        return due_from + timedelta(minutes=item.due_minutes)
    if item.due_business_days:
        return business_days_after(run.organisation, due_from, item.due_business_days)
    return None
