"""What people fill in to announce planned maintenance."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django import forms
from django.utils import timezone

from apps.accounts.local_times import ClockField
from apps.communications.maintenance.publishing import Announcement
from apps.communications.models import Component, Maintenance
from apps.deployments.models import ReleaseWindow

USUAL = timedelta(hours=1)


class MaintenanceForm(forms.Form):
    """Title, words, times, and what is affected."""

    title = forms.CharField(
        label="Title", max_length=200, help_text="Customers read it. For example: database upgrade."
    )
    text = forms.CharField(
        label="What customers notice", required=False, max_length=4000, widget=forms.Textarea(attrs={"rows": 3})
    )
    starts_at = ClockField(label="From", ahead=True)
    ends_at = ClockField(label="Until", ahead=True, help_text="Both in your time zone. The status page names its own.")
    parts = forms.MultipleChoiceField(label="Affected", widget=forms.CheckboxSelectMultiple)

    def __init__(
        self, data: Any, *, parts: Sequence[Component], maintenance: Maintenance | None = None,
        window: ReleaseWindow | None = None,
    ) -> None:  # fmt: skip
        super().__init__(data, initial=_begin_with(parts, maintenance, window))
        field = self.fields["parts"]
        assert isinstance(field, forms.MultipleChoiceField)
        field.choices = [(str(one.pk), one.name) for one in parts]

    def given(self) -> Announcement:
        """Return what is announced."""
        said = self.cleaned_data
        return Announcement(
            said["title"], said["text"], said["starts_at"], said["ends_at"], tuple(UUID(one) for one in said["parts"])
        )


def _begin_with(
    parts: Sequence[Component], maintenance: Maintenance | None, window: ReleaseWindow | None
) -> dict[str, Any]:
    if maintenance:
        chosen = [str(one) for one in maintenance.parts.values_list("component_id", flat=True)]
        shown = {name: getattr(maintenance, name) for name in ("title", "text", "starts_at", "ends_at")}
        return {**shown, "parts": chosen}
    if window:
        there = [str(one.pk) for one in parts if one.environment_id == window.environment_id]
        return {"title": window.name, "starts_at": window.starts_at, "ends_at": window.ends_at, "parts": there}
    start = timezone.localtime(timezone.now() + timedelta(days=1)).replace(minute=0, second=0, microsecond=0)
    return {"starts_at": start, "ends_at": start + USUAL, "parts": [str(one.pk) for one in parts if len(parts) == 1]}
