"""Moves the private autosaves of version 0.6.0 and earlier, which are raw form posts, into drafts."""

from __future__ import annotations

import hashlib
import json
import logging
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from difflib import unified_diff
from uuid import UUID

from django.db import transaction
from django.http import QueryDict

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.playbooks import library, lifecycle
from apps.playbooks.definition.field_names import standardise_text
from apps.playbooks.editor import drafts, sections
from apps.playbooks.editor.draft_form import DraftForm
from apps.playbooks.editor.edit_text import read_document
from apps.playbooks.editor.message_form import MessageForm
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.file_format.parser import parse
from apps.playbooks.git.sources import find_source
from apps.playbooks.lifecycle import review
from apps.playbooks.models import AutosavedForm, Playbook
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.playbooks.yaml_text.writer import emit
from apps.timeline.audit_log import SYSTEM

logger = logging.getLogger(__name__)

CONTROL_FIELDS = {"number", "edits", "digest", "seen", "original_name", "called", "form_organisation"}
FORMER_SECTIONS = {slug: section.fields for slug, section in sections.SECTIONS_BY_SLUG.items()} | {
    "afterwards": (*sections.SECTIONS_BY_SLUG["afterwards"].fields, "checklists"),
    "messages": ("messages", "update_cadence_minutes"),
}
# The fields that each release's sections lacked, which affects their digests: 0.6.0, 0.5.0 and the first 0.1.0.
MISSING_FIELDS = (
    (),
    ("background", "update_cadence_minutes"),
    ("background", "update_cadence_minutes", "keeps_release"),
)
HOLDING_STEP = {
    "name": "Recover the input",
    "manual": "Copy it from the YAML comments, then discard this draft.",
}


@dataclass(frozen=True)
class Edit:
    """The change from `base` to `content`. Invalid form input has `values` instead, as lines of text."""

    base: str = ""
    content: str = ""
    values: tuple[str, ...] = ()
    is_applicable: bool = False

    def describe(self) -> list[str]:
        diff = unified_diff(self.base.rstrip().split("\n"), self.content.rstrip().split("\n"), n=2, lineterm="")
        return [*self.values, *list(diff)[2:]]


def delete_for_person(person: Person) -> None:
    AutosavedForm.objects.filter(person=person).delete()


def migrate_all() -> None:
    """Move every autosave into a draft and delete it. One that fails is logged, and kept for the next call."""
    # Read all rows first, so that saving one does not make the next look stale.
    edits: list[tuple[AutosavedForm, Edit]] = []
    for autosave in AutosavedForm.objects.select_related("person", "playbook").order_by("saved_at"):
        with _isolate_failure(autosave.pk):
            playbook = autosave.playbook
            edit = _read_form(autosave, playbook) if playbook and autosave.page != "text" else _read_yaml(autosave)
            edits.append((autosave, edit))
    for autosave, edit in edits:
        with _isolate_failure(autosave.pk):
            deleted_count, _ = AutosavedForm.objects.filter(pk=autosave.pk).delete()
            if deleted_count and edit.describe():
                _save(autosave, edit)


@contextmanager
def _isolate_failure(row_id: UUID) -> Iterator[None]:
    try:
        with transaction.atomic():
            yield
    except Exception as error:  # its message could quote the input
        logger.warning("Row %s of playbooks_unsaved was not migrated: %s", row_id, type(error).__name__)


def _read_yaml(autosave: AutosavedForm) -> Edit:
    playbook, content = autosave.playbook, autosave.get("content")
    saved_texts = [*_list_versions(playbook), *playbook.revisions.values_list("content", flat=True)] if playbook else []
    if content.strip() in map(str.strip, ["", drafts.STARTER_PLAYBOOK, *saved_texts]):
        return Edit()
    if description := autosave.get("comment"):
        content += _format_comments([f"Change description: {description}"])
    if playbook is None or _has_current_version(autosave, playbook):
        return Edit(saved_texts[0] if playbook else "", content, is_applicable=True)
    base = playbook.revisions.filter(number=autosave.get("number") or 0).first()
    return Edit(standardise_text(base.content) if base else saved_texts[0], content)


def _read_form(autosave: AutosavedForm, playbook: Playbook) -> Edit:
    """Compare the input with the latest version that it could have been entered on, or else with the draft."""
    versions = _list_versions(playbook)
    matches = (_bind(autosave, playbook, base, match_digest=True) for base in versions)
    match = next(filter(None, matches), None)
    form = match or _bind(autosave, playbook, versions[0], match_digest=False)
    if form and form.is_valid():
        with suppress(InvalidPlaybookError):
            content = form.apply()
            if parse(content) == parse(form.base_content):
                return Edit()
            is_current = match is not None and form.base_content == versions[0]
            return Edit(form.base_content, content, is_applicable=is_current and not _is_stale_step(autosave, playbook))
    entered = {name for name in autosave.fields if autosave.get(name)} - CONTROL_FIELDS
    names = {*form.changed_data, *(entered - form.fields.keys())} - {"base", "index"} if form else entered
    return Edit(values=tuple(f"{name}: {', '.join(autosave.fields.get(name, ()))}" for name in sorted(names)))


