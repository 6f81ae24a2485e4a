"""Standing agreements: people decide beforehand that exactly one revision may begin by itself, in one environment.

Those are asked whom the rules demand for a start there. It ends by itself, and whoever may agree, propose or stop
something there ends it at once. Postgres holds every start against it (`agreed_beforehand`).
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from django.db import DatabaseError, transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, FREEZE, PROPOSE
from apps.accounts.permissions import may
from apps.approvals.models import Question
from apps.approvals.outdated_questions import hold_rules
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.lifecycle import Fact
from apps.approvals.requests.pre_approvals import grant_as_agreed
from apps.approvals.rules.evaluation import Ruling, somebody_must
from apps.approvals.rules.matching import Place, Situation
from apps.detection import conflict_of_interest, events
from apps.detection.models import Proposal, StandingAgreement, Watch
from apps.detection.trigger import is_measured
from apps.playbooks.definition.approval_rule import impacts_of, own_rule
from apps.playbooks.definition.catalogue import installed
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.library import definition_of
from apps.playbooks.views.as_rows import trigger_words
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable

KIND = "rollback.standing"
MOST_DAYS = 31
LEAST_MINUTES, MOST_MINUTES = 10, 7 * 24 * 60
ASKED_FOR = timedelta(days=1)  # nobody is woken for it
NOT_COVERED = "RG017"


@transaction.atomic
def ask(watch: Watch, *, by: Person, days: int, every_minutes: int) -> StandingAgreement:
    """Ask those who must agree to a start whether this revision may begin by itself, for so many days.

    It would begin in the name of `by`, at most once in `every_minutes`. Raises Forbidden, Unacceptable, or Refused
    where nobody can agree to it beforehand or it is agreed on already.
    """
    may(by, PROPOSE, watch.environment).or_refuse()
    watch = Watch.objects.select_for_update(of=("self",)).select_related(
        "environment__service", "playbook__published", "organisation"
    ).get(pk=watch.pk)  # fmt: skip
    hold_rules(watch.organisation_id)
    if not 1 <= days <= MOST_DAYS:
        raise Unacceptable(f"It lasts from 1 to {MOST_DAYS} days.", field="days")
    if not LEAST_MINUTES <= every_minutes <= MOST_MINUTES:
        raise Unacceptable(f"Give {LEAST_MINUTES} to {MOST_MINUTES} minutes.", field="every_minutes")
    revision = watch.playbook.published
    if watch.ended_at or revision is None:
        raise Refused("Its triggers are no longer watched. Nothing was asked.")
    if because := why_never(definition_of(revision)):
        raise Refused(f"{because} Nothing was asked.", code="never_by_itself")
    if known := of(watch):
        _refuse_second(known)
    until = database_now() + timedelta(days=days)
    question = questions.ask(
        organisation=watch.organisation, kind=KIND, requester=by, subject=watch, environment=watch.environment,
        title=f"Start “{watch.playbook.name}” automatically in {watch.environment}"[:300],
        url=f"{reverse('detection:signals')}#watch-{watch.pk}",
        content={
            "kind": KIND, "watch": str(watch.pk), "revision": str(revision.pk), "content": revision.content_hash,
            "environment": str(watch.environment_id), "until": until.isoformat(), "every_minutes": every_minutes,
        },
        causes=conflict_of_interest.who_set_up(watch),
        **_asked(ruling_of(watch)),
    )  # fmt: skip
    return StandingAgreement.objects.create(
        organisation_id=watch.organisation_id, watch=watch, revision=revision, question=question,
        every_minutes=every_minutes, until=until,
    )  # fmt: skip


def ruling_of(watch: Watch) -> Ruling:
    """Return who must agree to a start of the published revision there; somebody, whatever the rules say."""
    revision = watch.playbook.published
    assert revision is not None
    definition = definition_of(revision)
    situation = Situation("rollback.start", watch.severity, definition.slug, (Place.of(watch.environment),))
    return somebody_must(watch.environment, situation, own_rule(definition, revision.number, watch.severity))


def why_never(definition: Definition) -> str:
    """Say why a playbook can never begin by itself; empty where people may agree to it."""
    if impacts_of(definition, installed()):
        return f"{definition.name} may destroy or lose something, so people decide about it each time."
    return ""


def of(watch: Watch) -> StandingAgreement | None:
    """Return the standing agreement that is asked about or in force, if there is one."""
    return of_each([watch]).get(watch.pk)


def of_each(watches: Sequence[Watch]) -> dict[Any, StandingAgreement]:
    """Return the same for several, by the key of the watch, with the votes that made them. Two queries."""
    rows = StandingAgreement.objects.filter(watch__in=watches, ended_at=None)
    rows = rows.select_related("question__requester", "revision").prefetch_related("question__votes__person")
    return {one.watch_id: one for one in rows}


def in_force(watch: Watch) -> StandingAgreement | None:
    """Return the agreement by which the published revision may begin now."""
    found = of(watch)
    covers = found and found.revision_id == watch.playbook.published_id and found.until > database_now()
    return found if found and covers and found.question.state == "granted" else None


@transaction.atomic
def end(agreement: StandingAgreement, *, by: Any, because: str) -> StandingAgreement:
    """End it at once; a run that has begun goes on. Doing it twice changes nothing. Raises Forbidden."""
    place = agreement.watch.environment
    if not any(may(by, right, place) for right in (APPROVE, FREEZE)):
        may(by, PROPOSE, place).or_refuse()
    questions.void(agreement.question, by=by, reason=because)
    agreement = StandingAgreement.objects.select_for_update(no_key=True).get(pk=agreement.pk)
    if agreement.ended_at is None:
        _close(agreement, by, because)
    return agreement


def begin(proposal: Proposal) -> None:
    """Let a proposed rollback begin, as people agreed beforehand. Raises Refused where that does not cover it."""
    rollback, agreement = proposal.rollback, proposal.agreement
    assert agreement is not None
    if Rollback.objects.filter(incident=rollback.incident_id, approved_at__isnull=False).exists():
        raise Refused("A rollback of this incident has run already.")
    try:
        with transaction.atomic():
            grant_as_agreed(rollback.question, agreement.question)
    except DatabaseError as refused:
        cause: Any = refused.__cause__
        if getattr(cause, "sqlstate", "") != NOT_COVERED:
            raise
        raise Refused(cause.diag.message_primary) from refused


def when_granted(question: Question, by: Any) -> None:
    """Say that it is in force from now on."""
    agreement = _asked_by(question)
    watch = agreement.watch
    record(
        events.ARMED, agreement, by=by, playbook=watch.playbook.name, environment=str(watch.environment),
        until=f"{agreement.until:%-d %B, %H:%M} UTC",
    )  # fmt: skip


def when_rejected(question: Question, by: Any) -> None:
    """End what somebody did not agree to."""
    _close(_asked_by(question), by, "somebody rejected it")


def when_expired(question: Question) -> None:
    """End what nobody answered."""
    _close(_asked_by(question), SYSTEM, "the request expired")


def facts(question: Question) -> Sequence[Fact]:
    """Return what those who are asked should know."""
    agreement = _asked_by(question)
    definition = definition_of(agreement.revision)
    triggers = "; ".join(trigger_words(one) for one in definition.triggers if is_measured(one))
    return [
        Fact("It begins when", triggers),
        Fact("Exactly", f"revision {agreement.revision.number}, as it is published now"),
        Fact("How often", f"once for a release, and at most once in {agreement.every_minutes} minutes"),
        Fact("Until", f"{agreement.until:%-d %B %Y, %H:%M} UTC, or until somebody ends it"),
        Fact(
            "Never", "while rollbacks are frozen, or where something would be lost or destroyed; then people are asked"
        ),
    ]


def _refuse_second(known: StandingAgreement) -> None:
    """Make room where the one there is has run out or is about an older revision; refuse where it still counts."""
    if known.question.state == "open":
        raise Refused("People are being asked about this already.", code="already_asked")
    covers = known.until > database_now() and known.revision_id == known.watch.playbook.published_id
    if covers and known.question.state == "granted":
        raise Refused(
            "It may start automatically already. Stop that first, to ask for something else.", code="in_force"
        )
    _close(known, SYSTEM, "it was asked for anew")


def _close(agreement: StandingAgreement, by: Any, because: str) -> None:
    watch = agreement.watch
    agreement.ended_at = database_now()
    agreement.save(update_fields=["ended_at"])
    record(
        events.ENDED, agreement, by=by, playbook=watch.playbook.name, environment=str(watch.environment),
        because=because,
    )  # fmt: skip


def _asked_by(question: Question) -> StandingAgreement:
    rows = StandingAgreement.objects.select_related("watch__environment__service", "watch__playbook", "revision")
    return rows.get(question=question)


def _asked(ruling: Ruling) -> dict[str, Any]:
    """Return what is asked by the rule; without its clocks, for nobody is called about it at night."""
    minutes = ASKED_FOR.total_seconds() / 60
    return {**ruling.asked(), "due_minutes": None, "expires_minutes": minutes, "ladder": (), "told_after": ()}
