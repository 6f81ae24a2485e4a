"""Imports a runbook, and applies the author's choices about it. Each choice rebuilds the drafts immediately."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from django.db import transaction

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Service
from apps.playbooks import permissions
from apps.playbooks.commands import is_offer_key
from apps.playbooks.lifecycle import UNCHECKED_IMPORT
from apps.playbooks.models import Document
from apps.runbook_import import stored_drafts
from apps.runbook_import.importer import ImportResult, Outline, import_source, read_outline
from apps.runbook_import.line_report import LineOutcome
from apps.runbook_import.outline.categories import BlockCategory
from apps.runbook_import.outline.choices import (
    ANY_SERVICE,
    DISCARD,
    MANUAL_CHOICE,
    SECTION_QUESTIONS,
    Choices,
    ImportQuestion,
    QuestionKind,
)
from apps.runbook_import.outline.roles import ROLES_BY_CATEGORY, STEP_ROLES, Role
from apps.runbook_import.text.passwords import redact_document
from apps.runbook_import.text.source import UnreadableDocumentError, decode_source, read_source

SERVICE_QUESTION = "Which service is this document for? Decision rules are imported only for a service."
NO_DRAFT_MESSAGE = (
    "No playbook would be left. First mark another section as a procedure, or restore a draft. Nothing was changed."
)


@dataclass(frozen=True)
class ChoiceChanges:
    """New choices, by line, question ID or draft key. A role of None returns a section to its preselected role."""

    roles: Mapping[int, Role | None] = field(default_factory=dict)
    answers: Mapping[str, str] = field(default_factory=dict)
    corrections: Mapping[int, str] = field(default_factory=dict)
    discard: Collection[int] = ()
    restore: Collection[int] = ()
    allows_destructive: bool = True  # False until the author has confirmed a destructive offer


@transaction.atomic
def create_from_upload(organisation: Organisation, *, by: Person, data: bytes, name: str = "") -> Document:
    """Store a document without its secrets, and create a draft playbook for each of its procedures.

    A playbook imported from an earlier version of the document gets a new draft; the slugs of other playbooks are never
    reused. Raises `ForbiddenError`, or `InvalidInputError` if the data is not a readable document.
    """
    permissions.may_edit(by, organisation).raise_if_denied()
    try:
        source = read_source(data)
        choices = Choices(answers=_preselect_service(source.lines, by))
        imported = import_source(source, choices)
    except UnreadableDocumentError as error:
        raise InvalidInputError(f"{error} Nothing was saved.", code="invalid_document", field="document") from error
    name = (imported.title or name or stored_drafts.DEFAULT_DOCUMENT_NAME)[:200]
    document = Document.objects.create(
        organisation=organisation, name=name, original=redact_document(data), import_report={}, created_by_id=by.pk
    )
    _save(document, choices, imported, by=by)
    return document


@transaction.atomic
def choose(document: Document, *, by: Person, changes: ChoiceChanges) -> Document:
    """Import a runbook again with the author's new choices, and rebuild the draft playbooks that are still unedited.

    Raises `ForbiddenError`, `InvalidInputError` for an invalid or ineffective choice, or `ApplicationError` if the
    choices affect only drafts that were edited or published.
    """
    permissions.may_edit(by, document).raise_if_denied()
    document = Document.objects.select_for_update().get(pk=document.pk)
    outline = get_outline(document)
    if outline is None:
        raise ApplicationError(
            "This document is a complete playbook, or was imported by an older version. Edit its draft or import it "
            "again. Nothing was changed."
        )

    questions = list_questions(document, outline, by)
    if "unconfirmed" not in document.import_report:  # imported by a version that did not ask
        records = document.import_report["drafts"]
        unchecked = {record["slug"]: UNCHECKED_IMPORT for record in records.values()}
        document.import_report["unconfirmed"] = unchecked | _find_unconfirmed(questions, records)
    choices = _apply_changes(load_choices(document), changes, outline, questions)
    try:
        imported = import_source(decode_source(bytes(document.original)), choices)
    except UnreadableDocumentError as error:
        raise InvalidInputError(NO_DRAFT_MESSAGE, code="invalid_document", field="document") from error

    # Only the new import shows whether the reclassified sections have steps and the selected actions fit.
    new_outline = imported.outline or outline
    reclassified_sections = {**_list_answered_roles(outline, changes), **changes.roles}
    _check_sections_have_steps(new_outline, reclassified_sections)
    _check_selected_actions(new_outline, changes)
    _save(document, choices, imported, by=by)
    return document


def correct(document: Document, *, by: Person, line: int, correction: str) -> Document:
    """Reassign the block that starts at `line`, or choose who executes its step. See `choose`."""
    return choose(document, by=by, changes=ChoiceChanges(corrections={line: correction}))


def load_choices(document: Document) -> Choices:
    """Return the stored choices. A draft that was discarded in the editor counts as discarded here too."""
    return Choices(
        roles={int(line): Role(role) for line, role in document.choices.get("roles", {}).items()},
        corrections={int(line): correction for line, correction in document.corrections.items()},
        answers=document.choices.get("answers", {}),
        discarded=frozenset(document.choices.get("discarded", ())) | stored_drafts.find_deleted_keys(document),
    )


def get_outline(document: Document) -> Outline | None:
    """Return the document's outline with the author's choices applied.

    Return None for a document that is already a complete playbook, or whose import predates the "drafts" record.
    """
    if "drafts" not in document.import_report:
        return None
    return read_outline(decode_source(bytes(document.original)), load_choices(document))


def list_questions(document: Document, outline: Outline, viewer: Person | None) -> list[ImportQuestion]:
    """Return all questions, starting with the service. Its options are the services that the viewer can see."""
    services = Service.objects.active().visible_to(viewer).order_by("name", "slug") if viewer else ()
    options = {service.slug: service.name for service in services} | {ANY_SERVICE: "Any service"}
    answers = document.choices.get("answers", {})
    service_question = ImportQuestion(
        id=QuestionKind.SERVICE.value,
        kind=QuestionKind.SERVICE,
        line=0,
        text=SERVICE_QUESTION,
        options=options,
        default=ANY_SERVICE,
        answer=answers.get(QuestionKind.SERVICE),
    )
    return [service_question, *outline.questions]


def list_block_lines(outline: Outline) -> set[int]:
    """Return the first line of every block, which is the line that a correction names."""
    return {classified.block.first_line for entry in outline.entries for classified in entry.blocks}


def count_line_outcomes(document: Document) -> dict[str, int]:
    outcomes = [line.outcome for line in document.report_lines]
    return {str(outcome): outcomes.count(outcome) for outcome in LineOutcome}


def _preselect_service(lines: Collection[str], person: Person) -> dict[str, str]:
    """Answer the service question in advance if the title names exactly one service, or if only one exists."""
    services = list(Service.objects.active().filter(organisation_id=person.organisation_id))
    title = next((line for line in lines if line.startswith("# ")), "")
    named_services = [service for service in services if _contains_word(title, service.name)]
    candidates = named_services or services
    if len(candidates) != 1:
        return {}
    [candidate] = candidates
    is_visible = Service.objects.visible_to(person).filter(pk=candidate.pk).exists()
    return {QuestionKind.SERVICE.value: candidate.slug} if is_visible else {}


def _contains_word(text: str, word: str) -> bool:
    return bool(re.search(rf"(?i)(?<![\w-]){re.escape(word)}(?![\w-])", text))


def _apply_changes(
    choices: Choices, changes: ChoiceChanges, outline: Outline, questions: Collection[ImportQuestion]
) -> Choices:
    """Validate the author's changes against the document's outline, and merge them into the earlier `choices`.

    A role says what to import a whole section as, such as steps or background. A correction does so for one block of
    text. Sections, blocks and draft playbooks are all identified by their first line number.
    """
    sections = {section.line: section for section in outline.root.walk()}
    new_roles = dict(changes.roles)  # None restores the preselected role
    newly_discarded = set(changes.discard)

    questions_by_id = {question.id: question for question in questions}
    for question_id, answer in changes.answers.items():
        question = questions_by_id.get(question_id)
        if question is None or answer not in question.options:
            raise _build_error("This is not an answer to one of the document's questions.", f"answers.{question_id}")
        if question.kind in SECTION_QUESTIONS:
            new_roles |= _get_roles_from_answer(question, answer, choices)
        if answer == DISCARD:
            newly_discarded.add(question.line)
        else:
            choices = choices.with_answer(question, answer)

    _validate_corrections(changes.corrections, outline)
    for line, correction in changes.corrections.items():
        if line in sections and correction in ROLES_BY_CATEGORY:  # correcting a heading sets its section's role
            new_roles[line] = ROLES_BY_CATEGORY[correction]

    sections |= {part.line: part for section in sections.values() for part in section.bold_parts}
    unknown_lines = sorted(new_roles.keys() - sections.keys())
    if unknown_lines:
        raise _build_error(f"No section starts at line {unknown_lines[0]}.", "roles")
    draft_lines = {draft.key for draft in (*outline.drafts, *outline.discarded_drafts)}
    if any(line not in draft_lines for line in (*newly_discarded, *changes.restore)):
        raise _build_error("The document has no such draft.", "discard" if changes.discard else "restore")

    for line, role in sorted(new_roles.items()):
        # A new role resets the choices within the section, except which steps to automate if it still has steps.
        may_have_steps = role is None or role in STEP_ROLES
        choices = choices.with_role(sections[line].lines, role, keeps_corrections=may_have_steps)
        parent = sections[line].parent
        if role and parent and sections[line] in parent.bold_parts:  # splitting it off must not change the other text
            later_role = Role.STEPS if parent.role in STEP_ROLES else parent.role
            kept_roles = {part.line: later_role for part in parent.bold_parts if part.line > line}
            if parent.role is Role.PROCEDURE and not parent.sections:
                kept_roles[parent.line] = Role.PROCEDURE
            choices = replace(choices, roles={**kept_roles, **choices.roles})

    all_discarded = _merge_discarded(choices, newly_discarded, new_roles).difference(changes.restore)
    return replace(choices, corrections={**choices.corrections, **changes.corrections}, discarded=all_discarded)


def _get_roles_from_answer(question: ImportQuestion, answer: str, choices: Choices) -> dict[int, Role | None]:
    """Return the section roles that an answer sets, by heading line. None removes an earlier override."""
    if answer != question.default:
        return dict.fromkeys(question.lines, Role(answer))
    was_overridden = question.line in choices.roles
    return dict.fromkeys(question.lines, None) if was_overridden else {}


def _merge_discarded(choices: Choices, new_lines: set[int], roles: Mapping[int, Role | None]) -> frozenset[int]:
    """Return the heading lines of all discarded drafts. Making a section a procedure again restores its draft."""
    procedure_lines = {line for line, role in roles.items() if role in (Role.PROCEDURE, Role.ALTERNATIVE)}
    still_discarded = choices.discarded - procedure_lines
    return frozenset(new_lines | still_discarded)


def _validate_corrections(corrections: Mapping[int, str], outline: Outline) -> None:
    """Validate the author's corrections, which say how to import the paragraph or other block at each line number."""
    block_lines = list_block_lines(outline)
    for line, correction in corrections.items():
        if line not in block_lines:
            raise _build_error(f"No block starts at line {line}.", "line")
        # A correction names a kind of content, keeps a step manual, or names the action that automates it.
        is_valid = correction in {*BlockCategory, MANUAL_CHOICE} or is_offer_key(correction)
        if not is_valid:
            # "wish" is the former name of the API field `treat_as`, kept for existing clients.
            raise _build_error("Invalid correction for this line.", field_name="treat_as")


