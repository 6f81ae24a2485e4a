"""Rules about playbooks side by side: two that an organisation has published do not tell people different things.

Only those are compared that go the same way and can be used for the same service.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.guidance import DecisionRule, Trigger
from apps.playbooks.definition.playbook import (
    DEFAULT_APPROVALS,
    SEVERITIES,
    ActionStep,
    Approvals,
    ChecklistItem,
    Definition,
)
from apps.playbooks.definition.vocabulary import Reach
from apps.playbooks.linter.approvals import items_of
from apps.playbooks.linter.findings import Finding, warning
from apps.playbooks.matrix.matrix import overlap
from rollback_portal.sdk.contract import Risk

DUTIES = {
    "the incident review": re.compile(r"\b(?:post-?\s?mortem|incident review|retrospective)\b", re.IGNORECASE),
    "the incident summary": re.compile(r"\b(?:post-)?incident (?:summary|report)\b", re.IGNORECASE),
    "the root cause": re.compile(r"\broot[- ]cause analysis\b|\bfind the root cause\b|\bRCA\b", re.IGNORECASE),
}
PREPARES = re.compile(r"(?:schedule|plan|invite|prepare|read|link|follow)\b", re.IGNORECASE)


def neighbours(definition: Definition, catalogue: Catalogue) -> Iterator[Definition]:
    """Yield the other published playbooks that people would have to choose from in the same place."""
    here = set(definition.fits.services)
    for slug, other in (catalogue.around.playbooks or {}).items():
        if other is None or slug == definition.slug or other.kind is not definition.kind:
            continue
        if not here or not other.fits.services or here.intersection(other.fits.services):
            yield other


def a_signal_has_one_limit(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """What is too much is the same number, for as long, in every playbook that goes back as far."""
    limits: dict[str, list[tuple[Trigger, str]]] = {}
    for other in neighbours(definition, catalogue):
        if definition.triggers and _reach(other) is _reach(definition):
            for one in other.triggers:
                limits.setdefault(_signal(one), []).append((one, other.name))
    for at, trigger in enumerate(definition.triggers):
        same = limits.get(_signal(trigger), [])
        for found, name in (one for one in same if _disagree(trigger, one[0])):
            message = f"Here it counts {_limit(trigger)}; for “{name}” it counts {_limit(found)}."
            advice = "Agree on one limit, or say by “level” which of them only warns."
            yield warning("limits_disagree", f"triggers[{at}]", message, advice)
            break


def _reach(definition: Definition) -> Reach:
    return definition.recovery.reach if definition.recovery else Reach.APPLICATION


def _disagree(one: Trigger, other: Trigger) -> bool:
    """Say whether two triggers of one signal and level count from another number, or for another time."""
    same = one.signal != "" and one.level == other.level
    by_number = one.above is not None and other.above is not None
    by_usual = one.above_usual_percent is not None and other.above_usual_percent is not None
    return same and (by_number or by_usual) and _limit(one) != _limit(other)


def _signal(trigger: Trigger) -> str:
    return re.sub(r"[\W_]+", "_", trigger.signal.casefold())


def _limit(trigger: Trigger) -> str:
    """Return when a trigger counts: "above 5 for 10 min"."""
    limit = f"above {trigger.above:g}" if trigger.above is not None else f"{trigger.above_usual_percent} % above usual"
    lasting = f" for {trigger.for_minutes} min" if trigger.for_minutes else ""
    return limit + lasting + (f" within {trigger.within_minutes} min" if trigger.within_minutes else "")


def the_same_deed_needs_the_same_people(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Nobody gets round an approval by choosing the playbook beside it."""
    for other in neighbours(definition, catalogue):
        if _is_silent(definition) or _is_silent(other):
            continue
        same_deed = _deeds(definition, catalogue) == _deeds(other, catalogue) != set()
        for severity in SEVERITIES:
            mine, theirs = definition.approvals_for(severity), other.approvals_for(severity)
            case = _same_case(definition, other, severity) if mine.nobody != theirs.nobody else None
            if case or (same_deed and _seats(mine) != _seats(theirs)):
                why = f"When it is “{case.issue}”" if case else "For the same steps"
                message = f"{why} at {severity}, {_who(mine)} here, and {_who(theirs)} for “{other.name}”."
                advice = "Ask the same people in both, or retire one of them."
                path = (
                    f"approvals.by_severity.{severity}" if severity in definition.approvals_by_severity else "approvals"
                )
                yield warning("approvals_disagree", path, message, advice)
                break


