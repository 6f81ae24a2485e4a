"""Forms for creating and lifting freezes."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.core.local_times import LocalDateTimeField
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.deployments.freezes import FreezeScheduleForm, start_freeze
from apps.deployments.models import Environment, Freeze, Service
from apps.providers.views import call_with_form_errors
from apps.web.pickers import get_picker

FREEZE_TYPE_CHOICES = [
    ("rollbacks", "Rollbacks: no further changes are sent to any provider"),
    ("deployments", "Deployments: the deploy gate blocks pipelines"),
]


class FreezeForm(FreezeScheduleForm):
    """The type, scope, reason and schedule of a new freeze."""

    stops = forms.ChoiceField(label="Freeze type", choices=FREEZE_TYPE_CHOICES, widget=forms.RadioSelect)
    scope = PickerField(label="Scope", initial="organisation")
    reason = forms.CharField(max_length=2000, widget=forms.Textarea({"rows": 2}))

    def __init__(self, person: Person, data: QueryDict | None = None, initial: dict[str, str] | None = None) -> None:
        super().__init__(data, initial=initial, default_zone=person.organisation.time_zone)
        self.person = person
        bind_pickers(self, scope=get_picker("places-to-freeze", person))

    def create(self) -> Freeze | None:
        """Create the freeze, or add the errors to the form and return None."""
        target = self.cleaned_data["scope"]  # a service, an environment, or the name of a wider scope
        return call_with_form_errors(
            self,
            lambda: start_freeze(
                self.person.organisation,
                by=self.person,
                stops=self.cleaned_data["stops"],
                scope=target if isinstance(target, str) else target._meta.model_name,
                service=target if isinstance(target, Service) else None,
                environment=target if isinstance(target, Environment) else None,
                reason=self.cleaned_data["reason"],
                schedule=self.get_schedule(),
            ),
        )


class LiftFreezeForm(forms.Form):
    """The reason for lifting a freeze and, if it recurs, how much of it to lift."""

    reason = forms.CharField(max_length=2000)
    series = forms.BooleanField(required=False)
    occurrence = LocalDateTimeField(ahead=True, required=False)
