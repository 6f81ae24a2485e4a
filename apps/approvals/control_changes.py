"""One more person agrees to whatever loosens who must agree, and everybody who holds that right is told.

`apps.accounts.dual_control` is where a deed says that it loosens something. Tightening asks nobody.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db import OperationalError, transaction
from django.db.models import Model, QuerySet
from django.db.models.functions import Now

from apps.accounts.dual_control import DEEDS, Loosening, Waiting
from apps.accounts.events import PERSON_DEACTIVATED, ROLE_CHANGED, ROLE_TAKEN
from apps.accounts.models import Grant, Person, Role, RoleHolding
from apps.accounts.people.duplicate_accounts import COMMAND, alike_around
from apps.accounts.permission_codes import APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import roles_that_may
from apps.approvals import events
from apps.approvals.models import ControlChange, Question
from apps.approvals.outdated_questions import hold_rules
from apps.approvals.requests import lifecycle
from apps.approvals.requests.handlers import Fact
from apps.approvals.rules.deciders import deciders
from apps.approvals.rules.evaluation import Own, rule_for
from apps.approvals.rules.seats import listed
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden, Refused
from apps.timeline.models import Event

KIND = "control.change"
STRONGEST = (APPROVE_RESTORES, APPROVE_DESTRUCTION, APPROVE)
ONE_MORE = "What loosens a control needs one more person"
EXPIRES_MINUTES = 7 * 24 * 60
AFTER_LOSING_OTHERS = timedelta(days=7)
SHOWN_FOR = timedelta(days=14)
NAMED = 4


def ask_another(loosening: Loosening, by: Person) -> Waiting | None:
    """Ask one more of those who could approve the strongest thing that it opens; None where there is nobody else.

    Asking for the same again answers with what waits already.
    """
    right, others = _who_else_could(by, loosening.opens)
    place = None if others else _place_of_others(by)
    if place:
        right, others = APPROVE, _others_in(place, by)
    if not others:
        _refuse_having_removed_others(by)
        return None
    others = _counted(others, by, loosening)
    content = {"deed": loosening.deed, "arguments": dict(loosening.arguments)}
    waiting = _open_about(loosening.subject).filter(content_hash=lifecycle.digest(content), requester=by).first()
    if waiting is None:
        hold_rules(by.organisation_id)
        roles = [place.role.slug] if place else _roles_with(by.organisation_id, right)
        own = Own(ONE_MORE, {"any_of": roles, "needed": 1}, None, EXPIRES_MINUTES, floor=True)
        ruling = rule_for(by.organisation_id, kind=KIND, otherwise=own, right=right)
        where: dict[str, Any] = {"service": place.service, "environment": place.environment} if place else {}
        waiting = lifecycle.ask(
            organisation=by.organisation, kind=KIND, title=loosening.title[:300], subject=loosening.subject,
            requester=by, content=content, rule_reason=loosening.detail[:300], causes=loosening.involved,
            **{**ruling.asked(), "right": right}, **where,
        )  # fmt: skip
        keep(waiting, loosening.deed, content["arguments"])
    return _as_waiting(waiting, others)


def waiting_about(subjects: Sequence[Model]) -> list[Waiting]:
    """Return what was asked about these things, all of one organisation, and nobody has answered yet."""
    return [_as_waiting(question, _voters(question)) for question in _open_about(*subjects)]


def grant(question: Question, by: Any) -> None:
    """Do what somebody else has just agreed to, by whoever wanted it, and tell everybody who holds the right."""
    change = ControlChange.objects.get(question=question)
    try:
        with transaction.atomic():
            DEEDS[change.deed](question.requester, change.arguments)
    except OperationalError as busy:  # two of these wait for each other's questions
        raise Refused("Somebody else is changing who must approve just now. Nothing was changed; try again.") from busy
    tell_everybody(question, by)


def keep(question: Question, deed: str, arguments: Any) -> None:
    """Keep that a question is about loosening a control, and what is done once somebody agrees."""
    ControlChange.objects.create(
        organisation_id=question.organisation_id, question=question, deed=deed, arguments=arguments
    )


def tell_everybody(question: Question, by: Any) -> None:
    """Tell everybody who holds the right that a control was loosened, if the question is about one."""
    if not ControlChange.objects.filter(question=question).exists():
        return
    told = set(_voters(question)) - {by}
    record(
        events.CONTROL_CHANGED, question, by=by, title=question.title, name=question.requester.name, url=question.url,
        people=sorted(str(person.pk) for person in told),
    )  # fmt: skip


@transaction.atomic
def take_back(question: Question, *, by: Person) -> None:
    """Want it no longer. Raises Forbidden for anybody but whoever wanted it."""
    if question.kind != KIND or question.requester_id != by.pk:
        raise Forbidden("Only the person who requested this can withdraw it.")
    lifecycle.void(question, by=by, reason="not wanted any more")


def facts(question: Question) -> list[Fact]:
    """Return what whoever is asked should know."""
    says = [Fact("What it says", question.rule_reason)] if question.rule_reason else []
    return [*says, Fact("What it does", "It loosens who must approve a change of production.")]


def changed_lately(organisation_id: Any) -> list[str]:
    """Return which controls were loosened in the last two weeks, and by whom, for those who read a plan."""
    rows = Question.objects.filter(
        organisation_id=organisation_id, control_change__isnull=False, state="granted",
        decided_at__gt=Now() - SHOWN_FOR,
    )  # fmt: skip
    found = rows.select_related("requester").prefetch_related("votes__person").order_by("-decided_at")[:NAMED]
    return [f"{question.title}: {question.requester.name}, approved by {_agreed(question)}" for question in found]


def _agreed(question: Question) -> str:
    return listed([vote.person.name for vote in question.votes.all()], "and")


def _who_else_could(by: Person, opens: Iterable[str]) -> tuple[str, list[Person]]:
    """Return the strongest right that is opened and that somebody else has, and who has it."""
    strongest = next((right for right in STRONGEST if right in opens), APPROVE)
    for right in STRONGEST[STRONGEST.index(strongest) :]:
        if others := [
            one for one in deciders(by.organisation_id, _roles_with(by.organisation_id, right)) if one.pk != by.pk
        ]:
            return right, others
    return APPROVE, []


def _counted(others: Sequence[Person], by: Person, loosening: Loosening) -> list[Person]:
    """Leave out who is not a second person for this. Raises Refused where nobody is left."""
    alike = alike_around(by)
    found = [one for one in others if (one.pk, by.pk) not in alike and str(one.pk) not in loosening.involved]
    if not found:
        names = listed([f"{one.name} ({one.email})" for one in others], "and")
        raise Refused(
            f"Somebody else has to approve: {loosening.title}. Only {names} could, who may be you or whom it is about. "
            f"Nothing was changed. {COMMAND}",
            code="nobody_else",
        )
    return found


def _place_of_others(by: Person) -> Grant | None:
    """Return a place in which somebody else may approve, where nobody else may in the whole organisation."""
    rows = Grant.objects.filter(organisation_id=by.organisation_id, rights__contains=[APPROVE])
    rows = rows.select_related("role", "service", "environment").order_by("pk")
    return next((grant for grant in rows if _others_in(grant, by)), None)


def _others_in(place: Grant, by: Person) -> list[Person]:
    return [one for one in deciders(by.organisation_id, [place.role.slug]) if one.pk != by.pk]


def _roles_with(organisation_id: Any, right: str) -> list[str]:
    """Return the slugs of the roles that have a right in the whole organisation."""
    return sorted(role.slug for role in roles_that_may(organisation_id, right) if right in role.rights)


def _voters(question: Question) -> list[Person]:
    wanted = {role for seat in question.seats.all() for role in seat.roles}
    return [one for one in deciders(question.organisation_id, wanted) if one.pk != question.requester_id]


def _open_about(*subjects: Model) -> QuerySet[Question]:
    organisations = {getattr(subject, "organisation_id", None) or subject.pk for subject in subjects}
    rows = Question.objects.filter(organisation_id__in=organisations, kind=KIND, state="open")
    about = rows.filter(subject_id__in=[str(subject.pk) for subject in subjects], expires_at__gt=database_now())
    return about.prefetch_related("seats").order_by("asked_at")


def _as_waiting(question: Question, others: Iterable[Person]) -> Waiting:
    names = [person.name for person in others]
    more = [f"{len(names) - NAMED} more"] if len(names) > NAMED else []
    return Waiting(question.title, settings.BASE_URL + question.url, listed([*names[:NAMED], *more], "or"))


def _refuse_having_removed_others(by: Person) -> None:
    """Raise Refused where somebody else could decide until lately: whoever removes the others does not decide alone."""
    since = database_now() - AFTER_LOSING_OTHERS
    rows = Event.objects.filter(organisation_id=by.organisation_id, occurred_at__gt=since).exclude(actor_id=None)
    deciding = {role.pk for role in Role.objects.filter(organisation_id=by.organisation_id) if APPROVE in role.rights}
    gone = RoleHolding.objects.filter(role__in=deciding, person__active=False).values_list("person_id", flat=True)
    names = dict(Role.objects.filter(pk__in=deciding).values_list("name", "pk"))
    for event in rows.filter(kind__in=[PERSON_DEACTIVATED.name, ROLE_TAKEN.name, ROLE_CHANGED.name]).order_by("-pk"):
        left = event.kind == PERSON_DEACTIVATED.name and event.subject_id in {str(key) for key in gone}
        taken = event.kind == ROLE_TAKEN.name and event.details.get("role") in names and event.subject_id != str(by.pk)
        if left or taken or APPROVE in event.details.get("lost", []):
            until = (event.occurred_at + AFTER_LOSING_OTHERS).strftime("%d %B")
            raise Refused(
                f"Somebody else could approve this until lately ({event.text}) Nothing was changed. "
                f"Let somebody else decide again, or wait: from {until} on you may do it alone.",
                code="others_removed",
            )
