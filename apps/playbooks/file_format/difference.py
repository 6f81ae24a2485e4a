"""Diff two playbooks, as a list of changes in words and as a line diff."""

from __future__ import annotations

import operator
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, is_dataclass, replace
from difflib import SequenceMatcher
from functools import cached_property
from typing import Any

from apps.playbooks.definition.playbook import SEVERITIES, CheckStep, Definition, GateStep, HumanStep, Step
from apps.playbooks.file_format.difference_fields import Describer, Field, NameLookup, format_slug, to_comparable
from apps.playbooks.file_format.difference_risks import ChangeRisk, RiskAssessor
from apps.playbooks.file_format.writer import to_yaml

CONTEXT_LINES = 3
MIN_SHARED_WORDS = 0.5  # the share of words from which two entries count as versions of the same one
# By list: what an entry is called, and the field that people know it by.
ENTRY_NAMES = {
    "steps": ("Step", "name"), "checks": ("Check", "name"), "verification": ("Follow-up stage", "title"),
    "checklists": ("Checklist", "title"), "items": ("Item", "text"), "messages": ("Message", "name"),
    "inputs": ("Input", "title"), "losses": ("Data loss", "text"), "triggers": ("Trigger", "text"),
    "decisions": ("Decision rule", "issue"), "contacts": ("Contact", "name"), "links": ("Link", "title"),
}  # fmt: skip
STEP_TYPES: dict[type, str] = {CheckStep: "Automated check", HumanStep: "Manual step", GateStep: "Approval step"}
UNSET = Field("", None, "")


@dataclass(frozen=True)
class Change:
    """One change, with the values in words and in full. `verb` says what happened to `subject`, such as "added"."""

    subject: str
    verb: str
    before: str = ""
    after: str = ""
    risk: ChangeRisk | None = None

    @property
    def sentence(self) -> str:
        """The change on one line."""
        if self.before and self.after:
            sentence = f"{self.subject} {self.verb} from “{self.before}” to “{self.after}”."
        else:
            value = self.before or self.after
            sentence = f"{self.subject} {self.verb}: “{value}”." if value else f"{self.subject} {self.verb}."
        return sentence.replace("\n", " ↵ ")


@dataclass(frozen=True)
class DiffLine:
    """One line of a diff. `kind` is " " (unchanged), "-" (removed), "+" (added) or "…" (lines omitted)."""

    kind: str
    old_number: int | None
    new_number: int | None
    text: str


@dataclass(frozen=True)
class Difference:
    """A playbook diff, computed on demand. A first revision has no `old`, so all of its content counts as added."""

    old: Definition | None
    new: Definition
    old_text: str | None = None
    new_text: str | None = None

    def list_changes(
        self,
        role_names: Mapping[str, str],
        approver_roles: Collection[str] = (),
        get_name: NameLookup = lambda _field, slug: format_slug(slug),
    ) -> list[Change]:
        """Return every change of meaning: the risky ones by seriousness, then the others in reading order."""
        describers = Describer(self.old or self.new, role_names, get_name), Describer(self.new, role_names, get_name)
        comparison = _Comparison(*describers, RiskAssessor(self.old, self.new, approver_roles))
        order = [*ChangeRisk, None]
        return sorted(comparison.compare_playbooks(self.old, self.new), key=lambda change: order.index(change.risk))

    @property
    def sentences(self) -> tuple[str, ...]:
        """A sentence for each change, risky ones first. Names are derived from their slugs."""
        return tuple(change.sentence for change in self.list_changes({}))

    @cached_property
    def lines(self) -> tuple[DiffLine, ...]:
        """The line diff of the texts, or else of the exported YAML. Empty if they are the same."""
        old_text = self.old_text or (to_yaml(self.old) if self.old else "")
        return tuple(diff_lines(old_text, self.new_text or to_yaml(self.new)))


def diff_playbooks(
    old: Definition | None, new: Definition, *, old_text: str | None = None, new_text: str | None = None
) -> Difference:
    """Return the changes from `old` to `new`. If no texts are given, the exported YAML is compared."""
    return Difference(old, new, old_text, new_text)


def diff_lines(old_text: str, new_text: str) -> Iterator[DiffLine]:
    """Yield changed lines with three lines of context. Each omitted stretch is one line of kind "…"."""
    old = old_text.splitlines()
    new = new_text.splitlines()
    matcher = SequenceMatcher(None, old, new, autojunk=False)
    for index, hunk in enumerate(matcher.get_grouped_opcodes(CONTEXT_LINES)):
        _tag, old_start, _old_end, new_start, _new_end = hunk[0]
        starts_at_top = index == 0 and old_start == 0 and new_start == 0
        if not starts_at_top:
            yield DiffLine("…", old_number=None, new_number=None, text="")
        for tag, old_from, old_to, new_from, new_to in hunk:
            if tag == "equal":
                for offset, text in enumerate(old[old_from:old_to], start=1):
                    yield DiffLine(" ", old_number=old_from + offset, new_number=new_from + offset, text=text)
                continue
            for number, text in enumerate(old[old_from:old_to], start=old_from + 1):
                yield DiffLine("-", old_number=number, new_number=None, text=text)
            for number, text in enumerate(new[new_from:new_to], start=new_from + 1):
                yield DiffLine("+", old_number=None, new_number=number, text=text)


