"""Confirms each quarter who has access, and says when that is overdue and what was changed since."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from apps.accounts.access_review import listing
from apps.accounts.events import ACCESS_REVIEWED
from apps.accounts.models import AccessReview, Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.time_zones import zone_of
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event

SHOWN = 100
CHANGES = (
    *("person.added", "person.deactivated", "person.reactivated", "person.factor_", "person.factors_"),
    *("role.", "group.", "token.", "second_factor."),
)


@dataclass(frozen=True)
class Standing:
    """Whether the present quarter is confirmed, and the newest confirmation there is."""

    quarter: str
    ends: date  # the last day of the quarter
    newest: AccessReview | None
    overdue: str  # the quarter that went by without a confirmation; empty where none did

    @property
    def confirmed(self) -> bool:
        """Whether somebody has confirmed the present quarter."""
        return self.newest is not None and self.newest.quarter == self.quarter


def standing(organisation: Organisation) -> Standing:
    """Return how the review stands today. It is overdue when the last quarter passed without one, nor has this one."""
    zone = zone_of(organisation)
    today = timezone.localdate(timezone=zone)
    begins = _first_day(today)
    newest = AccessReview.objects.filter(organisation=organisation).select_related("person").first()
    before = _name(begins - timedelta(days=1))
    is_new = organisation.created_at.astimezone(zone).date() >= begins
    fine = is_new or (newest is not None and newest.quarter in {before, _name(today)})
    return Standing(
        _name(today), _first_day(begins + timedelta(days=100)) - timedelta(days=1), newest, "" if fine else before
    )


def changes_since(review: AccessReview) -> list[Event]:
    """Return what was done since a confirmation to people, roles, factors and tokens, newest first; at most SHOWN."""
    kinds = Q()
    for beginning in CHANGES:
        kinds |= Q(kind__startswith=beginning)
    events = Event.objects.filter(organisation=review.organisation_id)
    told = events.filter(subject_kind="accessreview", subject_id=str(review.pk)).values_list("seq", flat=True)
    return list(events.filter(kinds, seq__gt=told.first() or 0).order_by("-seq")[:SHOWN])


@transaction.atomic
def confirm(organisation: Organisation, *, seen: str, by: Any) -> AccessReview:
    """Confirm who has access, for the present quarter. `seen` is the seal of the list that `by` has looked at."""
    locked = Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    may(by, ADMINISTER, locked).or_refuse()
    found = listing.everybody(locked)
    if seen != listing.seal_of(found):
        raise Refused("Somebody's access was changed since you opened the list. Nothing was confirmed; look again.")
    review = AccessReview.objects.create(
        organisation=locked,
        quarter=standing(locked).quarter,
        person=by,
        people=[listing.as_json(one) for one in found],
    )
    record(ACCESS_REVIEWED, review, by=by, quarter=review.quarter, people=len(found), seal=seen)
    return review


def _first_day(day: date) -> date:
    """Return the first day of the quarter."""
    return date(day.year, day.month - (day.month - 1) % 3, 1)


def _name(day: date) -> str:
    return f"{day.year}-Q{(day.month + 2) // 3}"