def _is_silent(definition: Definition) -> bool:
    """Say whether a playbook asks whoever is asked anyway, as a general one does beside those of a team."""
    return _seats(definition.approvals) == _seats(DEFAULT_APPROVALS) and not definition.approvals_by_severity


def _deeds(definition: Definition, catalogue: Catalogue) -> set[str]:
    """Return what a playbook changes."""
    acting = {step.use for step in definition.steps if isinstance(step, ActionStep) and not step.is_message}
    return {use for use in acting if any(offer.action.risk is not Risk.SAFE for offer in catalogue.offers(use))}


def _same_case(definition: Definition, other: Definition, severity: str) -> DecisionRule | None:
    """Return the rule of this playbook for a case that the other one is chosen for as well, at that severity."""
    mine = [rule for rule in definition.decisions if rule.severity == severity and rule.choose == "this"]
    theirs = [rule for rule in other.decisions if rule.severity == severity and rule.choose == "this"]
    return next(
        (one for one in mine if any(set(one.wrong) & set(row.wrong) and overlap(one, row) for row in theirs)), None
    )


def _seats(rule: Approvals) -> tuple[frozenset[str], frozenset[str], int]:
    return frozenset(rule.all_of), frozenset(rule.any_of), rule.needed


def _who(rule: Approvals) -> str:
    if rule.nobody:
        return "nobody has to approve"
    needed = "" if rule.all_of or rule.needed == 1 else f"{rule.needed} of "
    return f"{needed}{(' and ' if rule.all_of else ' or ').join(rule.roles)} must approve"


def updates_come_as_often(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """People who follow an incident hear something as often, whichever playbook is used."""
    mine = definition.update_cadence_minutes
    for other in neighbours(definition, catalogue):
        theirs = other.update_cadence_minutes
        if mine and theirs and mine != theirs:
            message = f"Updates come every {mine} min here, and every {theirs} min for “{other.name}”."
            yield warning("cadences_disagree", "update_cadence_minutes", message, "Promise the same in both.")
            return


def a_duty_has_one_deadline(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """The same task afterwards is due at the same time, here and in the playbooks beside it."""
    known: dict[str, tuple[str, str]] = {}
    for other in neighbours(definition, catalogue):
        for _, item in items_of(other):
            if (due := _due(item)) and (duty := _duty(item.text)):
                known.setdefault(duty, (due, f"for “{other.name}”"))
    for path, item in items_of(definition):
        duty, due = _duty(item.text), _due(item)
        if duty and due:
            theirs, where = known.setdefault(duty, (due, "above"))
            if theirs != due:
                message = f"{duty[:1].upper()}{duty[1:]} is due within {due} here, and within {theirs} {where}."
                yield warning("deadlines_disagree", path, message, "Agree on one, or say what is different about them.")


@lru_cache(maxsize=4096)  # it is asked of every playbook's items with each key that an author presses
def _duty(text: str) -> str:
    """Return the name of a well-known duty, or an empty text."""
    if PREPARES.match(text):
        return ""
    return next((name for name, words in DUTIES.items() if words.search(text)), "")


def _due(item: ChecklistItem) -> str:
    """Return the deadline of an item in words, or an empty text."""
    if item.due_business_days:
        return f"{item.due_business_days} business day{'s' if item.due_business_days > 1 else ''}"
    minutes = item.due_minutes or 0
    return f"{minutes // 60} h" if minutes and minutes % 60 == 0 else f"{minutes} min" if minutes else ""
