"""Rules about people: whether those whom a playbook needs exist, are there, and are enough."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from apps.accounts.permission_codes import APPROVE, DEEDS
from apps.approvals.rules.matching import PRODUCTION, Place, Situation
from apps.approvals.rules.seats import listed, seats
from apps.approvals.voters.unfilled_seats import unfilled
from apps.playbooks.definition.approval_rule import impacts_of, own
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import SEVERITIES, Approvals, ChecklistItem, Definition
from apps.playbooks.linter.findings import STEP, Finding, warning

SOMEWHERE = Place("", "", PRODUCTION)
PROPOSER = "incident-commander"  # leads the response, so it is usually they who ask, and who asks cannot agree
Holders = Mapping[str, frozenset[str]]


def rules_of(definition: Definition) -> Iterator[tuple[str, Approvals]]:
    """Yield everything that says who must agree, with its path: to the start, at a severity, to a step."""
    yield "approvals", definition.approvals
    for severity, rule in definition.approvals_by_severity.items():
        yield f"approvals.by_severity.{severity}", rule
    for at, step in enumerate(definition.steps):
        if step.approvals:
            yield f"steps[{at}].approvals", step.approvals


def items_of(definition: Definition) -> Iterator[tuple[str, ChecklistItem]]:
    """Yield everything that people tick, with its path."""
    for at, checklist in enumerate(definition.checklists):
        yield from ((f"checklists[{at}].items[{number}]", item) for number, item in enumerate(checklist.items))
    for at, stage in enumerate(definition.verification):
        yield from ((f"verification[{at}].items[{number}]", item) for number, item in enumerate(stage.items))


def _asked(definition: Definition) -> Iterator[tuple[str, str, str]]:
    """Yield every role that is named, with its path and what its holder is needed for."""
    for path, rule in rules_of(definition):
        yield from ((path, role, "approve") for role in rule.roles)
        yield from ((path, role, "be told afterwards") for role in rule.told_after)
        yield from ((path, role, "be called") for rung in rule.ladder for role in rung.roles)
    yield from (("reviewers", role, "review it") for role in definition.reviewers)
    yield from ((path, item.role, "do it") for path, item in items_of(definition) if item.role)
    yield from ((f"contacts[{at}]", one.role, "be called") for at, one in enumerate(definition.contacts) if one.role)


def somebody_must_agree(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """A run that needs no vote is a decision worth a second look, and those who would have voted hear of it."""
    if definition.approvals.nobody:
        message = "Nobody has to approve before this starts."
        yield warning("nobody_agrees", "approvals", message, "Name roles under approvals, unless this is meant.")
        return
    free = [severity for severity, rule in definition.approvals_by_severity.items()
            if rule.nobody and not rule.told_after]  # fmt: skip
    if free:
        message = f"Nobody has to approve before this starts at {', '.join(free)}, and nobody is told."
        yield warning(
            "nobody_agrees", f"approvals.by_severity.{free[0]}", message, "Name under told_after who hears of it."
        )


def roles_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Every role that is named is one that people can hold; a typing error would leave nobody to ask."""
    told: set[str] = set()
    for path, role, deed in _asked(definition):
        if catalogue.people_roles and role not in catalogue.people_roles | told:
            told.add(role)
            message = f"There is no role “{role}” here, so nobody could {deed}{' in it' if deed == 'approve' else ''}."
            yield warning("unknown_role", path, message, "Correct it, or add the role.")


