"""The context of the import page: which tab it shows, and the questions that two of the tabs share."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from urllib.parse import urlencode

from django.http import QueryDict

from apps.accounts.models import Person
from apps.playbooks import permissions
from apps.playbooks.models import Document
from apps.runbook_import import lifecycle
from apps.runbook_import.importer import Outline
from apps.runbook_import.line_report import LineOutcome
from apps.runbook_import.outline.choices import ImportQuestion, QuestionKind
from apps.runbook_import.views.lines_tab import build_line_rows
from apps.runbook_import.views.outline_tab import ROLE_LABELS, build_outline_context
from apps.runbook_import.views.playbooks_tab import DraftRow, build_playbooks_context, list_draft_rows, select_draft_row

MAX_SHOWN_QUESTIONS = 30


class Tab(StrEnum):
    """A tab of the import page."""

    OUTLINE = "outline"
    PLAYBOOKS = "playbooks"
    LINES = "lines"


@dataclass(frozen=True)
class PageState:
    """What the page shows. `draft` is a slug, `show` a line outcome, and `change` the line whose controls are shown."""

    tab: Tab
    draft: str = ""
    show: str = ""
    change: int | None = None

    @classmethod
    def from_query(cls, query: QueryDict, default_tab: Tab = Tab.OUTLINE) -> PageState:
        """Read the page's state from the query string, ignoring invalid values."""
        if "show" in query:  # a filter of the Lines tab
            default_tab = Tab.LINES
        elif "draft" in query:  # the slug of a draft on the Playbooks tab
            default_tab = Tab.PLAYBOOKS
        tab = query.get("tab", "")
        outcome_filter = query.get("show", "")
        edited_line = query.get("change", "")
        return cls(
            tab=Tab(tab) if tab in set(Tab) else default_tab,
            draft=query.get("draft", ""),
            show=outcome_filter if outcome_filter in set(LineOutcome) else "",
            change=int(edited_line) if re.fullmatch(r"[0-9]{1,5}", edited_line) else None,
        )

    @property
    def query(self) -> str:
        """The query string that returns to this page after an edit. Only the Outline tab stays on the edited line."""
        edited_line = self.change if self.tab is Tab.OUTLINE else None
        values = {"tab": self.tab.value, "draft": self.draft, "show": self.show, "change": edited_line}
        return urlencode({name: value for name, value in values.items() if value})


def build_page_context(document: Document, person: Person, state: PageState) -> dict[str, object]:
    """Return the context of an imported document's page: the header and the current tab.

    The outline is the document's parsed section tree. Without it, only the Lines tab is available, which reports
    what the importer did with each line.
    """
    outline = lifecycle.get_outline(document)
    questions = lifecycle.list_questions(document, outline, person) if outline else []
    draft_rows = list_draft_rows(document, outline)
    may_edit = bool(permissions.may_edit(person, document))
    counts = lifecycle.count_line_outcomes(document)
    context: dict[str, object] = {
        "document": document,
        "has_outline": outline is not None,
        "tab": state.tab if outline else Tab.LINES,
        "state": state,
        "may_choose": may_edit and outline is not None,  # may correct the import and answer its questions
        "may_edit": may_edit,
        "draft_rows": draft_rows,
        "is_outdated": outline is not None and any(row.is_outdated for row in draft_rows),
        "open_question_count": sum(question.answer is None for question in questions),
        "counts": counts,
        "line_count": sum(counts.values()),
    }

    outcome_filter = state.show
    edited_line = state.change
    if outline is None or state.tab is Tab.LINES:
        rows = build_line_rows(document, outline, draft_rows, outcome=outcome_filter, changed_line=edited_line)
        return context | {"rows": rows}
    if state.tab is Tab.OUTLINE:
        context |= _build_questions_context(questions, outline)
        return context | build_outline_context(document, outline, focus_line=edited_line)
    return context | _build_playbooks_tab_context(document, outline, draft_rows, questions, state)


def _build_playbooks_tab_context(
    document: Document,
    outline: Outline,
    draft_rows: list[DraftRow],
    questions: Sequence[ImportQuestion],
    state: PageState,
) -> dict[str, object]:
    """Return the context for the selected draft playbook, with the importer's questions that affect it."""
    selected = select_draft_row(draft_rows, slug=state.draft)
    selected_slug = ""
    draft_questions = []
    if selected:
        selected_slug = selected.revision.playbook.slug
        draft_questions = [
            question
            for question in questions
            if question.kind is QuestionKind.SERVICE or selected.key in question.draft_keys
        ]
    context = _build_questions_context(draft_questions, outline)
    context |= build_playbooks_context(document, outline, draft_rows, selected)
    context["state"] = PageState(state.tab, draft=selected_slug)  # so that forms return to the draft that is shown
    return context


def _limit_questions(questions: Sequence[ImportQuestion]) -> list[ImportQuestion]:
    """Return the questions that fit on the page, in their original order. Answered ones are dropped first."""
    open_first = sorted(questions, key=lambda question: question.answer is not None)
    shown_ids = {question.id for question in open_first[:MAX_SHOWN_QUESTIONS]}
    shown_ids.add(QuestionKind.SERVICE.value)  # the ID of the question about the service, which is always shown
    return [question for question in questions if question.id in shown_ids]


def _build_questions_context(questions: Sequence[ImportQuestion], outline: Outline) -> dict[str, object]:
    """Return the template context for the questions that the importer asks about a document."""
    shown_questions = _limit_questions(questions)
    section_lines = [section.line for section in outline.root.walk()]
    rows = []
    for question in shown_questions:
        enclosing_section_index = bisect_right(section_lines, question.line) - 1
        row = {
            "question": question,
            # Call items() here: in a template, `options.items` would first look up an option with the key "items".
            "options": question.options.items(),
            "answer_label": _get_answer_label(question),
            "section_line": section_lines[enclosing_section_index],
        }
        rows.append(row)
    # Joined sections have no safe answer, so the author must confirm each list by itself.
    preselected = [question for question in shown_questions if not question.answer and not question.sections]
    return {
        "question_rows": rows,
        "hidden_question_count": len(questions) - len(shown_questions),
        "unanswered_count": sum(question.answer is None for question in questions),
        "default_answers": " ".join(f"{question.id}={question.default}" for question in preselected),
    }


def _get_answer_label(question: ImportQuestion) -> str:
    """Return the label of the question's answer, or of its default if it is unanswered.

    The answer may be missing from the options: a service that the viewer cannot see, or a section role that the author
    set directly in the outline.
    """
    answer = question.answer or question.default
    if question.kind is QuestionKind.SERVICE:
        return question.options.get(answer, "Another service")
    return question.options.get(answer) or ROLE_LABELS.get(answer, answer)
