"""Quarterly access review: confirmation, overdue status and changes since the last review."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, timedelta

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from apps.accounts.events import ACCESS_REVIEWED
from apps.accounts.models import AccessReview, Organisation, Person, get_organisation_time_zone
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError
from apps.people.access_review import listing
from apps.people.access_review.schemas import AccessReviewPerson
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event

MAX_LISTED_CHANGES = 100
ACCESS_EVENT_PREFIXES = (
    *("person.added", "person.deactivated", "person.reactivated", "person.factor_", "person.factors_"),
    *("person.email_changed", "role.", "group.", "token.", "second_factor."),
)


@dataclass(frozen=True)
class ReviewStatus:
    """The review status of the current quarter, with the latest review."""

    quarter: str
    ends_on: date  # the last day of the quarter
    latest_review: AccessReview | None
    overdue_quarter: str  # the quarter that ended without a review, or empty

    @property
    def is_confirmed(self) -> bool:
        """Whether the current quarter has been reviewed."""
        return self.latest_review is not None and self.latest_review.quarter == self.quarter


def get_review_status(organisation: Organisation) -> ReviewStatus:
    """Return today's review status. It is overdue if neither the previous nor the current quarter has a review."""
    zone = get_organisation_time_zone(organisation)
    today = timezone.localdate(timezone=zone)
    quarter_start = _get_quarter_start(today)
    latest_review = AccessReview.objects.filter(organisation=organisation).select_related("person").first()
    current_quarter = _format_quarter(today)
    previous_quarter = _format_quarter(quarter_start - timedelta(days=1))

    is_new_organisation = organisation.created_at.astimezone(zone).date() >= quarter_start
    has_recent_review = latest_review is not None and latest_review.quarter in {previous_quarter, current_quarter}
    is_up_to_date = is_new_organisation or has_recent_review

    day_in_next_quarter = quarter_start + timedelta(days=100)  # a quarter has at most 92 days
    next_quarter_start = _get_quarter_start(day_in_next_quarter)
    return ReviewStatus(
        quarter=current_quarter,
        ends_on=next_quarter_start - timedelta(days=1),
        latest_review=latest_review,
        overdue_quarter="" if is_up_to_date else previous_quarter,
    )


def list_changes_since(review: AccessReview) -> list[Event]:
    """Return up to MAX_LISTED_CHANGES events about people, roles, factors and tokens since `review`, latest first."""
    kind_filter = Q()
    for prefix in ACCESS_EVENT_PREFIXES:
        kind_filter |= Q(kind__startswith=prefix)
    events = Event.objects.filter(organisation=review.organisation_id)
    review_events = events.filter(subject_kind="accessreview", subject_id=str(review.pk))
    review_seq = review_events.values_list("seq", flat=True).first() or 0  # the review's position in the audit log
    changes = events.filter(kind_filter, seq__gt=review_seq).order_by("-seq")
    return list(changes[:MAX_LISTED_CHANGES])


@transaction.atomic
def confirm(organisation: Organisation, *, reviewed_digest: str, by: Person) -> AccessReview:
    """Confirm the access list for the current quarter.

    `reviewed_digest` is the digest of the list that `by` reviewed. Raises ApplicationError if the list has changed
    since.
    """
    locked_organisation = Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    may(by, ADMINISTER, locked_organisation).raise_if_denied()
    entries = listing.list_access_entries(locked_organisation)
    if reviewed_digest != listing.compute_digest(entries):
        raise ApplicationError(
            "Access has changed since you opened this list, so the review was not confirmed. Reload the list "
            "and review it again."
        )
    review = AccessReview.objects.create(
        organisation=locked_organisation,
        quarter=get_review_status(locked_organisation).quarter,
        person=by,
        people=[AccessReviewPerson.from_entry(entry).to_stored_json() for entry in entries],
    )
    # The audit event stores the digest under the legacy key `seal`.
    record_event(ACCESS_REVIEWED, review, by=by, quarter=review.quarter, people=len(entries), seal=reviewed_digest)
    return review


def _get_quarter_start(day: date) -> date:
    return date(day.year, day.month - (day.month - 1) % 3, 1)


def _format_quarter(day: date) -> str:
    return f"{day.year}-Q{(day.month + 2) // 3}"
