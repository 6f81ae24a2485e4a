"""A person's notification preferences: enabled channels and quiet hours."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, time
from zoneinfo import ZoneInfo

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.core.exceptions import InvalidInputError
from apps.core.time_zones import get_zone_names
from apps.notifications.channel_types import CHANNEL_TYPES


@transaction.atomic
def update_preferences(
    person: Person, *, channels: Collection[str], quiet_from: time | None, quiet_until: time | None
) -> Person:
    """Set the person's enabled channels and quiet hours. Raises InvalidInputError."""
    unknown_channels = sorted(set(channels) - set(CHANNEL_TYPES))
    if unknown_channels:
        excerpt = unknown_channels[0][:20]
        # "ways" is the name under which errors report the channels field.
        raise InvalidInputError(f"Unknown notification channel “{excerpt}”. Nothing was changed.", field="ways")
    has_only_one_time = (quiet_from is None) != (quiet_until is None)
    if has_only_one_time:
        raise InvalidInputError(
            "Enter both a start and an end time for quiet hours, or leave both blank. Nothing was changed.",
            field="quiet_until",
        )
    if quiet_from is not None and quiet_from == quiet_until:
        raise InvalidInputError(
            "Quiet hours must start and end at different times. Nothing was changed.", field="quiet_until"
        )
    person = Person.objects.select_for_update(no_key=True, of=["self"]).select_related("user").get(pk=person.pk)
    person.disabled_channels = sorted(set(CHANNEL_TYPES) - set(channels))
    person.quiet_from = quiet_from
    person.quiet_until = quiet_until
    person.save(update_fields=["disabled_channels", "quiet_from", "quiet_until"])
    return person


def is_in_quiet_hours(person: Person, now: datetime | None = None) -> bool:
    """Return True if `now` falls within the person's quiet hours, in their time zone."""
    if person.quiet_from is None or person.quiet_until is None:
        return False
    local_time = timezone.localtime(now or timezone.now(), get_person_timezone(person)).time()
    if person.quiet_from < person.quiet_until:
        return bool(person.quiet_from <= local_time < person.quiet_until)
    # The quiet hours span midnight.
    return bool(local_time >= person.quiet_from or local_time < person.quiet_until)


def get_person_timezone(person: Person) -> ZoneInfo:
    """Return the zone that the person chose, or else the organisation's. It never depends on a browser."""
    zone_name = person.user.time_zone if person.user else ""
    return ZoneInfo(zone_name) if zone_name in get_zone_names() else get_organisation_time_zone(person.organisation)