def _bind(autosave: AutosavedForm, playbook: Playbook, base: str, *, match_digest: bool) -> DraftForm | None:
    """Return today's form for the page on `base`. With `match_digest`, only if `base` has what the page showed."""
    data = QueryDict(mutable=True)
    # Forms read rows in the order posted, which jsonb does not keep.
    for name in sorted(autosave.fields, key=lambda name: [int(index) for index in re.findall(r"-(\d+)(?=-)", name)]):
        data.setlist(name, autosave.fields[name])
    data["base"] = base
    kind, _, key = autosave.page.partition("/")
    digest = autosave.get("digest") or autosave.get("seen")
    original_name = autosave.get("original_name") or autosave.get("called")
    form: DraftForm | None = None
    if kind == "steps":
        for position, step in enumerate(read_document(base)["steps"], 1):
            if _hash(step) == key if match_digest else step.get("name") == original_name:
                form = StepForm(playbook, position, data)
    elif key == "messages" and "audience" in data:
        message_form = MessageForm(playbook, data, original_name)
        if not match_digest or digest == _hash(
            {name: message_form.initial[name] for name in asdict(message_form.saved)}
        ):
            form = message_form
    elif key in FORMER_SECTIONS:
        for missing in MISSING_FIELDS:
            names = tuple(name for name in FORMER_SECTIONS[key] if name not in missing)
            section = sections.EditorSection("former", "", names)
            if not match_digest or digest == _hash(sections.read_values(section, base)):
                form = SectionForm(playbook, section, data, autosave.person)
                break
    if form:
        form.data = _restore_untouched_values(form, data)
    return form


def _restore_untouched_values(form: DraftForm, data: QueryDict) -> QueryDict:
    """Keep the values of fields that the old page lacked, and the playbook's order of checkboxes."""
    for field in form:
        initial = field.initial
        if initial is not None and field.field.widget.value_omitted_from_data(data, {}, field.name):
            value = field.field.prepare_value(initial)
            data.setlist(field.name, list(map(str, value)) if isinstance(value, list) else [str(value)])
        elif isinstance(initial, list) and sorted(map(str, initial)) == sorted(data.getlist(field.name)):
            data.setlist(field.name, list(map(str, initial)))
    return data


def _list_versions(playbook: Playbook) -> list[str]:
    contents = playbook.revisions.values_list("content", flat=True)
    return [drafts.get_content(playbook), *map(standardise_text, contents)]


def _hash(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:32]


def _has_current_version(autosave: AutosavedForm, playbook: Playbook) -> bool:
    draft = library.find_latest_draft(playbook)
    latest = draft or playbook.published
    if latest and latest.created_at > autosave.saved_at:  # a discarded draft's number is used again
        return False
    version = (str(latest.number) if latest else "", str(draft.edits) if draft else "")
    return (autosave.get("number"), autosave.get("edits")) == version


def _is_stale_step(autosave: AutosavedForm, playbook: Playbook) -> bool:
    """A step was hashed on autosave, so the hash misses a change that was saved while its page was open."""
    if not autosave.page.startswith("steps/") or _has_current_version(autosave, playbook):
        return False
    return not playbook.revisions.filter(changed_at__gt=autosave.saved_at).exists()


def _may_change(playbook: Playbook) -> bool:
    """Even a comment would withdraw a review, or make the next push from Git a conflict."""
    draft = library.find_latest_draft(playbook)
    return not (playbook.retired_at or find_source(playbook) or (draft and review.get_open_requests(draft).exists()))


def _save(autosave: AutosavedForm, edit: Edit) -> None:
    """Apply the edit, or else append it as comments to the playbook's draft, or else to a separate draft."""
    author = autosave.person
    playbook = lifecycle.lock_playbook(autosave.playbook) if autosave.playbook else None
    with suppress(ApplicationError, InvalidPlaybookError):  # invalid, in conflict, or the author may no longer edit
        if edit.is_applicable and playbook is None:
            drafts.create(author.organisation, by=author, content=edit.content)
            return
        if edit.is_applicable and playbook and _may_change(playbook):
            drafts.save(playbook, by=author, base=edit.base, content=edit.content)
            return
    page = autosave.get("original_name") or autosave.get("called") or autosave.page
    heading = f"Unsaved input by {author.name}, {autosave.saved_at:%Y-%m-%d} ({page}). The upgrade did not apply it:"
    comments = _format_comments([heading, *edit.describe()])
    if playbook and _may_change(playbook):
        with suppress(ApplicationError):  # the draft would be too large
            _append(playbook, drafts.get_content(playbook), comments)
            return
    slug = f"unsaved-input-{(playbook or author).pk.hex[-8:]}"
    name = f"Unsaved input for {playbook.name if playbook else 'a new playbook'}"[:100]
    content = emit({"version": 1, "slug": slug, "name": name, "steps": [HOLDING_STEP]})
    holder = lifecycle.get_or_create_playbook(author.organisation, parse(content))
    _append(holder, drafts.get_content(holder) if holder.revisions.exists() else content, comments)


def _format_comments(texts: list[str]) -> str:
    lines = "\n".join(texts).expandtabs().splitlines()
    printable_lines = ("".join(char if char.isprintable() else " " for char in line) for line in lines)
    return "".join(f"\n# {line}".rstrip() for line in printable_lines) + "\n"


def _append(playbook: Playbook, content: str, comments: str) -> None:
    content = content.removesuffix("\n") + "\n" + comments
    if draft := library.find_latest_draft(playbook):
        lifecycle.revise(draft, by=SYSTEM, content=content, edits=draft.edits)
    else:
        lifecycle.create_draft(playbook.organisation, by=SYSTEM, content=content)
