"""What the page of signals shows: what is watched and what it measured last, what is agreed, what alerts mean."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.accounts.visibility import seen_by
from apps.approvals.requests.pre_approvals import names_of
from apps.detection import pre_approvals
from apps.detection.models import Alarm, AlertRule, StandingAgreement, Watch
from apps.detection.trigger import AUTO, MODES, Seen, key_of
from apps.detection.watches import triggers_of
from apps.playbooks.definition.guidance import Trigger
from apps.playbooks.library import definition_of
from apps.playbooks.views.as_rows import trigger_words
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Answer

ALARMS_SHOWN = 10


@dataclass(frozen=True)
class Measured:
    """One trigger of a watch, and how it stands. `state` is a mark of `signal`."""

    trigger: Trigger
    seen: Seen | None
    mode: str = AUTO

    @property
    def key(self) -> str:
        """Return what the trigger is known by."""
        return key_of(self.trigger)

    @property
    def mode_words(self) -> str:
        """Return what follows when it is met."""
        return MODES[self.mode]

    @property
    def words(self) -> str:
        """Return the whole trigger as a sentence."""
        return trigger_words(self.trigger)

    @property
    def state(self) -> str:
        """Return how it stands in one word."""
        if self.seen is None or self.seen.value is None:
            return "unknown"
        return "met" if self.seen.met else "high" if self.seen.since else "calm"


@dataclass(frozen=True)
class Watched:
    """A watch as people read it: its triggers, and whether it may begin by itself, by whom and until when."""

    watch: Watch
    triggers: Sequence[Measured]
    agreement: StandingAgreement | None
    state: str  # armed, asked, over, or "" where nobody asked
    who: str
    never: str
    may: Answer

    @property
    def pk(self) -> Any:
        """Return the key of the watch, by which lists go on."""
        return self.watch.pk

    @property
    def until(self) -> datetime | None:
        """Return when it ends by itself."""
        return self.agreement.until if self.agreement else None


def watches_of(person: Person) -> QuerySet[Watch]:
    """Return everything that is watched where somebody sees it, by playbook; `all_watched` reads what it shows."""
    about = ("playbook__published", "environment__service", "environment__organisation", "person")
    rows = seen_by(Watch.objects.filter(ended_at=None).select_related(*about), person)
    return rows.order_by("playbook__name", "environment__service__name", "pk")


def all_watched(watches: Iterable[Watch], person: Person) -> list[Watched]:
    """Return some watches as `person` reads them. Three queries, however many there are."""
    found = list(watches)
    agreements, now = pre_approvals.of_each(found), database_now()
    return [_watched(watch, agreements.get(watch.pk), person, now) for watch in found]


def rules_of(person: Person) -> QuerySet[AlertRule]:
    """Return what alerts mean."""
    rows = seen_by(AlertRule.objects.filter(retired_at=None), person)
    return rows.select_related("connection", "environment__service")


def alarms_of(person: Person) -> list[Alarm]:
    """Return the newest alarms, with what was said of them."""
    rows = seen_by(Alarm.objects.select_related("incident__service", "judged_by"), person)
    return list(rows.order_by("-raised_at")[:ALARMS_SHOWN])


def as_json(shown: Watched) -> dict[str, Any]:
    """Return a watch for programs."""
    watch = shown.watch
    return {
        "id": str(watch.pk),
        "playbook": watch.playbook.slug,
        "service": watch.environment.service.slug,
        "environment": watch.environment.name,
        "severity": watch.severity,
        "proposes_as": watch.person.name,
        "looked_at": watch.looked_at,
        "problem": watch.problem,
        "triggers": [
            {
                "key": one.key, "mode": one.mode, "text": one.words, "state": one.state,
                "value": one.seen.value if one.seen else None,
                "found": one.seen.text if one.seen else "", "since": one.seen.since if one.seen else None,
            }
            for one in shown.triggers
        ],
        "agreement": _agreement(shown),
    }  # fmt: skip


def _agreement(shown: Watched) -> dict[str, Any] | None:
    agreement = shown.agreement
    if agreement is None:
        return None
    return {
        "state": shown.state,
        "question": str(agreement.question_id),
        "revision": agreement.revision.number,
        "agreed_by": shown.who,
        "every_minutes": agreement.every_minutes,
        "until": agreement.until,
    }


def measured(watch: Watch) -> list[Measured]:
    """Return each trigger of a watch and how it stands."""
    found = [(one, key_of(one)) for one in triggers_of(watch)]
    seen = {key: Seen.of(row) for key, row in watch.seen.items()}
    return [Measured(one, seen.get(key), watch.modes.get(key, AUTO)) for one, key in found]


def watched(watch: Watch, person: Person) -> Watched:
    """Return one watch as `person` reads it."""
    return all_watched([watch], person)[0]


def _watched(watch: Watch, agreement: StandingAgreement | None, person: Person, now: datetime) -> Watched:
    published = watch.playbook.published
    return Watched(
        watch=watch,
        triggers=measured(watch),
        agreement=agreement,
        state=_state(watch, agreement, now),
        who=names_of(agreement.question) if agreement else "",
        never=pre_approvals.why_never(definition_of(published)) if published else "",
        may=may(person, PROPOSE, watch.environment),
    )


def _state(watch: Watch, agreement: StandingAgreement | None, now: datetime) -> str:
    if agreement is None or agreement.question.state == "void":
        return ""
    if agreement.question.state == "open":
        return "asked"
    covers = agreement.revision_id == watch.playbook.published_id and agreement.until > now
    return "armed" if covers else "over"
