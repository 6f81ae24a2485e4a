"""The form for announcing planned maintenance."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from uuid import UUID

from django import forms
from django.http import QueryDict
from django.utils import timezone

from apps.core.editing.edit_form import EditForm
from apps.core.local_times import LocalDateTimeField
from apps.deployments.models import ReleaseWindow
from apps.status_pages.maintenance.publishing import Announcement
from apps.status_pages.models import Component, Maintenance

DEFAULT_DURATION = timedelta(hours=1)


class MaintenanceForm(forms.Form):
    """A maintenance announcement: title, text, schedule and affected components."""

    fields_by_error_field = {"components": "parts"}

    title = forms.CharField(
        label="Title", max_length=200, help_text="Visible to customers. For example, Database upgrade."
    )
    text = forms.CharField(
        label="Customer impact", required=False, max_length=4000, widget=forms.Textarea(attrs={"rows": 3})
    )
    starts_at = LocalDateTimeField(label="Start time", ahead=True)
    ends_at = LocalDateTimeField(
        label="End time",
        ahead=True,
        help_text="Enter times in your own time zone. The status page shows the organisation's time zone.",
    )
    parts = forms.MultipleChoiceField(label="Affected components", widget=forms.CheckboxSelectMultiple)

    def __init__(
        self,
        data: QueryDict | None,
        *,
        components: Sequence[Component],
        maintenance: Maintenance | None = None,
        window: ReleaseWindow | None = None,
    ) -> None:
        super().__init__(data, initial=_get_initial(components, maintenance, window))
        field = self.fields["parts"]  # the affected components
        assert isinstance(field, forms.MultipleChoiceField)
        field.choices = [(str(component.pk), component.name) for component in components]

    def to_announcement(self) -> Announcement:
        cleaned = self.cleaned_data
        return Announcement(
            cleaned["title"],
            cleaned["text"],
            cleaned["starts_at"],
            cleaned["ends_at"],
            tuple(UUID(component_id) for component_id in cleaned["parts"]),
        )


class EditMaintenanceForm(EditForm, MaintenanceForm):
    """Edits announced maintenance."""


def _get_initial(
    components: Sequence[Component], maintenance: Maintenance | None, window: ReleaseWindow | None
) -> dict[str, object]:
    """Return initial values from the maintenance being edited or the release window, or default to tomorrow.

    "parts" is the form field for the affected components.
    """
    if maintenance:
        selected_ids = [
            str(component_id) for component_id in maintenance.components.values_list("component_id", flat=True)
        ]
        current_values = {name: getattr(maintenance, name) for name in ("title", "text", "starts_at", "ends_at")}
        return {**current_values, "parts": selected_ids}
    if window:
        window_component_ids = [
            str(component.pk) for component in components if component.environment_id == window.environment_id
        ]
        return {
            "title": window.name,
            "starts_at": window.starts_at,
            "ends_at": window.ends_at,
            "parts": window_component_ids,
        }
    tomorrow = timezone.localtime(timezone.now() + timedelta(days=1))
    start = tomorrow.replace(minute=0, second=0, microsecond=0)
    preselected_ids = [str(components[0].pk)] if len(components) == 1 else []
    return {
        "starts_at": start,
        "ends_at": start + DEFAULT_DURATION,
        "parts": preselected_ids,
    }
