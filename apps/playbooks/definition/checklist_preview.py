"""A playbook's checklists as responders read them, for the editor and the dry run."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from apps.playbooks.definition.guidance import Checklist, ChecklistItem
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.definition.rendering import render_free_text, render_name

DOCUMENTATION_CHECKLIST_TITLE = "Post-rollback checklist"


def list_checklists(definition: Definition) -> list[Checklist]:
    """Return every checklist that the playbook writes, in the order in which a run opens them."""
    stages = [
        Checklist(stage.title, items=tuple(_with_deadline(item, stage.until_minutes) for item in stage.items))
        for stage in definition.verification
    ]
    tasks = tuple(ChecklistItem("", text) for text in definition.documentation_tasks)
    checklists = [*definition.checklists, *stages, Checklist(DOCUMENTATION_CHECKLIST_TITLE, items=tasks)]
    checklists.sort(key=lambda checklist: ("before", "during", "after").index(checklist.when))
    return [checklist for checklist in checklists if checklist.items]


def preview_checklists(
    definition: Definition, values: Mapping[str, object], role_names: Mapping[str, str]
) -> list[Checklist]:
    """Return the checklists with their placeholders filled and their roles named."""
    previews = []
    for checklist in list_checklists(definition):
        items = [
            replace(
                item,
                text=render_free_text(item.text, values),
                role=role_names.get(item.role, item.role),
                verified_by=render_name(item.verified_by, values),
            )
            for item in checklist.items
        ]
        previews.append(Checklist(render_free_text(checklist.title, values), checklist.when, tuple(items)))
    return previews


def _with_deadline(item: ChecklistItem, minutes: int) -> ChecklistItem:
    return item if item.due_minutes or item.due_business_days else replace(item, due_minutes=minutes)
