"""Validation of incident fields. Each function returns the cleaned value or raises `InvalidInputError`."""

from __future__ import annotations

from datetime import datetime

from django.utils import timezone

from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments import validation

MAX_TEXT_LENGTH = 4000


def clean_title(text: str) -> str:
    """Return the title collapsed to one line."""
    text = " ".join(text.split())
    if not text:
        raise InvalidInputError("Enter a title.", field="title")
    return clean_multiline_text(text, "title", limit=200)


def clean_summary(text: str) -> str:
    return clean_multiline_text(text, "summary", limit=MAX_TEXT_LENGTH, required=False)


def clean_started_at(started_at: datetime | None) -> datetime:
    """Return the start time. It defaults to now and is capped at now."""
    now = database_now()
    return now if started_at is None else min(validation.clean_timestamp(started_at, "started_at"), now)


def clean_resolved_at(resolved_at: datetime | None) -> datetime:
    """Return the end time, which defaults to now. A time that is ahead only by clock skew is capped at now."""
    now = database_now()
    if resolved_at is None:
        return now
    # A naive time cannot be compared with `now`; clean_timestamp() rejects it below.
    if timezone.is_aware(resolved_at) and resolved_at > now + validation.MAX_CLOCK_SKEW:
        raise InvalidInputError("The end time must not be in the future. Nothing was changed.", field="resolved_at")
    return min(validation.clean_timestamp(resolved_at, "resolved_at"), now)


def validate_period(started_at: datetime, resolved_at: datetime | None, *, field: str = "resolved_at") -> None:
    """Raise `InvalidInputError` for `field` if the incident would end before it started."""
    if resolved_at and resolved_at < started_at:
        start = f"{timezone.localtime(started_at):%d %b %Y, %H:%M:%S %Z}"
        end = f"{timezone.localtime(resolved_at):%d %b %Y, %H:%M:%S %Z}"
        raise InvalidInputError(
            f"The end time ({end}) must not be before the start time ({start}). Nothing was changed.", field=field
        )


def clean_affected_percent(value: float | None) -> float | None:
    """Return the percentage of affected users, or None if it is unknown."""
    if value is not None and not 0 <= value <= 100:
        raise InvalidInputError("Affected users must be a percentage from 0 to 100.", field="affected_users_percent")
    return value


def format_reason_suffix(reason: str) -> str:
    """Return ": <reason>" for appending to a sentence, or "" if no reason was given."""
    reason = clean_multiline_text(reason, "reason", limit=MAX_TEXT_LENGTH, required=False)
    return f": {reason}" if reason else ""
