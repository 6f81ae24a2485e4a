"""Says before a question is asked whether it could ever be granted, and who can change that where it could not."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from apps.accounts.models import Person, RoleHolding
from apps.accounts.people.duplicate_accounts import alike_around
from apps.accounts.permission_codes import ADMINISTER, DEEDS
from apps.approvals.models import Question
from apps.approvals.permissions import role_names
from apps.approvals.rules.seats import listed
from apps.approvals.substitutes import named_for
from apps.approvals.voters.unfilled_seats import unfilled
from apps.approvals.voters.voters import holders_of, rightful_roles

NAMED = 3


def why_never_granted(question: Question, needed: Sequence[Sequence[str]]) -> str:
    """Return why nobody could fill the seats of a question that is not asked yet, and who can help; empty where
    somebody could. `needed` has the roles of each seat."""
    second = _second_accounts(question) if len(needed) == 1 else {}
    held = list(holders_of(question, ()).exclude(person__in=second).values_list("role__slug", "person_id"))
    able = [
        [*(who for role, who in held if not roles or role in roles), *(who for who in substitutes if who not in second)]
        for roles, substitutes in zip(needed, named_for(question, needed), strict=True)
    ]
    missing = unfilled(able)
    if not missing:
        return ""
    roles, names = needed[missing[0]], role_names(question.organisation_id)
    wanted = listed([names.get(role, role) for role in roles], "or") or "somebody with the right"
    if able[missing[0]]:
        return (
            f"{len(needed)} different people must approve this, and too few could: {wanted} is held by nobody who is "
            f"not needed for another approval. {_way_on(question, wanted)}"
        )
    return f"{_why_empty(question, roles, wanted)} {_way_on(question, wanted)}"


def _why_empty(question: Question, roles: Sequence[str], wanted: str) -> str:
    """Say which it is: nobody has the role, its holders may not do this here, or only who asks has it."""
    rows = RoleHolding.objects.filter(organisation_id=question.organisation_id, person__active=True)
    people = set(rows.filter(role__slug__in=roles).values_list("person_id", flat=True))
    if not people:
        return f"{wanted} must approve this, and nobody has that role."
    if people == {question.requester_id}:
        return f"{wanted} must approve this. Only you have that role, and nobody approves their own request."
    second = _second_accounts(question)
    if people <= {question.requester_id, *second}:
        same = ", ".join(f"{one.name} ({one.email})" for one in Person.objects.filter(pk__in=people & second.keys()))
        return f"{wanted} must approve this. Only {same} could, who may be you."
    if rightful_roles(question).filter(slug__in=roles).exists():
        return f"{wanted} must approve this, and nobody with that role can sign in."
    return f"{wanted} must approve this, but may not {DEEDS[question.right]} here."


def _second_accounts(question: Question) -> dict[UUID, str]:
    """Return the accounts that may belong to whoever asks, with what is the same."""
    alike = alike_around(question.requester)
    return {other: same for (one, other), same in alike.items() if one == question.requester_id}


def _way_on(question: Question, wanted: str) -> str:
    """Name who can give the role, and those who may approve such a thing here already and could be given it."""
    here = Person.objects.filter(organisation_id=question.organisation_id, active=True).order_by("name")
    administrators = here.filter(roles__rights__contains=[ADMINISTER]).distinct()[:NAMED]
    could = here.filter(pk__in=holders_of(question, ()).values("person_id"))[:NAMED]
    who = listed([one.name for one in administrators], "or") or "An administrator"
    example = f", for example to {listed([one.name for one in could], 'or')}" if could else ""
    return f"{who} can give such a role under People{example}."
