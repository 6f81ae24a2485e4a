"""Forms for creating and lifting freezes."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.models import Person
from apps.accounts.pickers.registry import get_picker
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.deployments import lifecycle
from apps.deployments.models import Environment, Freeze, Service
from apps.providers.views.forms import call_with_form_errors

FREEZE_TYPE_CHOICES = [
    ("rollbacks", "Rollbacks: no further changes are sent to any provider"),
    ("deployments", "Deployments: the deploy gate blocks pipelines"),
]


class FreezeForm(forms.Form):
    """The type, scope and reason of a new freeze."""

    stops = forms.ChoiceField(label="Freeze type", choices=FREEZE_TYPE_CHOICES, widget=forms.RadioSelect)
    where = PickerField(label="Scope", initial="organisation")
    reason = forms.CharField(max_length=2000, widget=forms.Textarea({"rows": 2}))

    def __init__(self, person: Person, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.person = person
        bind_pickers(self, where=get_picker("places-to-freeze", person))

    def create(self) -> Freeze | None:
        """Create the freeze, or add the errors to the form and return None."""
        target = self.cleaned_data["where"]
        return call_with_form_errors(
            self,
            lambda: lifecycle.freeze(
                self.person.organisation,
                by=self.person,
                stops=self.cleaned_data["stops"],
                scope=target if isinstance(target, str) else target._meta.model_name,
                service=target if isinstance(target, Service) else None,
                environment=target if isinstance(target, Environment) else None,
                reason=self.cleaned_data["reason"],
            ),
        )


class LiftFreezeForm(forms.Form):
    """The reason for lifting a freeze."""

    reason = forms.CharField(max_length=2000)
