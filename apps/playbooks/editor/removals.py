"""Undo the removal of a step or a row by merging its inverse into the draft, which preserves later edits."""

from __future__ import annotations

from dataclasses import dataclass, field
from uuid import uuid4

from apps.accounts.models import Person
from apps.core.editing.authors import get_list_history
from apps.core.editing.matching import match_items
from apps.core.exceptions import ApplicationError
from apps.playbooks.editor import drafts, merging
from apps.playbooks.editor.edit_text import read_document
from apps.playbooks.editor.step_actions import rename_references
from apps.playbooks.models import Revision


@dataclass(frozen=True)
class Removal:
    """The YAML before and after a removal, made in the editor's `section` or else in the step at `position`."""

    name: str
    before: str
    after: str
    section: str = ""
    position: int = 0
    id: str = field(default_factory=lambda: uuid4().hex)


def undo(removal: Removal, draft: Revision, *, by: Person) -> str:
    """Restore what was removed, and return the saved YAML. Raises `ApplicationError` if later edits prevent that."""
    old_steps, steps = (read_document(text)["steps"] for text in (removal.after, draft.content))
    matches = match_items(old_steps, steps, get_list_history(draft.authors, ("steps",)))
    new_names = {old_steps[old]["name"]: steps[new]["name"] for old, new in matches.items()}
    before, after = (rename_references(text, new_names) for text in (removal.before, removal.after))
    content = before
    if after != draft.content:
        try:
            content, conflicts = merging.merge_yaml(after, draft.content, before, {}, {})
        except merging.InvalidMergeError as error:
            raise ApplicationError(
                f"“{removal.name}” was not restored, because it no longer fits the draft. {error.reason}"
            ) from error
        if conflicts:
            label = merging.describe_conflicts(conflicts, by)[0].label
            raise ApplicationError(
                f"“{removal.name}” was not restored, because that would overwrite a later change to {label}. "
                "Revert that change first, or add the entry again.",
                code="changed_meanwhile",
            )
    return drafts.save(draft.playbook, by=by, base=draft.content, content=content)
