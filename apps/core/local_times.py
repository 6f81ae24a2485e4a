"""Local time input across daylight saving changes, when a time can be ambiguous or nonexistent.

Such a time is accepted and resolved to the most plausible instant, and the user is shown how it was interpreted.
"""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta, timezone, tzinfo
from typing import Any, NamedTuple

from django import forms
from django.contrib import messages
from django.http import HttpRequest
from django.utils import timezone as zones

from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import parse_timestamp
from apps.core.time_zones import format_zone_name
from rollback_portal.sdk import timestamps

INPUT_FORMAT = "%Y-%m-%dT%H:%M"
FUTURE_RANGE_MESSAGE = f"Enter a time in the years {timestamps.MIN_YEAR} to {timestamps.MAX_YEAR}."
PAST_RANGE_MESSAGE = f"The time must not be in the future or before the year {timestamps.MIN_YEAR}."
NAIVE_MARKER_ZONE = timezone(timedelta(0), "typed")  # marks input without a zone


class ResolvedTime(NamedTuple):
    instant: datetime
    dst_note: str  # empty unless the local time was ambiguous or nonexistent


def resolve_local_time(
    naive_time: datetime, zone: tzinfo, now: datetime, *, prefer_future: bool = False
) -> ResolvedTime:
    """Return the UTC instant of a local time.

    A time that occurs twice because of DST resolves to its most recent occurrence or, with `prefer_future`, to its next
    one. A nonexistent time is shifted forward by the length of the DST gap.
    """
    first_occurrence = naive_time.replace(tzinfo=zone, fold=0).astimezone(UTC)
    second_occurrence = naive_time.replace(tzinfo=zone, fold=1).astimezone(UTC)
    local_time = first_occurrence.astimezone(zone)
    is_nonexistent = local_time.replace(tzinfo=None, fold=0) != naive_time
    if is_nonexistent:
        return ResolvedTime(
            first_occurrence,
            f"{naive_time:%H:%M} does not exist on that date because of daylight saving time. Using "
            f"{local_time:%H:%M %Z}.",
        )
    if first_occurrence == second_occurrence:
        return ResolvedTime(first_occurrence, "")

    if prefer_future:
        use_second = first_occurrence < now  # the first is already over
    else:
        use_second = second_occurrence <= now  # both have happened, and the second is more recent
    resolved = second_occurrence if use_second else first_occurrence
    ordinal = "second" if use_second else "first"
    return ResolvedTime(
        resolved,
        f"{naive_time:%H:%M} occurs twice on that date because of daylight saving time. Using the {ordinal} "
        f"occurrence: {resolved.astimezone(zone):%H:%M %Z}.",
    )


def format_zoned_time(local_time: datetime) -> str:
    """Format a time in its own zone, for text that is read later or elsewhere: `19 Aug 2026, 09:00 AEST`."""
    return f"{local_time.day} {local_time:%b %Y, %H:%M} {format_zone_name(local_time)}"


class LocalDateTimeField(forms.DateTimeField):
    """A date and time in the zone in which the form was rendered; see `apps.web.request_zone`.

    Set `ahead` for a time that is still to come. `dst_note` explains how an ambiguous or nonexistent time was
    interpreted.
    """

    widget = forms.DateTimeInput({"type": "datetime-local"}, format=INPUT_FORMAT)

    def __init__(self, *, ahead: bool = False, **kwargs: Any) -> None:
        self.ahead = ahead
        self.dst_note = ""
        super().__init__(**kwargs)
        self.error_messages.setdefault("out_of_range", FUTURE_RANGE_MESSAGE if ahead else PAST_RANGE_MESSAGE)

    def to_python(self, value: str | date | None) -> datetime | None:
        """Return an aware datetime, and set `dst_note` if a DST change affected the input."""
        self.dst_note = ""
        # Django rejects a local time that DST skips or repeats. Parse under a placeholder zone without DST instead,
        # and resolve input that has no zone of its own below.
        with zones.override(NAIVE_MARKER_ZONE):
            parsed = self._parse_text(value) if isinstance(value, str) else super().to_python(value)
        if parsed is None:
            return None
        if parsed.tzinfo is NAIVE_MARKER_ZONE:
            naive_time = parsed.replace(tzinfo=None)
            zone = zones.get_current_timezone()
            try:
                parsed, self.dst_note = resolve_local_time(naive_time, zone, zones.now(), prefer_future=self.ahead)
            except OverflowError:
                raise forms.ValidationError(self.error_messages["invalid"], code="invalid") from None
        timestamp = timestamps.parse_timestamp(parsed)  # None if outside the supported range
        if timestamp is None:
            raise forms.ValidationError(self.error_messages["out_of_range"], code="out_of_range")
        return timestamp

    def _parse_text(self, text: str) -> datetime | None:
        """Parse a `datetime-local` value, or free text from a browser without a date picker."""
        if not text.strip():
            return None
        try:
            parsed = parse_timestamp(text)
        except ParseError as error:
            raise forms.ValidationError(str(error), code="invalid") from None
        # `to_python` recognises the marker zone and interprets the time in the user's zone.
        return parsed if parsed.tzinfo else parsed.replace(tzinfo=NAIVE_MARKER_ZONE)

    def has_changed(self, initial: object, data: object) -> bool:
        """Compare the input with the displayed value, which omits seconds and the time zone."""
        if isinstance(initial, datetime):
            return bool(self.widget.format_value(self.prepare_value(initial)) != data)
        return super().has_changed(initial, data)


def show_dst_notes(request: HttpRequest, form: forms.Form) -> None:
    """Add an info message for each time in the form that was ambiguous or nonexistent."""
    for field in form.fields.values():
        if isinstance(field, LocalDateTimeField) and field.dst_note:
            messages.info(request, field.dst_note)