def _list_answered_roles(outline: Outline, changes: ChoiceChanges) -> dict[int, Role]:
    """Return how the author's new answers classify sections (as a procedure, background and so on), by heading line.

    The caller checks that these sections have steps. An answer about several sections is left out, because not all of
    them need to.
    """
    roles = {}
    for question in outline.questions:
        is_about_single_section = question.kind in SECTION_QUESTIONS and not question.other_lines
        if is_about_single_section and question.id in changes.answers:
            roles[question.line] = Role(changes.answers[question.id])
    return roles


def _check_sections_have_steps(outline: Outline, roles: Mapping[int, Role | None]) -> None:
    """Raise if the author classified a section as containing steps, but the import found none in it.

    `roles` has the new classification of each section, by the line number of its heading.
    """
    drafts = (*outline.drafts, *outline.discarded_drafts)
    steps = [step for draft in drafts for step in draft.steps]
    step_lines = {source.block.first_line for step in steps for source in step.blocks}
    for section in outline.root.walk():
        role = roles.get(section.line)
        expects_steps = role in (*STEP_ROLES, Role.GROUP)  # a group has its steps in subsections
        if not expects_steps:
            continue
        has_steps = any(line in step_lines for line in section.lines)
        if has_steps:
            continue
        if role is Role.GROUP:
            reason = "A group needs subsections with steps. Make this section a procedure instead."
        elif outline.omissions:
            reason = "The document exceeds the limit for playbooks or steps. Split it and import the parts."
        else:
            reason = "This section has no text that can become a step. If a subsection has the steps, set its role."
        raise _build_error(reason, "roles")