@dataclass(frozen=True)
class _Location:
    """A part of a playbook: its field path, the words that name it, and the versions of the step that it belongs to."""

    path: str = ""
    subject: str = ""
    steps: tuple[Step, ...] = ()

    def join(self, label: str) -> str:
        return f"{self.subject}: {label}" if self.subject else label


@dataclass(frozen=True)
class _Entry:
    """A list entry. `details` describes it apart from its title."""

    value: Any
    title: str
    details: str = ""
    use: str = ""  # what a step calls or tells the operator to do


@dataclass(frozen=True)
class _Comparison:
    """Walks the dataclasses of two definitions, so that a field cannot be left out of the review."""

    old: Describer
    new: Describer
    risks: RiskAssessor

    def compare_playbooks(self, old: Definition | None, new: Definition) -> Iterator[Change]:
        old_fields = self.old.list_fields("", old) if old else {}
        new_fields = self.new.list_fields("", new)
        if old is None:  # these say nothing about what a new playbook does
            unticked = [name for name, field in new_fields.items() if field.value is False]
            old_fields = {name: new_fields[name] for name in ("version", "slug", *unticked)}
        yield from self._compare_fields(_Location(), old_fields, new_fields)
        for severity in SEVERITIES:
            if any(severity in definition.approvals_by_severity for definition in (old or new, new)):
                label = f"Required approvers for {severity}"
                old_rule = {"approvals": Field(label, old.approvals_for(severity), None)} if old else {}
                new_rule = {"approvals": Field(label, new.approvals_for(severity), None)}
                yield from self._compare_fields(_Location(), old_rule, new_rule)

    def _compare_fields(self, parent: _Location, old: dict[str, Field], new: dict[str, Field]) -> Iterator[Change]:
        for name, field in (old | new).items():
            old_field, new_field = old.get(name, UNSET), new.get(name, UNSET)
            if name in old and name in new and to_comparable(old_field.value) == to_comparable(new_field.value):
                continue
            path = f"{parent.path}.{name.partition('.')[0]}".lstrip(".")  # a parameter's name is not a field name
            location = _Location(path, parent.join(field.label), parent.steps)
            if field.text is None and isinstance(field.value, tuple):
                list_location = replace(location, subject=parent.subject) if name in ENTRY_NAMES else location
                yield from self._compare_lists(list_location, old_field.value or (), new_field.value)
            elif old_field.text is None and new_field.text is None:
                old_group = self.old.list_fields(location.path, old_field.value)
                yield from self._compare_fields(location, old_group, self.new.list_fields(location.path, field.value))
            else:
                yield from self._compare_values(location, "changed", old_field, new_field)

    def _compare_values(self, location: _Location, verb: str, old: Field, new: Field) -> Iterator[Change]:
        before = self.old.describe(location.path, old.value) if old.text is None else old.text
        after = self.new.describe(location.path, new.value) if new.text is None else new.text
        if before == after:
            if not before:
                return
            # Different values that read the same, such as the number 1 and the text "1", are shown as stored.
            before, after = to_comparable(old.value), to_comparable(new.value)
        verb = verb if before and after else "added" if after else "removed"
        risk = self.risks.assess(location.path, old.value, new.value, location.steps)
        yield Change(location.subject, verb, before, after, risk)

    def _compare_lists(self, location: _Location, old: tuple[Any, ...], new: tuple[Any, ...]) -> Iterator[Change]:
        path = location.path
        noun, title_field = ENTRY_NAMES.get(path.rpartition(".")[2], ("Entry", ""))
        old_entries = [_build_entry(self.old, path, value, title_field) for value in old]
        new_entries = [_build_entry(self.new, path, value, title_field) for value in new]
        matches = _match_entries(old_entries, new_entries)
        unmoved = _longest_increasing_subsequence([matches[index] for index in sorted(matches)])

        def name_entry(index: int) -> str:
            return location.join(f"{noun} {index + 1}" if noun in ("Step", "Item") else noun)

        for index, entry in enumerate(new_entries):
            subject = f"{name_entry(index)} “{entry.title}”"
            if index not in matches:
                risk = self.risks.assess(path, None, entry.value, location.steps)
                yield Change(subject, "added", after=entry.details, risk=risk)
                continue
            old_index = matches[index]
            untitled = replace(location, subject=name_entry(index))
            yield from self._compare_entries(untitled, subject, title_field, old[old_index], entry.value)
            if old_index not in unmoved:
                passed = [new[other] for other in matches if (other < index) != (matches[other] < old_index)]
                before, after = _describe_position(old_entries, old_index), _describe_position(new_entries, index)
                yield Change(subject, "moved", before, after, self.risks.assess_move(entry.value, passed))
        for index, entry in enumerate(old_entries):
            if index not in matches.values():
                risk = self.risks.assess(path, entry.value, None, location.steps)
                yield Change(f"{name_entry(index)} “{entry.title}”", "removed", before=entry.details, risk=risk)

    def _compare_entries(self, location: _Location, subject: str, title: str, old: Any, new: Any) -> Iterator[Change]:
        """Compare two versions of an entry. `subject` includes its title, and `title` is the field that holds it."""
        if to_comparable(old) == to_comparable(new):
            return
        if not is_dataclass(new):
            yield from self._compare_values(location, "reworded", Field("", old, old), Field("", new, new))
            return
        location = replace(location, steps=(old, new)) if isinstance(new, Step) else location
        old_fields, new_fields = self.old.list_fields(location.path, old), self.new.list_fields(location.path, new)
        old_title, new_title = old_fields.pop(title), new_fields.pop(title)
        if old_title.value != new_title.value:
            verb = "reworded" if title == "text" else "renamed"
            title_location = replace(location, path=f"{location.path}.{title}")
            yield from self._compare_values(title_location, verb, old_title, new_title)
            if title == "text":  # a slug that is generated from the text changes with it
                old_fields |= {name: new_fields[name] for name in ("id", "name") if name in new_fields}
        yield from self._compare_fields(replace(location, subject=subject), old_fields, new_fields)


