"""Diff two playbooks, as a list of readable changes and as a line diff."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from difflib import SequenceMatcher

from apps.playbooks.definition import playbook
from apps.playbooks.definition.playbook import Approvals, Definition
from apps.playbooks.file_format import difference_steps
from apps.playbooks.file_format.difference_steps import format_change, format_value
from apps.playbooks.file_format.writer import to_document, to_yaml

CONTEXT_LINES = 3
LIST_FIELD_LABELS = {"triggers": "Triggers", "losses": "Data loss", "links": "Links"}
KEYED_LIST_FIELDS = {
    "messages": ("message", "name"),
    "checklists": ("checklist", "title"),
    "contacts": ("contact", "name"),
    "decisions": ("decision rule", "issue"),
    "verification": ("follow-up check stage", "title"),
}
MAPPING_FIELD_LABELS = {"recovery": "Recovery profile", "targets": "Targets"}


@dataclass(frozen=True)
class DiffLine:
    """One line of a diff. `kind` is " " (unchanged), "-" (removed), "+" (added) or "…" (lines omitted)."""

    kind: str
    old_number: int | None
    new_number: int | None
    text: str


@dataclass(frozen=True)
class Difference:
    """A playbook diff: a readable sentence per change, and the exact line diff."""

    sentences: tuple[str, ...]
    lines: tuple[DiffLine, ...]

    @property
    def is_empty(self) -> bool:
        """Return True if neither the content nor the formatting changed."""
        return not self.sentences and all(line.kind in " …" for line in self.lines)


def diff_playbooks(
    old: Definition, new: Definition, *, old_text: str | None = None, new_text: str | None = None
) -> Difference:
    """Return the changes from `old` to `new`. If no texts are given, the exported YAML is compared."""
    lines = diff_lines(
        old_text if old_text is not None else to_yaml(old), new_text if new_text is not None else to_yaml(new)
    )
    return Difference(tuple(_describe_changes(old, new)), tuple(lines))


def diff_lines(old_text: str, new_text: str) -> Iterator[DiffLine]:
    """Yield changed lines with three lines of context. Each omitted stretch is one line of kind "…"."""
    old, new = old_text.splitlines(), new_text.splitlines()
    matcher = SequenceMatcher(None, old, new, autojunk=False)
    for index, group in enumerate(matcher.get_grouped_opcodes(CONTEXT_LINES)):
        _, first_old_index, _, first_new_index, _ = group[0]
        if index or first_old_index or first_new_index:  # lines were skipped before this group
            yield DiffLine("…", None, None, "")
        for tag, old_from, old_to, new_from, new_to in group:
            if tag == "equal":
                for line_index in range(old_to - old_from):
                    yield DiffLine(
                        " ", old_from + line_index + 1, new_from + line_index + 1, old[old_from + line_index]
                    )
                continue
            yield from (DiffLine("-", line_index + 1, None, old[line_index]) for line_index in range(old_from, old_to))
            yield from (DiffLine("+", None, line_index + 1, new[line_index]) for line_index in range(new_from, new_to))


def _describe_changes(old: Definition, new: Definition) -> Iterator[str]:
    yield from _describe_approval_changes(old, new)
    yield from difference_steps.describe_changes(old, new)
    before, after = to_document(old), to_document(new)
    plain_specs = playbook.get_plain_fields()
    scalar_labels = {"name": "Name"} | {
        name: plain_field.label for name, plain_field in plain_specs.items() if not plain_field.is_list
    }
    for field, label in scalar_labels.items():
        if before.get(field) != after.get(field):
            yield format_change(label, before.get(field), after.get(field))
    list_labels = LIST_FIELD_LABELS | {
        name: plain_field.label for name, plain_field in plain_specs.items() if plain_field.is_list
    }
    for field, label in playbook.order_by_field(list_labels).items():
        yield from _describe_list_changes(label, before.get(field, []), after.get(field, []))
    yield from _describe_keyed_changes("input", before.get("inputs", {}), after.get("inputs", {}))
    for field, (noun, key) in KEYED_LIST_FIELDS.items():
        yield from _describe_keyed_changes(
            noun,
            {entry[key]: entry for entry in before.get(field, [])},
            {entry[key]: entry for entry in after.get(field, [])},
        )
    for field, label in MAPPING_FIELD_LABELS.items():
        yield from _describe_field_changes(label, before.get(field, {}), after.get(field, {}))
    if before.get("fits") != after.get("fits"):
        yield "The playbook scope (organisations and services) changed."
    if before["slug"] != after["slug"]:
        yield format_change("Slug", before["slug"], after["slug"])


def _describe_approval_changes(old: Definition, new: Definition) -> Iterator[str]:
    yield from _describe_rule_changes("", old.approvals, new.approvals)
    for severity in sorted({*old.approvals_by_severity, *new.approvals_by_severity}):
        before, after = old.approvals_for(severity), new.approvals_for(severity)
        if (before, after) != (old.approvals, new.approvals):
            yield from _describe_rule_changes(f"{severity}: ", before, after)


def _describe_rule_changes(prefix: str, old: Approvals, new: Approvals) -> Iterator[str]:
    if (old.all_of, old.any_of, old.needed) != (new.all_of, new.any_of, new.needed):
        yield (f"{prefix}{_summarise_approver_change(old, new)}: {format_approvers(old)} → {format_approvers(new)}.")
    if old.due_minutes != new.due_minutes:
        yield prefix + format_change("Escalation delay (minutes)", old.due_minutes, new.due_minutes)
    if old.expires_minutes != new.expires_minutes:
        yield prefix + format_change("Request expiry (minutes)", old.expires_minutes, new.expires_minutes)
    if old.told_after != new.told_after:
        yield prefix + format_change("Roles notified afterwards", list(old.told_after), list(new.told_after))
    if old.ladder != new.ladder:
        yield f"{prefix}Escalation policy changed."


def _summarise_approver_change(old: Approvals, new: Approvals) -> str:
    """Summarise how the set of required approvers changed."""
    removed, added = set(old.all_of) - set(new.all_of), set(new.all_of) - set(old.all_of)
    if old.any_of or new.any_of or bool(removed) == bool(added):
        return "Required approvers changed"
    count = len(removed or added)
    return f"{count} required approver{'' if count == 1 else 's'} {'removed' if removed else 'added'}"


def format_approvers(rule: Approvals, role_names: Mapping[str, str] | None = None) -> str:
    """Format a rule's approvers: `founder and client-success-lead`, `2 of cto, founder, owner` or `no one`."""
    if rule.needs_no_approval:
        return "no one"
    roles = [(role_names or {}).get(slug, slug) for slug in rule.roles]
    if rule.all_of:
        return " and ".join(roles)
    return " or ".join(roles) if rule.needed == 1 else f"{rule.needed} of {', '.join(roles)}"


def _describe_list_changes(label: str, old: list[object], new: list[object]) -> Iterator[str]:
    yield from (f"{label}: removed {format_value(entry)}." for entry in old if entry not in new)
    yield from (f"{label}: added {format_value(entry)}." for entry in new if entry not in old)
    if old != new and sorted(map(repr, old)) == sorted(map(repr, new)):
        yield f"{label}: reordered."


def _describe_field_changes(label: str, old: dict[str, object], new: dict[str, object]) -> Iterator[str]:
    for name in dict.fromkeys([*old, *new]):
        if old.get(name) != new.get(name):
            yield format_change(f"{label} ({name.replace('_', ' ')})", old.get(name), new.get(name))


def _describe_keyed_changes(noun: str, old: dict[str, object], new: dict[str, object]) -> Iterator[str]:
    yield from (f"Removed {noun} “{name}”." for name in old if name not in new)
    yield from (f"Added {noun} “{name}”." for name in new if name not in old)
    yield from (f"Changed {noun} “{name}”." for name in old if name in new and old[name] != new[name])
