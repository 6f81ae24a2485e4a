"""Creates a run's checklists: those defined by its playbook, the documentation list and the playbook review."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import CHECK_OFF_ITEMS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.checklists import lifecycle
from apps.checklists.lifecycle import MAX_ITEM_LENGTH
from apps.core.clock import database_now
from apps.people.on_call import business_days_after
from apps.playbooks import lifecycle as playbook_lifecycle
from apps.playbooks.definition import ChecklistItem, Definition
from apps.playbooks.library import get_definition
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import StepKind, StepState
from apps.timeline.audit_log import SYSTEM

DOCUMENTATION_CHECKLIST_TITLE = "Post-rollback checklist"


def open_checklists(run: Rollback, phase: str) -> None:
    """Open the playbook's checklists for one `phase` of the run: "before", "during" or "after"."""
    ended_at = database_now() if phase == "after" else None  # due dates count from the end of the run
    for checklist in get_definition(run.revision).checklists:
        if checklist.when == phase:
            open_checklist(run, checklist.title, build_items(run, checklist.items, ended_at))


def open_documentation_checklist(run: Rollback) -> None:
    """Open the checklist of places to document the run, plus a review item if the playbook has an owner."""
    definition = get_definition(run.revision)
    items = [{"text": place[:MAX_ITEM_LENGTH]} for place in definition.documentation_tasks]
    if definition.owner:
        items.append(_build_review_item(run, definition))
    open_checklist(run, DOCUMENTATION_CHECKLIST_TITLE, items)


def record_playbook_use(run: Rollback) -> None:
    """Record that the playbook was used. A run outside production counts as a drill."""
    in_production = run.environment.is_production
    playbook_lifecycle.record_use(run.revision.playbook_id, ended_at=database_now(), in_production=in_production)


def open_checklist(run: Rollback, title: str, items: Sequence[Mapping[str, object]]) -> None:
    """Open a checklist on the run's incident, unless it is empty or no one attends the run. Idempotent per title."""
    if items and not run.is_unattended_drill and run.purpose.affects_recovery:
        assigned_items = _assign_unstaffed_items(run, items)
        lifecycle.create_checklist(run.incident, run.pk, title, assigned_items, by=SYSTEM)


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


def build_items(run: Rollback, items: Iterable[ChecklistItem], due_from: datetime | None) -> list[dict[str, object]]:
    """Convert playbook items to checklist items, with due dates counted from `due_from`.

    An item's `proven_by` names a step that checks the same thing. The item is omitted if that step passed conclusively.
    """
    passed_steps = run.steps.filter(kind__in=(StepKind.CHECK, StepKind.ACTION), state=StepState.SUCCEEDED)
    verified_step_names = {step.name for step in passed_steps if step.is_conclusive}
    return [
        {"text": item.text, "role": item.role, "due_at": _get_due_at(run, item, due_from) if due_from else None}
        for item in items
        if item.verified_by not in verified_step_names
    ]


def _build_review_item(run: Rollback, definition: Definition) -> dict[str, str]:
    """Build the playbook review item. The owner is free text; if it matches a role name, that role is assigned."""
    role = Role.objects.filter(organisation_id=run.organisation_id, name__iexact=definition.owner).first()
    owner_note = f" Owner: {definition.owner}." if definition.owner and role is None else ""
    text = f"Review revision {run.revision.number} of the playbook “{definition.name}” for gaps and errors.{owner_note}"
    return {"text": text[:MAX_ITEM_LENGTH], "role": role.slug if role else ""}


def _get_due_at(run: Rollback, item: ChecklistItem, due_from: datetime) -> datetime | None:
    if item.due_minutes:
        return due_from + timedelta(minutes=item.due_minutes)
    if item.due_business_days:
        return business_days_after(run.organisation, due_from, item.due_business_days)
    return None
