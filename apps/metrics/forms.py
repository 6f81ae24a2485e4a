"""Forms for filtering metrics and setting targets."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from django import forms
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.accounts.permissions import get_internal_visibility
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import InvalidInputError
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.models import Severity
from apps.metrics.definitions import METRICS
from apps.metrics.metric_targets import MetricTarget
from apps.metrics.selection import PRACTICE, PRODUCTION, Selection, build_selection
from apps.web.pickers import get_picker

ENVIRONMENT_KIND_CHOICES = [(PRODUCTION, "Production"), (PRACTICE, "Non-production")]


@dataclass(frozen=True)
class PeriodPreset:
    """A period that ends today. `key` is the value of `?period=`."""

    key: str
    label: str
    days: int


DEFAULT_PRESET = PeriodPreset("6m", "6 months", 182)
PERIOD_PRESETS = (PeriodPreset("30d", "30 days", 30), PeriodPreset("90d", "90 days", 90), DEFAULT_PRESET)


class MetricFilterForm(forms.Form):
    """The period and filters. Unknown values are ignored; an invalid period, service or playbook shows an error."""

    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    until = forms.DateField(label="To", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    of = forms.ChoiceField(label="Environment", required=False, choices=ENVIRONMENT_KIND_CHOICES)
    service = PickerField(label="Service", required=False, empty="All services", by_value=True)
    severity = forms.ChoiceField(label="Severity", required=False, choices=[("", "All severities"), *Severity.choices])
    playbook = PickerField(label="Playbook", required=False, empty="All playbooks", by_value=True)

    presets = PERIOD_PRESETS

    def __init__(self, data: Mapping[str, object], *, person: Person) -> None:
        super().__init__(data)
        self.person = person
        self.preset = _find_preset(data)
        bind_pickers(
            self, service=get_picker("services", person), playbook=get_picker("playbooks-of-all-times", person)
        )

    @property
    def is_expanded(self) -> bool:
        """Whether to show every field, because the period and service controls cannot express the selection."""
        has_other_filter = self.data.get("severity") or self.data.get("playbook") or self.data.get("of") == PRACTICE
        return bool(self.preset is None or has_other_filter or self.errors)

    def get_selection(self) -> Selection:
        """Return the period and filters to report on, and update the form to display them.

        An invalid period adds a form error and is replaced with the default.
        """
        self.is_valid()  # fills `cleaned_data` with the valid fields
        filters = self.cleaned_data
        organisation = self.person.organisation
        visibility = get_internal_visibility(self.person)
        if self.preset:  # a number of days, ending today
            today = timezone.localdate(timezone=get_organisation_time_zone(organisation))
            filters["since"] = today - timedelta(days=self.preset.days - 1)
        try:
            selection = build_selection(organisation, visibility, filters)
        except InvalidInputError as error:
            self.add_error("since", error.message)
            selection = build_selection(organisation, visibility, {**filters, "since": None, "until": None})

        # The form renders from `self.data`, so make it show the dates in use, and keep invalid input next to its error.
        invalid_values = {name: self.data.get(name) for name in ("service", "playbook") if name in self.errors}
        period = {"since": selection.since.isoformat(), "until": selection.until.isoformat()}
        self.data = {**filters, **invalid_values, **period}
        return selection


def _find_preset(data: Mapping[str, object]) -> PeriodPreset | None:
    """Return the requested preset, or None if dates were entered."""
    if data.get("since") or data.get("until"):
        return None
    return next((preset for preset in PERIOD_PRESETS if preset.key == data.get("period")), DEFAULT_PRESET)


class TargetsForm(EditForm):
    """One target per metric. An empty field means the default."""

    def __init__(self, data: Mapping[str, object] | None, *, current_targets: Mapping[str, MetricTarget]) -> None:
        # Prefill only the targets that the organisation has set itself (source "yours"), and leave defaults blank.
        custom_targets = {name: target.value for name, target in current_targets.items() if target.source == "yours"}
        super().__init__(data, initial=custom_targets)
        for metric in METRICS:
            unit = "minutes" if metric.is_duration else "%"
            self.fields[metric.name] = forms.FloatField(
                label=f"{metric.title} ({unit})", required=False, help_text=f"Default: {metric.default_target:g}."
            )
