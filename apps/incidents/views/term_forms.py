"""What people fill in about their severities and their clients."""

from __future__ import annotations

from typing import Any, cast

from django import forms
from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.parsing.form_fields import LengthField
from apps.deployments.views.forms import NamesField
from apps.incidents import terms
from apps.incidents.models import Severity


class SeveritiesForm(forms.Form):
    """For each severity its name, its meaning and the minutes to answer."""

    def __init__(self, organisation: Organisation, data: Any = None) -> None:
        self.organisation = organisation
        initial = {}
        for one in terms.meanings(organisation.pk):
            for name in ("name", "meaning", "respond_minutes"):
                initial[f"{one.severity}_{name}"] = getattr(one, name)
        super().__init__(data, initial=initial)
        for severity in Severity.values:
            self.fields[f"{severity}_name"] = forms.CharField(label="Called", max_length=40, required=False)
            self.fields[f"{severity}_meaning"] = forms.CharField(label="It means", max_length=300, required=False)
            self.fields[f"{severity}_respond_minutes"] = LengthField(
                label="Minutes to answer", min_value=1, max_value=terms.LONGEST_RESPONSE, required=False
            )

    @property
    def rows(self) -> list[tuple[str, list[forms.BoundField]]]:
        """Each severity with its three fields."""
        names = ("name", "meaning", "respond_minutes")
        return [(severity, [self[f"{severity}_{name}"] for name in names]) for severity in Severity.values]

    @transaction.atomic
    def define(self, by: Any) -> None:
        """Keep all four, or none. Raises Forbidden or Unacceptable."""
        for severity in Severity.values:
            names = ("name", "meaning", "respond_minutes")
            said = {name: self.cleaned_data[f"{severity}_{name}"] for name in names}
            terms.define_severity(self.organisation, by=by, severity=severity, **said)


class ClientsForm(forms.Form):
    """Whom the organisation serves."""

    names = NamesField(
        label="Clients",
        required=False,
        widget=forms.Textarea({"rows": 8}),
        help_text="One on each line: agencies, tenants, or other clients.",
    )

    def __init__(self, organisation: Organisation, data: Any = None) -> None:
        known = terms.clients(organisation.pk)
        super().__init__(data, initial={"names": known})
        cast(NamesField, self.fields["names"]).known = {client.name for client in known}
