"""Records which way out was chosen: the answers, the options as they stood, the choice and its reason."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from apps.accounts.models import Person
from apps.incidents.models import Incident
from apps.playbooks.matrix.matrix import Answers
from apps.rollbacks import events
from apps.rollbacks.advice.advisor import Advised
from apps.rollbacks.advice.ranking import Option, option_of
from apps.rollbacks.permissions import may_propose
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable
from apps.timeline.models import Event

LONGEST_REASON = 1000


@transaction.atomic
def choose(advised: Advised, *, by: Person, way: str, playbook: str = "", reason: str = "") -> Event:
    """Record what somebody decides to do, also against the advice: then they say why. It proposes and starts nothing.

    Raises Forbidden, Refused (resolved meanwhile) or Unacceptable (no such way out, no reason).
    """
    incident = Incident.objects.select_for_update(no_key=True).get(pk=advised.incident.pk)
    may_propose(by, advised.incident.environment).or_refuse()
    if incident.resolved_at:
        raise Refused(f"{incident.reference} is resolved, so there is nothing to decide.", state=incident.state)
    chosen, first = option_of(advised.advice.options, way, playbook), advised.advice.first
    if chosen is None:
        raise Unacceptable(
            "This option is not offered here now. Nothing was recorded. Reload and choose again.", field="way"
        )
    reason = " ".join(reason.split())[:LONGEST_REASON]
    if chosen is not first and not reason:
        raise Unacceptable(f"“{first.offer.name}” is advised. Say in a few words why not.", field="reason")
    return record(
        events.CHOSEN,
        incident,
        by=by,
        incident=incident,
        name=chosen.offer.name,
        against="" if chosen is first else f", where “{first.offer.name}” was advised",
        reason=reason or advised.advice.because,
        way=chosen.offer.way,
        playbook=chosen.offer.playbook,
        as_advised=chosen is first,
        advice=advised.advice.because,
        answers=kept(advised.answers),
        severity={"now": incident.severity, "by_the_matrix": advised.judged.severity},
        options=[option_as_json(one) for one in advised.advice.options],
    )


def kept(answers: Answers) -> dict[str, Any]:
    """Return answers as the record keeps them; `advising.answers_from` reads them."""
    return {
        "wrong": answers.wrong or "",
        "percent": answers.percent,
        "fix": answers.fix_minutes,
        "workaround": answers.workaround,
    }


def option_as_json(option: Option) -> dict[str, Any]:
    """Return one way out as programs and the record read it."""
    offer = option.offer
    return {
        "way": offer.way,
        "playbook": offer.playbook or None,
        "name": offer.name,
        "agree_minutes": offer.agree_minutes,
        "run_minutes": offer.run_minutes,
        "finish_at": option.finish_at.isoformat() if option.finish_at else None,
        "in_time": option.in_time,
        "by_the_matrix": option.named,
        "reach": offer.reach,
        "data_loss": offer.data_loss,
        "lost": offer.lost,
        "who_agrees": offer.who,
        "impact": offer.impact,
        "best_for": offer.best_for,
    }
