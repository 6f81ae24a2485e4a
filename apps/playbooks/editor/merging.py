"""Merge two people's changes to a playbook's YAML, and describe their conflicts in the editor's words."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from apps.accounts.models import Person
from apps.approvals.permissions import get_role_names
from apps.core.editing.authors import Authors, Item
from apps.core.editing.forms import ConflictRow
from apps.core.editing.merge import Conflict, Merger, Side
from apps.core.exceptions import ApplicationError
from apps.playbooks.definition.conditions import Condition, parse_condition
from apps.playbooks.definition.labelled_text import with_labels
from apps.playbooks.definition.labels import get_choice_label, get_label
from apps.playbooks.editor.edit_text import COMMENT_RE, read_document, restore_comments, set_fields
from apps.playbooks.editor.field_specs import ROLE_LIST_FIELDS
from apps.playbooks.editor.reference_names import ReferenceNames
from apps.playbooks.editor.step_order import set_steps
from apps.playbooks.file_format.difference_fields import PLAYBOOK_FIELDS, SCOPE_FIELDS
from apps.playbooks.file_format.parse_people import INPUT_NAME_RE
from apps.playbooks.file_format.parser import parse
from apps.playbooks.yaml_text.problems import InvalidPlaybookError

# Two removed approvers could add up to no approval, and two added conditions to a step that never runs.
ATOMIC_FIELDS = (("all_of", "any_of", "needed"), ("reviewers",), ("only_if",), ("services",), ("organisations",))
UNLABELLED_FIELDS = frozenset({"with", "check", "items"})  # the editor shows only their parts


class InvalidMergeError(ApplicationError):
    """Each side's changes are valid, but their combination is not."""

    def __init__(self, reason: str) -> None:
        super().__init__(
            f"Your changes do not fit those that someone else has saved. {reason} "
            "Open the draft in a new window to compare."
        )
        self.reason = reason


def merge_yaml(
    base: str, local: str, remote: str, authors: Authors, choices: Mapping[str, Side]
) -> tuple[str, list[Conflict]]:
    """Return the merged YAML and the open conflicts. Raises `ApplicationError` if the changes are invalid together."""
    merger = Merger(choices, ATOMIC_FIELDS, authors)
    document = merger.merge(read_document(base), read_document(local), read_document(remote))
    if merger.conflicts:
        return remote, merger.conflicts
    try:
        content = _merge_lines(base, local, remote, document) or _write_document(base, local, remote, document)
        parse(content)
    except InvalidPlaybookError as error:
        raise InvalidMergeError(with_labels(error.problems[0].message)) from error
    return content, []


def _merge_lines(base: str, local: str, remote: str, document: object) -> str:
    """Return the line-by-line merge, which keeps both sides' comments and layout, if it yields `document`."""
    merger = Merger()
    content = "\n".join(merger.merge(base.split("\n"), local.split("\n"), remote.split("\n")) or [])
    with suppress(InvalidPlaybookError):
        if not merger.conflicts and read_document(content) == document:
            return content
    return ""


def _write_document(base: str, local: str, remote: str, document: dict[str, object]) -> str:
    """Write `document` into their YAML, or into ours if we changed comments, and add the other side's new comments."""
    base_comments = set(COMMENT_RE.findall(base))
    target, other = (remote, local) if set(COMMENT_RE.findall(local)) == base_comments else (local, remote)
    fields = dict.fromkeys(read_document(target)) | document
    steps = fields.pop("steps")
    content = set_steps(set_fields(target, fields), steps if isinstance(steps, list) else [])
    return restore_comments(content, other, ignored=base_comments)


def describe_conflicts(conflicts: Sequence[Conflict], viewer: Person) -> list[ConflictRow]:
    author_ids = [conflict.author_id for conflict in conflicts if conflict.author_id]
    people = Person.objects.filter(organisation_id=viewer.organisation_id, pk__in=author_ids)
    author_names = {str(person.pk): person.name for person in people}
    role_names = get_role_names(viewer.organisation_id)
    names = ReferenceNames(viewer)
    return [
        ConflictRow(
            key=conflict.key,
            label=_describe_path(conflict),
            local=_format_value(conflict.local, str(conflict.path[-1]), role_names, names),
            remote=_format_value(conflict.remote, str(conflict.path[-1]), role_names, names),
            author=author_names.get(conflict.author_id, ""),
            is_own=conflict.author_id == str(viewer.pk),
        )
        for conflict in conflicts
    ]


def _describe_path(conflict: Conflict) -> str:
    """Return a location such as `Steps › “Purge the cache” › Prefix`."""
    parts, field_path = [], ""
    for part in conflict.path:
        if isinstance(part, Item):
            parts.append(f"“{part.name[:60]}”" if part.name else "Entry")
        else:
            field_path += f".{part}"
            if part not in UNLABELLED_FIELDS:
                parts.append(get_label(field_path).title)
    return " › ".join([*parts, "Order"] if conflict.is_order else parts)


def _format_value(value: object, field: str, role_names: Mapping[str, str], names: ReferenceNames) -> str:
    """Put a value of the YAML into words. `field` is the name of the field that holds it."""
    if isinstance(value, dict) and list(value) == [field]:  # a group of `ATOMIC_FIELDS`
        value = value[field]
    if isinstance(value, dict):
        texts = {name: _format_value(child, name, role_names, names) for name, child in value.items() if name != "id"}
        return "\n".join(
            text if name in UNLABELLED_FIELDS else f"{get_label(name).title}: {text}" for name, text in texts.items()
        )
    if isinstance(value, list):
        return "\n".join(_format_value(child, field, role_names, names) for child in value) or "None"
    if isinstance(value, bool):
        return "Yes" if value else "No"
    text = "" if value is None else str(value)
    if field == "only_if" and isinstance(condition := parse_condition(text, INPUT_NAME_RE.findall(text)), Condition):
        return condition.describe()
    if field == "role" or field in ROLE_LIST_FIELDS:
        return role_names.get(text, text)
    if text and field in SCOPE_FIELDS | PLAYBOOK_FIELDS:
        return names.get_name(field, text)
    return get_choice_label(text) if text and field in ("on_failure", "audience", "when", "risk") else text
