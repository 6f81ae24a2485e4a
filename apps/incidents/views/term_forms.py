"""Forms for an organisation's severity definitions and clients."""

from __future__ import annotations

from typing import cast

from django import forms
from django.db import transaction
from django.http import QueryDict

from apps.accounts.models import Organisation, Person
from apps.core.editing.edit_form import EditForm
from apps.core.parsing.form_fields import DurationField
from apps.deployments.views import NamesField
from apps.incidents.lifecycle import terms
from apps.incidents.models import Severity

DEFINITION_FIELDS = ("name", "meaning", "respond_minutes")


class SeveritiesForm(EditForm):
    def __init__(self, organisation: Organisation, data: QueryDict | None = None) -> None:
        self.organisation = organisation
        initial = {}
        for definition in terms.list_severity_definitions(organisation.pk):
            for name in DEFINITION_FIELDS:
                initial[f"{definition.severity}_{name}"] = getattr(definition, name)
        super().__init__(data, initial=initial)
        for severity in Severity.values:
            self.fields[f"{severity}_name"] = forms.CharField(label="Name", max_length=40, required=False)
            self.fields[f"{severity}_meaning"] = forms.CharField(label="Definition", max_length=300, required=False)
            self.fields[f"{severity}_respond_minutes"] = DurationField(
                label="Response time (minutes)", min_value=1, max_value=terms.MAX_RESPONSE_MINUTES, required=False
            )

    @property
    def rows(self) -> list[tuple[str, list[forms.BoundField]]]:
        """Each severity with its three fields."""
        return [(severity, [self[f"{severity}_{name}"] for name in DEFINITION_FIELDS]) for severity in Severity.values]

    def get_conflict_label(self, name: str) -> str:
        severity, _, _ = name.partition("_")
        return f"{severity}: {self[name].label}"

    @transaction.atomic
    def save(self, by: Person) -> None:
        """Save all four definitions atomically. Raises `ForbiddenError` or `InvalidInputError`."""
        for severity in Severity.values:
            values = {name: self.cleaned_data[f"{severity}_{name}"] for name in DEFINITION_FIELDS}
            terms.define_severity(self.organisation, by=by, severity=severity, **values)


class ClientsForm(EditForm):
    names = NamesField(
        label="Clients",
        required=False,
        widget=forms.Textarea({"rows": 8}),
        help_text="Enter one client per line, such as an agency or tenant.",
    )

    def __init__(self, organisation: Organisation, data: QueryDict | None = None) -> None:
        current_clients = terms.list_clients(organisation.pk)
        super().__init__(data, initial={"names": current_clients})
        cast(NamesField, self.fields["names"]).known_names = {client.name for client in current_clients}