def _check_selected_actions(outline: Outline, changes: ChoiceChanges) -> None:
    """Raise if an action that the author selected cannot automate its step, or is destructive and unconfirmed."""
    applied_actions_by_line = {}
    for draft in (*outline.drafts, *outline.discarded_drafts):
        for step in draft.steps:
            if step.line in changes.corrections:
                applied_actions_by_line[step.line] = step.accepted_offer

    for line, correction in changes.corrections.items():
        selects_action = correction not in {*BlockCategory, MANUAL_CHOICE}
        if not selects_action:
            continue
        applied_action = applied_actions_by_line.get(line)
        if applied_action is None or applied_action.key != correction:
            advice = "Keep it manual, or convert it in the editor."
            # "wish" is the former name of the API field `treat_as`, kept for existing clients.
            raise _build_error(f"This action cannot replace the step at line {line}. {advice}", field_name="treat_as")
        if applied_action.destructive and not changes.allows_destructive:
            raise _build_error(
                f"“{applied_action.title}” can permanently delete data. Confirm it to automate the step.", "confirm"
            )


def _build_error(message: str, field_name: str) -> InvalidInputError:
    return InvalidInputError(f"{message} Nothing was changed.", field=field_name)


def _find_unconfirmed(
    questions: Collection[ImportQuestion], records: stored_drafts.DraftRecords
) -> dict[str, dict[str, str]]:
    """Return the open question about joined sections, by draft slug."""
    return {
        record["slug"]: {"id": question.id, "text": question.text}
        for question in questions
        if question.kind is QuestionKind.JOINED_SECTIONS and question.answer is None
        for first_line, record in records.items()
        if int(first_line) in question.draft_keys
    }


