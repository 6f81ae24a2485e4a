"""How somebody wants to be told what is theirs: which ways, and in which hours their phone makes no sound."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, time
from typing import Any
from zoneinfo import ZoneInfo

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.time_zones import known_zones, zone_of
from apps.communications.models import Way
from apps.timeline.exceptions import Unacceptable


@transaction.atomic
def choose(person: Person, *, ways: Collection[str], quiet_from: time | None, quiet_until: time | None) -> Person:
    """Set one's ways and quiet hours. Raises Unacceptable."""
    if unknown := set(ways) - set(Way.values):
        raise Unacceptable(f"There is no way called “{sorted(unknown)[0][:20]}”. Nothing was changed.", field="ways")
    if (quiet_from is None) != (quiet_until is None):
        raise Unacceptable("Give both ends of your quiet hours, or none. Nothing was changed.", field="quiet_until")
    if quiet_from is not None and quiet_from == quiet_until:
        raise Unacceptable("Quiet hours end at another time than they begin. Nothing was changed.", field="quiet_until")
    person = Person.objects.select_for_update(no_key=True, of=["self"]).select_related("user").get(pk=person.pk)
    person.ways_off = sorted(set(Way.values) - set(ways))
    person.quiet_from, person.quiet_until = quiet_from, quiet_until
    person.save(update_fields=["ways_off", "quiet_from", "quiet_until"])
    return person


def is_quiet(person: Any, now: datetime | None = None) -> bool:
    """Say whether it is in somebody's quiet hours now, by the clock where they are."""
    if person.quiet_from is None or person.quiet_until is None:
        return False
    clock = timezone.localtime(now or timezone.now(), zone_of_person(person)).time()
    if person.quiet_from < person.quiet_until:
        return bool(person.quiet_from <= clock < person.quiet_until)
    return bool(clock >= person.quiet_from or clock < person.quiet_until)


def zone_of_person(person: Person) -> ZoneInfo:
    """Return the time zone in which somebody lives: their own, or the organisation's."""
    own = person.user.time_zone if person.user else ""
    return ZoneInfo(own) if own in known_zones() else zone_of(person.organisation)
