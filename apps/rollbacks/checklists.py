"""Creates the checklists of a run: those of its playbook, the places where it must be written down, and its review."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any

from apps.accounts.models import Role
from apps.accounts.on_call.working_days import business_days_after
from apps.checklists import lifecycle
from apps.checklists.lifecycle import ITEM_LIMIT
from apps.playbooks import upkeep
from apps.playbooks.definition.playbook import ChecklistItem, Definition
from apps.playbooks.library import definition_of
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import StepState
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock import database_now

WRITE_DOWN = "Write it down"


def open_checklists(run: Rollback, when: str) -> None:
    """Open every checklist that the run's own revision of the playbook names for `before`, `during` or `after` it.

    Due times count from the end of the run, so only those of afterwards have any.
    """
    ended = database_now() if when == "after" else None
    for checklist in definition_of(run.revision).checklists:
        if checklist.when == when:
            open_list(run, checklist.title, items_of(run, checklist.items, ended))


def ask_to_write_down(run: Rollback) -> None:
    """Open the list of where the run has to be written down, with the review of its playbook where it has an owner."""
    definition = definition_of(run.revision)
    items = [{"text": record[:ITEM_LIMIT]} for record in definition.records]
    if definition.owner:
        items.append(_review(run, definition))
    open_list(run, WRITE_DOWN, items)


def keep_use(run: Rollback) -> None:
    """Keep that the playbook was used, or practised where the run was not in production."""
    in_production = run.environment.is_production
    upkeep.used(run.revision.playbook_id, at=database_now(), in_production=in_production)


def open_list(run: Rollback, title: str, items: list[dict[str, Any]]) -> None:
    """Open one list for a run's incident, unless nothing is on it; the same title is opened once."""
    if items:
        lifecycle.open_for(run.incident, run.pk, title, items, by=SYSTEM)


def items_of(run: Rollback, items: Iterable[ChecklistItem], since: datetime | None) -> list[dict[str, Any]]:
    """Return the items of a playbook as a checklist takes them, due counted from `since`.

    Nobody is asked to look at what a step of the run has proven.
    """
    passed = run.steps.filter(kind__in=("check", "action"), state=StepState.SUCCEEDED)
    proven = {step.name for step in passed if step.proves_all}
    return [
        {"text": item.text, "role": item.role, "due_at": _due(run, item, since) if since else None}
        for item in items
        if item.proven_by not in proven
    ]


def _review(run: Rollback, definition: Definition) -> dict[str, Any]:
    """Return the item about the playbook. Its owner is free text: where a role is called so, the item is theirs."""
    role = Role.objects.filter(organisation_id=run.organisation_id, name__iexact=definition.owner).first()
    whose = f" Its owner: {definition.owner}." if definition.owner and role is None else ""
    text = f"Review the playbook “{definition.name}”, revision {run.revision.number}: what was missing or wrong?{whose}"
    # When it is due stands with the playbook itself.
    return {"text": text[:ITEM_LIMIT], "role": role.slug if role else ""}


def _due(run: Rollback, item: ChecklistItem, since: datetime) -> datetime | None:
    if item.due_minutes:
        return since + timedelta(minutes=item.due_minutes)
    if item.due_business_days:
        return business_days_after(run.organisation, since, item.due_business_days)
    return None
