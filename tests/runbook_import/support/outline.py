"""Helpers shared by `documents/test_outline.py` and related tests."""

from __future__ import annotations

from pathlib import Path

from apps.runbook_import.importer import import_document
from apps.runbook_import.outline.choices import Choices

RUNBOOKS = Path(__file__).parents[1] / "runbooks"
UNDO = "```bash\nkubectl rollout undo deployment/shop\n```"
HELM = "```bash\nhelm rollback shop\n```"


def read(name_or_text, **choices):
    text = name_or_text if "\n" in name_or_text else (RUNBOOKS / f"{name_or_text}.md").read_text(encoding="utf-8")
    return import_document(text.encode(), Choices(**choices))


def step_lines(result):
    return [[step.line for step in draft.steps] for draft in result.outline.drafts]


def step_names(result):
    return [[step.name for step in definition.steps] for definition in result.drafts]


def get_question(result, kind):
    (question,) = (question for question in result.outline.questions if question.kind is kind)
    return question