def _save(document: Document, choices: Choices, imported: ImportResult, *, by: Person) -> None:
    """Rebuild the draft playbooks, and store the author's choices and a report of how each source line was imported."""
    drafts_by_line = stored_drafts.sync_drafts(document, imported, by=by)
    slugs = {int(line): record["slug"] for line, record in drafts_by_line.items()}
    # A draft may be stored under another slug than the importer proposed.
    stored_slugs = {definition.slug: slugs[line] for line, definition in imported.definitions.items()}
    document.corrections = {str(line): correction for line, correction in choices.corrections.items()}
    document.choices = {
        "roles": {str(line): role for line, role in choices.roles.items()},
        "answers": dict(choices.answers),
        "discarded": sorted(choices.discarded),
    }

    questions = list_questions(document, imported.outline, viewer=None) if imported.outline else []
    # An edited draft keeps its sections whatever the new choices are, so only an answer settles its question.
    diverged = {record["slug"] for record in drafts_by_line.values() if stored_drafts.has_diverged(record)}
    previous = document.import_report.get("unconfirmed", {})
    unconfirmed = {
        slug: previous[slug] for slug in diverged & previous.keys() if previous[slug]["id"] not in choices.answers
    }
    document.import_report = {
        "lines": [
            {
                "line": entry.line,
                "became": entry.outcome,
                "text": entry.text,
                "draft": stored_slugs.get(entry.draft, ""),
            }
            for entry in imported.entries
        ],
        "left_out": list(imported.omissions),
        "drafts": drafts_by_line,
        "questions": [
            {"id": question.id, "answer": question.answer, "drafts": [slugs[line] for line in question.draft_keys]}
            for question in questions
        ],
        "unconfirmed": _find_unconfirmed(questions, drafts_by_line) | unconfirmed,
    }
    document.save(update_fields=["import_report", "corrections", "choices"])
