"""Lint rules for follow-up work: post-run verification, fallback playbooks and periodic reviews."""

from __future__ import annotations

import re
from collections.abc import Iterator

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labelled_text import LabelledText, format_message, name_field
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.linter.destructive_steps import is_data_restore
from apps.playbooks.linter.findings import Finding, warning

USER_DATA_PATTERN = (
    r"(?:orders?|transactions?|payments?|purchases?|bookings?|subscriptions?|records?|rows?|sign-?ups?|uploads?)"
)
RECENT_DATA_RE = re.compile(
    rf"\b(?:recent|latest|newest|today['’]s)\s+(?:\w+\s+)?{USER_DATA_PATTERN}\b"
    rf"|\b{USER_DATA_PATTERN}\s+(?:of|from|in)\s+(?:the\s+last\s+(?:\w+\s+)?(?:minutes?|hours?|day)|today)\b",
    re.IGNORECASE,
)
RESTORE_POINT_RE = re.compile(
    r"\b(?:before|until|up to|as of|restore[ds]? (?:point|time|to)|backup|snapshot|lost)\b", re.IGNORECASE
)


def check_verification_after_restore(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if verification after a restore expects data written later than the restore point."""
    restore_indexes = (index for index, step in enumerate(definition.steps) if is_data_restore(step, catalogue))
    restore_index = next(restore_indexes, None)
    if restore_index is None:
        return
    for path, text in _iter_verification_texts(definition, restore_index):
        match = RECENT_DATA_RE.search(text)
        if match and not RESTORE_POINT_RE.search(text):
            message = f"“{match[0]}” may not exist after the restore in step {restore_index + 1}."
            advice = "Check for data written before the restore point, and state that in the text."
            yield warning("looks_past_the_restore", path, message, advice)


def _iter_verification_texts(definition: Definition, after_index: int) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each check, manual step and checklist item that follows the step at `after_index`."""
    for index, step in enumerate(definition.steps):
        if index > after_index and isinstance(step, CheckStep | HumanStep):
            instructions = getattr(step, "instructions", "")
            yield f"steps[{index}]", f"{step.name}. {instructions}"
    # Verification stages and checklists come after all of the steps.
    for index, stage in enumerate(definition.verification):
        for check_index, check_step in enumerate(stage.checks):
            yield f"verification[{index}].checks[{check_index}]", check_step.name
    for path, item in iter_checklist_items(definition):
        yield path, item.text


def check_referenced_playbooks(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a fallback or linked playbook is missing or unpublished, or the playbook falls back to itself."""
    playbooks = catalogue.context.playbooks
    for path, slug in _iter_playbook_references(definition):
        if slug == definition.slug:
            message = format_message("{} refers to this playbook itself.", name_field("fallback_playbook"))
            yield warning("leads_nowhere", path, message, "Choose a different fallback playbook.", subject=["self"])
        elif playbooks is None:
            continue  # the other playbooks are not available to this lint run
        elif slug not in playbooks:
            message = f"Playbook “{slug}” was not found."
            advice = LabelledText("Correct the slug or create that playbook.", "Select another playbook.")
            yield warning("leads_nowhere", path, message, advice, subject=["missing"])
        elif playbooks[slug] is None:
            name = LabelledText(slug, (catalogue.context.playbook_names or {}).get(slug, slug))
            message = format_message("Playbook “{}” is not published.", name)
            yield warning("leads_nowhere", path, message, "Publish that playbook first.", subject=["unpublished"])


def check_proven_by_references(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a checklist item's `proven_by` does not name an action or check step."""
    step_names = {step.name for step in definition.steps if isinstance(step, CheckStep | ActionStep)}
    for path, item in iter_checklist_items(definition):
        if item.verified_by and item.verified_by not in step_names:
            message = format_message(
                "{} of “{}” refers to unknown step “{}”.",
                name_field("checklists.items.verified_by"),
                item.text,
                item.verified_by,
            )
            yield warning("leads_nowhere", path, message, "Use the exact name of an action or check step.")


def _iter_playbook_references(definition: Definition) -> Iterator[tuple[str, str]]:
    """Yield the path and slug of every fallback and linked playbook."""
    if definition.fallback_playbook:
        yield "if_it_fails", definition.fallback_playbook
    for index, step in enumerate(definition.steps):
        if step.fallback_playbook:
            yield f"steps[{index}].if_it_fails", step.fallback_playbook
    for index, link in enumerate(definition.links):
        if link.playbook and link.playbook != definition.slug:
            yield f"links[{index}]", link.playbook


def check_review_and_drill_due(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a published playbook is overdue for the review or drill that it declares."""
    for field, sentence in catalogue.context.stale:
        yield warning("stale", field, sentence, "Review the playbook, then confirm or update it.", subject=[field])