def seats_can_be_filled(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """There are people for every vote, also when whoever leads the incident has asked and cannot agree."""
    holders = catalogue.around.holders
    if holders is None:
        return
    told: set[str] = set()
    for path, rule in rules_of(definition):
        needed = [[role for role in seat if role in holders] for seat in seats(own(rule, "").demand)]
        if not all(needed):
            continue  # a role that does not exist is named by another rule
        able = [_people(holders, seat) for seat in needed]
        if missing := unfilled(able):
            who = listed([f"“{role}”" for role in needed[missing[0]]], "or")
            message = f"Nobody is left who could approve as {who}."
            finding = warning("nobody_holds", path, message, "Give the role to somebody who can sign in.")
        elif _nobody_but_proposers(holders, able):
            message = "The incident lead usually proposes this, and then nobody is left who could approve."
            finding = warning(
                "only_the_requester", path, message, "Let another role approve, or give it to a second person."
            )
        else:
            continue
        if finding.message not in told:
            told.add(finding.message)
            yield finding


def voters_may_approve_it(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """A restore needs a right of its own in production; a role without it cannot fill its seat there."""
    rights = catalogue.around.rights
    if rights is None:
        return
    for path, rule in rules_of(definition):
        step = STEP.match(path)
        asked = replace(definition, steps=(definition.steps[int(step[1])],)) if step else definition
        done = Situation("rollback.start", places=(SOMEWHERE,), impacts=impacts_of(asked, catalogue))
        needed = done.right_of_its_own or APPROVE
        for roles in seats(own(rule, "").demand):
            if all(role in rights and needed not in rights[role] for role in roles) and roles:
                who = listed([f"“{role}”" for role in roles], "or")
                message = f"{who} must approve this, but may not {DEEDS[needed]}, so it could never start there."
                yield warning("may_not_approve", path, message, "Name a role that may, or give this one the right.")
                break


def _people(holders: Holders, roles: Sequence[str]) -> list[str]:
    return sorted({person for role in roles for person in holders.get(role, ())})


def _nobody_but_proposers(holders: Holders, able: Sequence[Sequence[str]]) -> bool:
    """Say whether the seats stay empty whichever of those who lead incidents has asked."""
    proposers = holders.get(PROPOSER, frozenset())
    return bool(proposers and able) and all(
        unfilled([[person for person in seat if person != asking] for seat in able]) for asking in proposers
    )


def those_to_tell_are_there(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Whoever is called when nobody answers, or told afterwards, is a person and not an empty chair."""
    holders = catalogue.around.holders
    if holders is None:
        return
    for path, rule in rules_of(definition):
        called = [(rung.roles, f"is called after {rung.minutes} min") for rung in rule.ladder]
        for roles, deed in [*called, *([(rule.told_after, "is told afterwards")] if rule.told_after else [])]:
            known = [role for role in roles if role in holders]
            if known and not _people(holders, known):
                who = listed([f"“{role}”" for role in known], "or")
                yield warning(
                    "nobody_holds", path, f"Nobody {deed}: {who} is held by nobody.", "Give somebody the role."
                )


def reviewers_are_different_people(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Each reviewer is somebody else; one person who reads twice sees the same things."""
    holders = catalogue.around.holders
    roles = [role for role in definition.reviewers if holders and role in holders]
    if holders is None or not roles:
        return
    empty = [role for role in roles if not holders[role]]
    if empty:
        who = listed([f"“{role}”" for role in empty], "and")
        yield warning("nobody_holds", "reviewers", f"Nobody can review this as {who}.", "Give somebody the role.")
    elif unfilled([_people(holders, [role]) for role in roles]):
        message = f"The {len(roles)} reviewers are fewer people than roles."
        yield warning("same_reviewer", "reviewers", message, "Name a role that somebody else holds.")


def votes_are_due_before_they_expire(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Escalation comes before the question is void."""
    for path, rule in rules_of(definition):
        if rule.due_minutes is not None and rule.due_minutes >= rule.expires_minutes:
            due, void = rule.due_minutes, rule.expires_minutes
            message = f"Votes are due after {due} min, but the request expires after {void} min."
            yield warning("due_after_expiry", path, message, "Make expires_minutes the longer one.")
        elif rule.ladder and rule.ladder[-1].minutes >= rule.expires_minutes:
            last = rule.ladder[-1]
            message = (
                f"After {last.minutes} min others are called, but the request expires after {rule.expires_minutes}."
            )
            yield warning("due_after_expiry", f"{path}.ladder", message, "Make expires_minutes the longer one.")


def free_severities(definition: Definition) -> tuple[str, ...]:
    """Return the severities at which nobody has to agree to the start."""
    return tuple(severity for severity in SEVERITIES if definition.approvals_for(severity).nobody)
