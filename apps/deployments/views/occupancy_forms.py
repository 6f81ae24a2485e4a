"""What people fill in to use an environment for a while, and to plan a release window."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from django import forms
from django.utils import timezone

from apps.accounts.local_times import ClockField

A_WHILE = timedelta(hours=2)


class TakeForm(forms.Form):
    """What for, and until when."""

    reason = forms.CharField(label="What for", max_length=200)
    until = ClockField(label="Until", ahead=True)


class WindowForm(forms.Form):
    """Which releases, from when until when."""

    name = forms.CharField(
        label="What goes out", max_length=120, help_text="For example: portal 2.32, new share links."
    )
    starts_at = ClockField(label="From", ahead=True)
    ends_at = ClockField(label="Until", ahead=True, help_text="Both in your time zone.")

    def __init__(self, data: Any = None) -> None:
        start = _full_hour(timezone.now() + timedelta(hours=1))
        super().__init__(data, initial={"starts_at": start, "ends_at": start + A_WHILE})


def in_a_while() -> datetime:
    """Return the time to offer to whoever takes an environment: a full hour, about two hours ahead."""
    return _full_hour(timezone.now() + A_WHILE)


def _full_hour(moment: datetime) -> datetime:
    return timezone.localtime(moment).replace(minute=0, second=0, microsecond=0)
