"""Who is on call when: rotations are set by administrators, and covered by whoever is in them."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from django.db import transaction
from django.utils import timezone

from apps.accounts.events import COVER_ENDED, COVER_MADE, ROTATION_SET
from apps.accounts.models import Cover, Duty, Organisation, Person, Role, Rotation, Turn
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.time_zones import known_zones
from apps.timeline.audit_log import record
from apps.timeline.exceptions import YES, Answer, Refused, Unacceptable

MOST_PEOPLE = 50
LONGEST_TURN = 28  # days
LONGEST_COVER = timedelta(days=60)
AHEAD = timedelta(days=366)  # a cover later than this is a year that was mistyped


def may_cover(by: Any, rotation: Rotation) -> Answer:
    """Answer whether `by` may put somebody on call out of turn: an administrator, or one of those who take turns."""
    return YES if rotation.turns.filter(person_id=by.pk).exists() else may(by, ADMINISTER, rotation)


@transaction.atomic
def set_rotation(
    organisation: Organisation,
    *,
    by: Any,
    duty: str,
    people: Sequence[Person],
    role: Role | None = None,
    days: int = 7,
    first_day: date | None = None,
    hands_over_at: time = time(9),
    time_zone: str = "",
) -> Rotation | None:
    """Say who is on call as `duty`, in this order; nobody ends the rotation and whatever covers it.

    Without a first day the first person's turn begins today. Raises Forbidden or Unacceptable.
    """
    may(by, ADMINISTER).or_refuse()
    zone = time_zone or organisation.time_zone
    _refuse_what_cannot_be(duty, people, days, zone)
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    said = {
        "role": role,
        "days": days,
        "first_day": first_day or timezone.localdate(timezone=ZoneInfo(zone)),
        "hands_over_at": hands_over_at.replace(second=0, microsecond=0, tzinfo=None),
        "time_zone": zone,
    }
    rotation, _ = Rotation.objects.update_or_create(organisation=organisation, duty=duty, defaults=said)
    rotation.turns.all().delete()
    Turn.objects.bulk_create(
        Turn(organisation=organisation, rotation=rotation, person=person, position=position)
        for position, person in enumerate(people)
    )
    record(ROTATION_SET, rotation, by=by, duty=Duty(duty).label, says=_says(people, rotation))
    if people:
        return rotation
    rotation.delete()
    return None


@transaction.atomic
def cover(
    rotation: Rotation, *, by: Any, person: Person, starts_at: datetime, ends_at: datetime, reason: str = ""
) -> Cover:
    """Put somebody on call for a while, whoever's turn it is. Raises Forbidden, Refused or Unacceptable."""
    rotation = Rotation.objects.select_for_update(no_key=True).get(pk=rotation.pk)
    may_cover(by, rotation).or_refuse()
    if not person.active:
        raise Refused(f"{person.name} has been deactivated, so nobody could call them. Nothing was changed.")
    if starts_at > timezone.now() + AHEAD:
        raise Unacceptable("That is more than a year ahead.", field="starts_at")
    if not (starts_at < ends_at <= starts_at + LONGEST_COVER):
        raise Unacceptable("It ends after it starts, at most 60 days later.", field="ends_at")
    if ends_at <= timezone.now():
        raise Unacceptable("That is over already.", field="ends_at")
    reason = " ".join(reason.split())
    if len(reason) > 200 or not reason.isprintable():
        raise Unacceptable("The reason is one line of at most 200 characters.", field="reason")
    made = Cover.objects.create(
        organisation_id=rotation.organisation_id, rotation=rotation, person=person, starts_at=starts_at,
        ends_at=ends_at, reason=reason,
    )  # fmt: skip
    zone = ZoneInfo(rotation.time_zone)
    since, until = (f"{each.astimezone(zone):%-d %b, %H:%M %Z}" for each in (starts_at, ends_at))
    because = f": {reason}" if reason else "."
    words: dict[str, Any] = {"name": person.name, "duty": Duty(rotation.duty).label, "since": since, "until": until}
    record(COVER_MADE, made, by=by, because=because, **words)
    return made


@transaction.atomic
def end_cover(made: Cover, *, by: Any) -> None:
    """Let whoever's turn it is be on call again, from now on. Raises Forbidden."""
    may_cover(by, made.rotation).or_refuse()
    record(COVER_ENDED, made, by=by, name=made.person.name, duty=Duty(made.rotation.duty).label)
    made.delete()


def _refuse_what_cannot_be(duty: str, people: Sequence[Person], days: int, zone: str) -> None:
    if duty not in Duty.values:
        raise Unacceptable("Somebody is on call as primary, secondary or manager.", field="duty")
    if not 1 <= days <= LONGEST_TURN:
        raise Unacceptable(f"A turn lasts from 1 to {LONGEST_TURN} days.", field="days")
    if zone not in known_zones():
        raise Unacceptable("There is no such time zone. Write it like Europe/London.", field="time_zone")
    if len(people) > MOST_PEOPLE:
        raise Unacceptable(f"At most {MOST_PEOPLE} people take turns.", field="people")
    if gone := [person.name for person in people if not (person.active or person.invited)]:
        raise Unacceptable(f"{', '.join(gone)} cannot be called: deactivated.", field="people")


def _says(people: Sequence[Person], rotation: Rotation) -> str:
    if not people:
        return "nobody any more."
    rhythm = {1: "every day", 7: "every week"}.get(rotation.days, f"every {rotation.days} days")
    at = f"{rotation.hands_over_at:%H:%M} {rotation.time_zone}"
    return f"{', '.join(person.name for person in people)}. Handed over {rhythm} at {at}."
