"""The filter form of the incident list."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.accounts.permissions import get_visibility
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.models import IncidentQuerySet, Severity
from apps.incidents.search.matching import filter_by_query
from apps.incidents.states import IncidentState
from apps.web.pickers import get_picker
from apps.web.search import MAX_QUERY_LENGTH, QUERY_TOO_LONG_MESSAGE, parse_query


class IncidentFilterForm(forms.Form):
    q = forms.CharField(
        label="Search",
        required=False,
        max_length=MAX_QUERY_LENGTH,
        error_messages={"max_length": QUERY_TOO_LONG_MESSAGE},
        widget=forms.SearchInput,
    )
    service = PickerField(label="Service", required=False, empty="All services", by_value=True)
    severity = forms.ChoiceField(label="Severity", required=False, choices=[("", "All severities"), *Severity.choices])
    state = forms.ChoiceField(
        label="Status", required=False, choices=[("", "All statuses"), ("active", "Active"), *IncidentState.choices]
    )
    commander = PickerField(label="Commander", required=False, empty="All commanders")

    def __init__(self, data: QueryDict | None, *, person: Person) -> None:
        super().__init__(data)
        self.person = person
        bind_pickers(self, service=get_picker("services", person), commander=get_picker("people", person))

    @property
    def is_filtered(self) -> bool:
        """Whether any filter is set, valid or not."""
        return not self.is_valid() or any(self.cleaned_data.values())

    def apply(self, incidents: IncidentQuerySet) -> IncidentQuerySet:
        """Return the matching incidents. An invalid filter matches nothing, and its field shows why."""
        if not self.is_valid():
            return incidents.none()
        filters = self.cleaned_data
        incidents = incidents.matching(
            state=filters["state"],
            severity=filters["severity"],
            service=filters["service"],
            visibility=get_visibility(self.person),
        )
        if filters["commander"]:
            incidents = incidents.filter(commander=filters["commander"])
        return filter_by_query(incidents, self.person, parse_query(filters["q"]))
