"""The life of a postmortem: begun with what is known, changed by several people, read by another one, published."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.plain_text import plain
from apps.postmortems import chosen_events, events
from apps.postmortems.draft import first_words
from apps.postmortems.models import TEXTS, Postmortem, Wording
from apps.postmortems.states import PostmortemState, move
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable

LONGEST = 20_000  # characters of one text
TIMELINE = "chosen"


@transaction.atomic
def begin(incident: Incident, *, by: Person) -> Postmortem:
    """Write the first draft of what the record knows; a second beginning gives the same one. Raises Refused."""
    may_lead(by, incident).or_refuse()
    Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    if begun := Postmortem.objects.filter(incident=incident).first():
        return begun
    if incident.resolved_at is None:
        raise Refused("This incident goes on. Nothing was written. Resolve it first.", state=incident.state)
    made = Postmortem.objects.create(organisation_id=incident.organisation_id, incident=incident)
    _word(made, 1, by, first_words(incident))
    record(events.BEGUN, made, by=by, incident=incident)
    return made


@transaction.atomic
def revise(postmortem: Postmortem, *, by: Person, based_on: int, words: Mapping[str, Any]) -> Wording:
    """Keep other words; what is not named stays. The postmortem is a draft again.

    `based_on` is the number of the wording that the writer had before them: what others changed meanwhile stays, and
    Refused with `theirs` says where both changed the same part. Nothing is lost by that, and nothing is kept.
    """
    postmortem = _lock(postmortem)
    may_lead(by, postmortem.incident).or_refuse()
    given, newest = _sound(postmortem, words), postmortem.newest
    base = postmortem.wordings.filter(number=based_on).first()
    if base is None:
        raise Unacceptable("There is no such revision of this post-mortem.", field="based_on")
    mine = {name: value for name, value in given.items() if value != getattr(base, name)}
    both = [name for name in mine if getattr(newest, name) not in (getattr(base, name), mine[name])]
    if both:
        raise Refused(
            f"Meanwhile “{_title(both[0])}” was changed by somebody else. Nothing was kept. Put both together.",
            code="changed_meanwhile", number=newest.number, theirs={name: getattr(newest, name) for name in both},
        )  # fmt: skip
    changed = [name for name in mine if mine[name] != getattr(newest, name)]
    if not changed:
        return newest
    made = _word(postmortem, newest.number + 1, by, {**_words_of(newest), **mine})
    if postmortem.state != PostmortemState.DRAFT:
        move(postmortem, PostmortemState.DRAFT)
    postmortem.reviewer, postmortem.reviewed_at, postmortem.published_at = None, None, None
    postmortem.save(update_fields=["state", "reviewer", "reviewed_at", "published_at"])
    what = ", ".join(_title(name).lower() for name in changed)
    record(events.REVISED, postmortem, by=by, incident=postmortem.incident_id, number=made.number, what=what)
    return made


@transaction.atomic
def review(postmortem: Postmortem, *, by: Person, number: int) -> Postmortem:
    """Say that one has read this wording and agrees. Raises Forbidden for who wrote it, Refused for an older one."""
    postmortem = _lock(postmortem)
    may_lead(by, postmortem.incident).or_refuse()
    newest = postmortem.newest
    if newest.author_id == by.pk:
        raise Forbidden("You wrote the newest revision. Somebody else has to read it.")
    _refuse_older(newest, number)
    move(postmortem, PostmortemState.REVIEWED)
    postmortem.reviewer, postmortem.reviewed_at = by, timezone.now()
    postmortem.save(update_fields=["state", "reviewer", "reviewed_at"])
    record(events.REVIEWED, postmortem, by=by, incident=postmortem.incident_id, number=number)
    return postmortem


@transaction.atomic
def publish(postmortem: Postmortem, *, by: Person, number: int) -> Postmortem:
    """Say that this is what everybody inside can learn from. Raises Forbidden, or Refused where nobody has read it."""
    postmortem = _lock(postmortem)
    may_lead(by, postmortem.incident).or_refuse()
    _refuse_older(postmortem.newest, number)
    move(postmortem, PostmortemState.PUBLISHED)
    postmortem.published_at = timezone.now()
    postmortem.save(update_fields=["state", "published_at"])
    record(events.PUBLISHED, postmortem, by=by, incident=postmortem.incident_id, number=number)
    return postmortem


def _lock(postmortem: Postmortem) -> Postmortem:
    rows = Postmortem.objects.select_for_update(of=("self",)).select_related("incident")
    return rows.get(pk=postmortem.pk)


def _refuse_older(newest: Wording, number: int) -> None:
    if newest.number != number:
        raise Refused(
            f"{newest.author.name} has changed it since you read it. Nothing was done. Read revision {newest.number}.",
            number=newest.number,
        )


def _sound(postmortem: Postmortem, words: Mapping[str, Any]) -> dict[str, Any]:
    given: dict[str, Any] = {
        name: plain(words[name], name, limit=LONGEST, required=False) for name in TEXTS if name in words
    }
    if TIMELINE in words:
        given[TIMELINE] = _events(postmortem, words[TIMELINE])
    return given


def _events(postmortem: Postmortem, numbers: Sequence[int]) -> list[int]:
    if len(numbers) > chosen_events.MOST or any(not 0 < number < 2**63 for number in numbers):
        raise Unacceptable(f"Choose at most {chosen_events.MOST} events by their numbers.", field=TIMELINE)
    found = {event.seq for event in chosen_events.chosen(postmortem.incident, numbers)}
    if foreign := sorted(set(numbers) - found):
        raise Unacceptable(f"Event {foreign[0]} does not belong to this incident.", field=TIMELINE)
    return sorted(set(numbers))


def _word(postmortem: Postmortem, number: int, by: Person, words: Mapping[str, Any]) -> Wording:
    return Wording.objects.create(
        organisation_id=postmortem.organisation_id, postmortem=postmortem, number=number, author=by, **words
    )


def _words_of(wording: Wording) -> dict[str, Any]:
    return {name: getattr(wording, name) for name in (*TEXTS, TIMELINE)}


def _title(name: str) -> str:
    return TEXTS.get(name, "The timeline")
