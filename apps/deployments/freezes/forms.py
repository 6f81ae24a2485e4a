"""Parses a freeze's schedule for the page and the command line."""

from __future__ import annotations

from typing import Any

from django import forms
from django.utils import timezone

from apps.core.local_times import LocalDateTimeField
from apps.core.time_zones import list_selectable_zones
from apps.deployments.models import REPEAT_INTERVALS, ScheduleInput, is_valid_zone

REPEAT_CHOICES = [("", "Does not repeat"), *((name, name.capitalize()) for name in REPEAT_INTERVALS)]


class FreezeScheduleForm(forms.Form):
    """An optional schedule. Times without an offset are in the selected time zone."""

    starts_at = LocalDateTimeField(label="Start", ahead=True, required=False, help_text="Leave empty to start now.")
    ends_at = LocalDateTimeField(
        label="End", ahead=True, required=False, help_text="If the freeze repeats, the end of its first occurrence."
    )
    time_zone = forms.CharField(required=False)
    repeat = forms.ChoiceField(choices=REPEAT_CHOICES, required=False)
    repeat_until = forms.DateField(required=False, widget=forms.DateInput({"type": "date"}))

    def __init__(self, *args: Any, default_zone: str, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.default_zone = default_zone
        zones = sorted({"UTC", default_zone, *list_selectable_zones()})
        self.fields["time_zone"].widget = forms.Select(choices=[(zone, zone) for zone in zones])
        self.fields["time_zone"].initial = default_zone

    def full_clean(self) -> None:
        """Parse the times in the selected zone. `ScheduleInput.clean()` rejects an unknown one."""
        zone = (self.data.get("time_zone") or "").strip()
        with timezone.override(zone if is_valid_zone(zone) else self.default_zone):
            super().full_clean()

    def clean(self) -> None:
        """Reject a recurring freeze that starts or ends in a DST change, as each occurrence would inherit the shift."""
        if not self.cleaned_data.get("repeat"):
            return
        for name, field in self.fields.items():
            if isinstance(field, LocalDateTimeField) and field.dst_note:
                self.add_error(name, "The clocks change at this time. Start the series on another date.")

    def get_schedule(self) -> ScheduleInput:
        values = {name: self.cleaned_data[name] for name in FreezeScheduleForm.base_fields}
        return ScheduleInput(**values)
