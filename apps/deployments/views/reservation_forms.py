"""Forms for reserving an environment and planning a release window."""

from __future__ import annotations

from datetime import datetime, timedelta

from django import forms
from django.http import QueryDict
from django.utils import timezone

from apps.core.local_times import LocalDateTimeField

DEFAULT_DURATION = timedelta(hours=2)


class ReservationForm(forms.Form):
    """The purpose and end time of a reservation."""

    reason = forms.CharField(label="Purpose", max_length=200)
    until = LocalDateTimeField(label="End time", ahead=True)


class WindowForm(forms.Form):
    """The name, start and end of a release window."""

    name = forms.CharField(label="Name", max_length=120, help_text="For example: portal 2.32, new share links.")
    starts_at = LocalDateTimeField(
        label="Start time",
        ahead=True,
        error_messages={"out_of_range": "The start time must be within one year of today."},
    )
    ends_at = LocalDateTimeField(label="End time", ahead=True)

    def __init__(self, data: QueryDict | None = None) -> None:
        start = _floor_to_hour(timezone.now() + timedelta(hours=1))
        super().__init__(data, initial={"starts_at": start, "ends_at": start + DEFAULT_DURATION})


def get_default_reservation_end() -> datetime:
    """Return the suggested end of a reservation: on the hour, about two hours from now."""
    return _floor_to_hour(timezone.now() + DEFAULT_DURATION)


def _floor_to_hour(timestamp: datetime) -> datetime:
    return timezone.localtime(timestamp).replace(minute=0, second=0, microsecond=0)
