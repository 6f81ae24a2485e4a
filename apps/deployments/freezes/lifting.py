"""Allow again what a freeze stopped: one person asks, a second one agrees."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import FREEZE
from apps.accounts.permissions import roles_that_may
from apps.approvals.models import Question
from apps.approvals.outdated_questions import hold_rules
from apps.approvals.permissions import may_vote
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.vote_consumption import consume
from apps.approvals.rules.evaluation import Own, Ruling, rule_in
from apps.approvals.rules.matching import Place, Situation, places_of
from apps.approvals.voters.unfilled_seats import refuse_alone
from apps.approvals.voters.voters import free_seats
from apps.deployments import events, permissions, validation
from apps.deployments.freezes.kill_switch import hold, scope_in_words, set_switches, switches_of
from apps.deployments.freezes.shared_accounts import hold_what_is_shared
from apps.deployments.models import Environment, Freeze
from apps.deployments.production.reach import shared_with, uses_of_production
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused
from apps.timeline.isolation.row_security import lowered

LIFT = "freeze.lift"  # the kind of question that lifts a freeze
LIFT_EXPIRES_MINUTES = 24 * 60


@transaction.atomic
def ask_to_lift(freeze: Freeze, *, by: Person, reason: str) -> Question:
    """Ask a second person to allow it again; returns the question that they answer.

    Raises Forbidden, Unacceptable, or Refused when it is lifted already, asked already, or nobody else may
    agree.
    """
    permissions.may_ask_to_lift(by, freeze).or_refuse()
    reason = validation.text(reason, "reason", limit=2000)
    Freeze.objects.select_for_update(no_key=True).get(pk=freeze.pk)
    freeze = Freeze.objects.select_related("question").get(pk=freeze.pk)  # read once it is locked: it may be new
    _refuse_if_lifted(freeze)
    if freeze.question and freeze.question.state == "open" and freeze.question.expires_at > timezone.now():
        raise Refused("Somebody has asked for this already; it waits for a second person.", code="already_asked")
    ruling = _ruling(freeze)
    refuse_alone(freeze.organisation_id, ruling.demand, by=by, advice="give a second person a role that may freeze.")
    what = scope_in_words(freeze) if permissions.operates_the_installation(by) else _at_home(freeze)
    freeze.question = questions.ask(
        organisation=by.organisation,
        kind=LIFT,
        title=f"Allow {freeze.stops} of {what} again",
        url=reverse("deployments:freezes"),
        subject=freeze,
        requester=by,
        content={"freeze": str(freeze.pk), "stops": freeze.stops, "scope": freeze.scope, "reason": reason},
        service=freeze.service,
        environment=freeze.environment,
        rule_reason=reason[:300],
        **ruling.asked(),
    )
    freeze.save(update_fields=["question"])
    record(events.LIFTING_ASKED, freeze, by=by, reason=reason, stops=freeze.stops, scope=what)
    return freeze.question


@transaction.atomic
def lift(freeze: Freeze, *, by: Any) -> Freeze:
    """Allow it again in its organisation. Asks nobody: called when a second person has agreed.

    Raises Refused when it is lifted.
    """
    hold(freeze.organisation_id)
    freeze = (
        Freeze.objects.select_for_update(of=("self",))
        .select_related("environment__service", "service")
        .get(pk=freeze.pk)
    )
    _refuse_if_lifted(freeze)
    freeze.lifted_at, freeze.lifted_by_id = timezone.now(), by.pk
    freeze.save(update_fields=["lifted_at", "lifted_by"])
    if freeze.stops == "rollbacks":
        set_switches(switches_of(freeze), freeze.organisation_id)
        hold_what_is_shared(freeze.organisation_id)
    told: dict[str, Any] = {"stops": freeze.stops.capitalize(), "scope": _at_home(freeze)}
    record(events.LIFTED, freeze, by=by, **told)
    return freeze


class Operator:
    """Whoever may run commands on this machine. What they do is recorded as theirs, not as a vote of who they name."""

    pk = None

    def __init__(self, *, asked: Person, named: Person) -> None:
        self.name = f"the operator at the command line (for {asked.name}, who names {named.name})"


@transaction.atomic
def lift_as_operator(freeze: Freeze, question: Question, *, asked: Person, named: Person) -> None:
    """Lift a freeze on the command line, where `named` could agree alone; the question is withdrawn without a vote.

    Raises Forbidden where `named` may not answer it, and Refused where more people have to agree.
    """
    may_vote(named, question, now=database_now()).or_refuse()
    if len(free_seats(question)) > 1:
        raise Refused(
            "More than one person has to approve this. Leave out --second, and let them approve in a browser."
        )
    operator = Operator(asked=asked, named=named)
    questions.void(question, by=operator, reason="It was lifted on the command line.")
    lift(freeze, by=operator)
    if freeze.together:
        transaction.on_commit(partial(lift_together, freeze.together, by=operator))


def lift_together(together: UUID, *, by: Any = SYSTEM) -> None:
    """Lift what is left of a freeze of all organisations, for whoever operates the installation. May be repeated."""
    with lowered():  # the rows of every organisation
        rows = list(Freeze.objects.active().filter(together=together).order_by("organisation_id"))
        for row in rows:
            with transaction.atomic():
                hold(row.organisation_id)
                if Freeze.objects.active().filter(pk=row.pk).exists():  # people there may have lifted it meanwhile
                    lift(row, by=by)


def when_lifting_is_granted(question: Question, by: Any) -> None:
    """Lift what the question asked about, in the transaction of the deciding vote.

    Of a freeze of all organisations each lifts its own part, after a look at its own runs. Where an operator of the
    installation has asked, the others follow after the commit, each by itself; until then they stay frozen. The
    organisation is held before the voters are: whoever takes a role from one of them holds it first, too.
    """
    hold(question.organisation_id)
    consume(question)
    freeze = Freeze.objects.get(pk=question.subject_id, organisation_id=question.organisation_id)
    if freeze.lifted_at is None:
        lift(freeze, by=by)
        if freeze.together and permissions.operates_the_installation(question.requester):
            transaction.on_commit(partial(lift_together, freeze.together))


def _at_home(freeze: Freeze) -> str:
    """Return what an organisation allows again when it lifts a freeze: of one of all organisations its own part."""
    return "every service" if freeze.scope == "all" else scope_in_words(freeze)


def _refuse_if_lifted(freeze: Freeze) -> None:
    if freeze.lifted_at:
        raise Refused("This freeze is lifted already. Nothing was changed.", code="already_lifted", state="lifted")


def _ruling(freeze: Freeze) -> Ruling:
    """Return who must agree: at least one more of those who may freeze.

    A freeze of several environments is a question about each of them, so a rule for one of them matches. What reaches
    production is a question about production as well.
    """
    roles = [role.slug for role in roles_that_may(freeze.organisation_id, FREEZE, freeze)]
    one_more = {"any_of": sorted(roles), "needed": 1}
    own = Own("Two of those who may freeze", one_more, None, LIFT_EXPIRES_MINUTES, floor=True)
    hold_rules(freeze.organisation_id)
    return rule_in(freeze.organisation_id, Situation(LIFT, places=_places(freeze), right=FREEZE), own)


def _places(freeze: Freeze) -> tuple[Place, ...]:
    production = uses_of_production(freeze.organisation_id)
    found: dict[Place, None] = {}
    for environment in _stopped(freeze):
        found |= dict.fromkeys(places_of(environment))
        if shared_with(production, environment.connections.all()):
            found |= dict.fromkeys(places_of(environment, reaches_production=True))
    return tuple(found)


def _stopped(freeze: Freeze) -> list[Environment]:
    rows = Environment.objects.filter(organisation_id=freeze.organisation_id)
    if freeze.environment_id:
        rows = rows.filter(pk=freeze.environment_id)
    elif freeze.service_id:
        rows = rows.filter(service_id=freeze.service_id)
    return list(rows.prefetch_related("connections__connection"))
