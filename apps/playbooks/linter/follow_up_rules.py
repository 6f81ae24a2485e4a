"""Rules about what comes later: what people look for after a run, where they go on, and when they read it again."""

from __future__ import annotations

import re
from collections.abc import Iterator

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep
from apps.playbooks.file_format.parse_people import LONGEST_ITEM
from apps.playbooks.linter.approvals import items_of
from apps.playbooks.linter.destructive_steps import restores
from apps.playbooks.linter.findings import Finding, warning

WRITTEN = r"(?:orders?|transactions?|payments?|purchases?|bookings?|subscriptions?|records?|rows?|sign-?ups?|uploads?)"
RECENT = re.compile(
    rf"\b(?:recent|latest|newest|today['’]s)\s+(?:\w+\s+)?{WRITTEN}\b"
    rf"|\b{WRITTEN}\s+(?:of|from|in)\s+(?:the\s+last\s+(?:\w+\s+)?(?:minutes?|hours?|day)|today)\b",
    re.IGNORECASE,
)
RELATIVE = re.compile(
    r"\b(?:before|until|up to|as of|restore[ds]? (?:point|time|to)|backup|snapshot|lost)\b", re.IGNORECASE
)


def nothing_is_looked_for_that_a_restore_removed(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """After a restore, people look for what was there at the restore point, not for what came after it."""
    first = next((at for at, step in enumerate(definition.steps) if restores(step, catalogue)), None)
    if first is None:
        return
    for path, text in _looked_for(definition, first):
        found = RECENT.search(text)
        if found and not RELATIVE.search(text):
            message = f"After the restore of step {first + 1}, “{found[0]}” may rightly be missing."
            advice = "Look for what was written before the restore point, and say so."
            yield warning("looks_past_the_restore", path, message, advice)


def _looked_for(definition: Definition, after: int) -> Iterator[tuple[str, str]]:
    """Yield what is looked at behind a step, with its path."""
    for at, step in enumerate(definition.steps[after + 1 :], start=after + 1):
        if isinstance(step, CheckStep | HumanStep):
            yield f"steps[{at}]", f"{step.name}. {getattr(step, 'instructions', '')}"
    for at, stage in enumerate(definition.verification):
        yield from ((f"verification[{at}].checks[{number}]", one.name) for number, one in enumerate(stage.checks))
    yield from ((path, item.text) for path, item in items_of(definition))


def playbooks_to_go_on_with_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Whoever is sent to another playbook at night finds it, published."""
    known = catalogue.around.playbooks
    for path, slug in _named(definition):
        if slug == definition.slug:
            message = "When this playbook has failed, it sends people to itself."
            yield warning("leads_nowhere", path, message, "Name the playbook that helps then.")
        elif known is not None and known.get(slug) is None:
            message = (
                f"The playbook “{slug}” is {'not offered: nothing of it is in use' if slug in known else 'not here'}."
            )
            advice = "Publish it first." if slug in known else "Correct the name, or write that playbook."
            yield warning("leads_nowhere", path, message, advice)


def what_proves_an_item_is_there(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """An item that a step of the run replaces names that step as it is called."""
    checks = {step.name for step in definition.steps if isinstance(step, CheckStep | ActionStep)}
    for path, item in items_of(definition):
        if item.proven_by and item.proven_by not in checks:
            message = f"“{item.text}” is said to be proven by “{item.proven_by}”, and no step of the run is called so."
            yield warning("leads_nowhere", path, message, "Write the name of the step exactly as it stands there.")


def what_is_written_down_fits_a_line(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Where a run has to be written down is ticked in a list, whose lines are short."""
    for at, text in enumerate(definition.records):
        if len(text) > LONGEST_ITEM:
            message = f"This has {len(text)} characters; people will read the first {LONGEST_ITEM} of them."
            yield warning("cut_short", f"records[{at}]", message, "Say in a sentence where to write it down.")


def _named(definition: Definition) -> Iterator[tuple[str, str]]:
    """Yield the slug of every playbook that this one leads to when it fails or is read, with its path."""
    if definition.if_it_fails:
        yield "if_it_fails", definition.if_it_fails
    for at, step in enumerate(definition.steps):
        if step.if_it_fails:
            yield f"steps[{at}].if_it_fails", step.if_it_fails
    for at, link in enumerate(definition.links):
        if link.playbook and link.playbook != definition.slug:
            yield f"links[{at}]", link.playbook


def it_is_fresh(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """What is in use has been read and practised as often as it says itself."""
    for field, sentence in catalogue.around.stale:
        yield warning("stale", field, sentence, "Read it, and say that it is still right or correct it.")
