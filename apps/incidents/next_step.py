"""What follows for people: the one next thing to do, and what was promised and is due.

Apps above know more than incidents do, so they register here: the first answer about the next step wins.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID
from zlib import crc32

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, PROPOSE
from apps.accounts.permissions import may
from apps.accounts.scopes import ANYWHERE, Place
from apps.accounts.visibility import EVERYTHING, Sight
from apps.deployments.models import Deployment
from apps.deployments.targets.candidates import why_none
from apps.incidents.health import Health, health
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState


@dataclass(frozen=True)
class NextStep:
    """The one next thing to do. `state` and `of` are its mark, `url` with `action` its only button.

    Without a button `because` says who or what it waits for. `until` is the end of a clock, `clock` its words.
    """

    word: str
    text: str
    state: str = "open"
    of: str = "incident"
    url: str = ""
    action: str = ""
    icon: str = ""
    because: str = ""
    until: datetime | None = None
    clock: str = "left, until"

    @property
    def digest(self) -> str:
        """A short text that changes when the step does: each reader's own step is read again only then."""
        return f"{crc32(repr(self).encode()):x}"


@dataclass(frozen=True)
class Outlook:
    """What the newest rollback promises: when healthy, by when it should be, what to mark on the rail, a sentence."""

    healthy_at: datetime | None = None
    target_at: datetime | None = None
    marks: tuple[dict[str, Any], ...] = ()
    sentence: str = ""


@dataclass(frozen=True)
class Reminder:
    """Something that is easily forgotten while a service is down: a sentence, and the button that does it."""

    text: str
    url: str
    action: str


@dataclass(frozen=True)
class Promise:
    """Something due. `at` is when, `place` where it is about: only those who see that read it."""

    title: str
    at: datetime
    text: str = ""
    url: str = ""
    place: Place = ANYWHERE


Asked = Callable[[Incident, Person | None], NextStep | None]

_next_steps: list[Asked] = []
_outlooks: list[Callable[[Incident], Outlook | None]] = []
_open_ends: list[Callable[[Incident], str]] = []
_reminders: list[Callable[[Incident], Reminder | None]] = []
_promises: list[Callable[[UUID], list[Promise]]] = []
_judges: list[Callable[[UUID, Mapping[str, Any]], dict[str, Any]]] = []


def offer_next_step(ask: Asked) -> None:
    """Register who knows a next step: `ask(incident, person)`; person is None for what everybody inside reads."""
    _next_steps.append(ask)


def offer_outlook(ask: Callable[[Incident], Outlook | None]) -> None:
    """Register who knows when an incident will be over."""
    _outlooks.append(ask)


def offer_reminder(ask: Callable[[Incident], Reminder | None]) -> None:
    """Register who knows what is easily forgotten about an incident."""
    _reminders.append(ask)


def offer_promises(ask: Callable[[UUID], list[Promise]]) -> None:
    """Register who keeps promises: `ask(organisation_id)` returns what is due."""
    _promises.append(ask)


def offer_judgement(ask: Callable[[UUID, Mapping[str, Any]], dict[str, Any]]) -> None:
    """Register who helps to say how bad a trouble is while it is declared: `ask(organisation_id, given)`.

    It returns the variables of `rollbacks/_judged.html`.
    """
    _judges.append(ask)


def keep_open(ask: Callable[[Incident], str]) -> None:
    """Register who knows why an incident cannot be resolved yet: `ask(incident)` returns a sentence, or nothing."""
    _open_ends.append(ask)


def why_open(incident: Incident) -> str:
    """Return why the incident cannot be resolved yet; empty where nobody objects."""
    return next((because for ask in _open_ends if (because := ask(incident))), "")


def next_step(incident: Incident, person: Person | None, way_back: Deployment | None) -> NextStep:
    """Return the one next thing to do, for a person or for everybody who sees the inside (None)."""
    for ask in _next_steps:
        if step := ask(incident, person):
            return step
    return _own_step(incident, person, way_back)


def outlook(incident: Incident) -> Outlook:
    """Return when the incident may be over, as far as anybody knows."""
    return next((found for ask in _outlooks if (found := ask(incident))), Outlook())


def reminders(incident: Incident) -> list[Reminder]:
    """Return what nobody should forget while the incident is active."""
    return [] if incident.resolved_at else [found for ask in _reminders if (found := ask(incident))]


def promised(organisation_id: UUID, sight: Sight = EVERYTHING) -> list[Promise]:
    """Return everything promised and due in an organisation, as far as it is in sight, the earliest first."""
    found = [promise for ask in _promises for promise in ask(organisation_id) if sight.holds(promise.place)]
    return sorted(found, key=lambda promise: promise.at)


def judgement(organisation_id: UUID, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the questions from which follows how bad a trouble is, and what follows from the answers given so far."""
    return {name: value for ask in _judges for name, value in ask(organisation_id, given).items()}


def _own_step(incident: Incident, person: Person | None, way_back: Deployment | None) -> NextStep:
    found = health(incident.environment)
    if incident.state == IncidentState.RESOLVED:
        return _after_resolving(incident, person, found)
    if incident.state == IncidentState.MONITORING and not found.broken:
        measured = f"{found.text}." if found.text else "Nobody measures whether requests succeed: look for yourself."
        return _may(
            person, DECLARE, incident, NextStep(
                "Watch, then resolve", f"The rollback is done. {measured} Resolve when it has stayed in order.",
                "monitoring", url=f"{incident.get_absolute_url()}#resolve", action="Resolve the incident",
            ),
        )  # fmt: skip
    if way_back is None:
        return NextStep(
            "No rollback target is known",
            f"{why_none(incident.environment)} Mark one as known good, or roll forward with a fix.",
            "open",
            url=f"/services/{incident.service.slug}/",
            action="Choose a known-good release",
        )
    again = incident.state == IncidentState.MONITORING
    return _may(
        person, PROPOSE, incident, NextStep(
            "It still fails after the last change" if again else "Nobody has proposed a rollback yet",
            f"{f'{found.text}. ' if found.broken else ''}{way_back.version} is known good. "
            "The next page shows the plan and who approves it.",
            "open", url=f"{reverse('rollbacks:new')}?incident={incident.pk}",
            action=f"Propose rollback to {way_back.version}", icon="undo-2",
        ),
    )  # fmt: skip


def _after_resolving(incident: Incident, person: Person | None, found: Health) -> NextStep:
    """Say how the service does now, for resolving an incident repairs nothing."""
    if not found.broken:
        text = f"{found.text}." if found.text else "Nobody measures whether requests succeed."
        return NextStep("Resolved", text, "resolved")
    place = f"{reverse('incidents:new')}?environment={incident.environment_id}"
    step = NextStep("Resolved, and it fails now", f"{found.text}.", "open", url=place, action="Declare an incident")
    return _may(person, DECLARE, incident, step)


def _may(person: Person | None, right: str, incident: Incident, step: NextStep) -> NextStep:
    """Take the button away from somebody who lacks the right, and say why."""
    answer = may(person, right, incident) if person else None
    if answer is None or answer:
        return step
    return NextStep(step.word, step.text, step.state, step.of, because=answer.because, until=step.until)
