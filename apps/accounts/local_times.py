"""Times as people type them, by the clock on the wall. In two nights of a year a clock shows some twice, or never.

Whoever works in such a night types one all the same. It is taken as what was meant, and they are told how.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest
from django.utils import timezone as zones

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import moment_of

SHOWN = "%Y-%m-%dT%H:%M"
TYPED = timezone(timedelta(0), "typed")  # marks what came without a zone


def instant(typed: datetime, zone: tzinfo, now: datetime, *, ahead: bool = False) -> tuple[datetime, str]:
    """Return which moment a time on the wall means, and what to say where there was a choice.

    One that comes twice is the latest that is not in the future; with `ahead` the first that is not over. One that
    never comes is as much later as the clocks are put forward.
    """
    first, second = (typed.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    local = first.astimezone(zone)
    if local.replace(tzinfo=None, fold=0) != typed:
        return first, f"{typed:%H:%M} did not exist: the clocks were put forward. Taken as {local:%H:%M %Z}."
    if first == second:
        return first, ""
    later = first < now if ahead else second <= now
    found = second if later else first
    which = "second" if later else "first"
    return found, f"{typed:%H:%M} comes twice that night. The {which} was taken: {found.astimezone(zone):%H:%M %Z}."


class ClockField(forms.DateTimeField):
    """A time in the reader's zone. `ahead`: one that is still to come. `said` is how it was taken if that matters."""

    widget = forms.DateTimeInput({"type": "datetime-local"}, format=SHOWN)

    def __init__(self, *, ahead: bool = False, **kwargs: Any) -> None:
        self.ahead, self.said = ahead, ""
        super().__init__(**kwargs)

    def to_python(self, value: Any) -> datetime | None:
        """Return the moment that is meant."""
        self.said = ""
        with zones.override(TYPED):
            found = super().to_python(value) if not isinstance(value, str) else self._typed(value)
        if found and found.tzinfo is TYPED:
            typed, zone = found.replace(tzinfo=None), zones.get_current_timezone()
            try:
                found, self.said = instant(typed, zone, zones.now(), ahead=self.ahead)
            except OverflowError:
                raise forms.ValidationError(self.error_messages["invalid"], code="invalid") from None
        return found

    def _typed(self, text: str) -> datetime | None:
        """Read what a browser sends, or what somebody wrote where it has no clock to pick from."""
        if not text.strip():
            return None
        try:
            found = moment_of(text)
        except Unreadable as problem:
            raise forms.ValidationError(str(problem), code="invalid") from None
        return found if found.tzinfo else found.replace(tzinfo=TYPED)

    def has_changed(self, initial: Any, data: Any) -> bool:
        """Say whether somebody typed another time than was shown: seconds and the zone are not shown."""
        if isinstance(initial, datetime):
            return bool(self.widget.format_value(self.prepare_value(initial)) != data)
        return super().has_changed(initial, data)


def tell_how_taken(request: HttpRequest, form: forms.Form) -> None:
    """Tell whoever sent a form how a time was taken that could mean two moments, or none."""
    for field in form.fields.values():
        if isinstance(field, ClockField) and field.said:
            messages.info(request, field.said)