def _build_entry(describer: Describer, path: str, value: Any, title_field: str) -> _Entry:
    if isinstance(value, str):
        return _Entry(value, value)
    details = describer.describe(path, value, omit=(title_field, "id", "name"))  # a name is the title or a slug
    if step_type := STEP_TYPES.get(type(value)):
        details = f"{step_type}\n{details}"
    use = value.instructions if isinstance(value, HumanStep) else getattr(value, "use", "")
    if isinstance(value, CheckStep):
        use = value.check.use or value.check.path or value.check.url
    title = getattr(value, title_field) or format_slug(value.signal)  # only a trigger can lack a title
    return _Entry(value, title, details, use)


def _describe_position(entries: list[_Entry], index: int) -> str:
    return f"position {index + 1}, after {entries[index - 1].title}" if index else "position 1"


def _match_entries(old: list[_Entry], new: list[_Entry]) -> dict[int, int]:
    """Map new indexes to old ones: equal entries first, then those with the same title, action or similar words."""
    matches: dict[int, int] = {}
    unmatched = dict(enumerate(old))
    for is_same in (operator.eq, _has_same_title, _has_same_use, _has_similar_words):
        for new_index, entry in enumerate(new):
            if new_index in matches:
                continue
            candidates = (index for index, other in unmatched.items() if type(other.value) is type(entry.value))
            old_index = next((index for index in candidates if is_same(old[index], entry)), None)
            if old_index is not None:
                matches[new_index] = old_index
                del unmatched[old_index]
    return matches


def _has_same_title(old: _Entry, new: _Entry) -> bool:
    return old.title == new.title


def _has_same_use(old: _Entry, new: _Entry) -> bool:
    return bool(old.use) and old.use == new.use


def _has_similar_words(old: _Entry, new: _Entry) -> bool:
    if isinstance(new.value, Step):  # most words in a step's details are labels and defaults
        old, new = replace(old, details=""), replace(new, details="")
    old_words, new_words = (set(f"{entry.title} {entry.details}".lower().split()) for entry in (old, new))
    return 2 * len(old_words & new_words) >= MIN_SHARED_WORDS * (len(old_words) + len(new_words))


def _longest_increasing_subsequence(order: list[int]) -> set[int]:
    """Return the most numbers that kept their order. Ties favour low numbers, so later entries count as moving up."""
    subsequences: list[list[int]] = [[-1]]  # for each number so far, the longest one that ends with it

    def rank(subsequence: list[int]) -> tuple[int, int]:
        return len(subsequence), -subsequence[-1]

    for number in order:
        extendable = (subsequence for subsequence in subsequences if subsequence[-1] < number)
        subsequences.append([*max(extendable, key=rank), number])
    longest = max(subsequences, key=rank)
    return set(longest)
