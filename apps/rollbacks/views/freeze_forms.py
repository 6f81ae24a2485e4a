"""Forms for creating and lifting freezes."""

from __future__ import annotations

from functools import cached_property

from django import forms
from django.http import QueryDict
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.local_times import LocalDateTimeField
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.deployments.freezes import FreezeScheduleForm, get_lift_warning, start_freeze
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
    scope = PickerField(label="Scope")
    reason = forms.CharField(max_length=2000, widget=forms.Textarea({"rows": 2}))
    was_warned = forms.BooleanField(required=False)  # the page showed `lift_warning`

    def __init__(self, person: Person, data: QueryDict | None = None, initial: dict[str, str] | None = None) -> None:
        super().__init__(data, initial=initial, default_zone=person.organisation.time_zone)
        self.person = person
        picker = get_picker("places-to-freeze", person)
        bind_pickers(self, scope=picker)
        if picker.get_by_value("organisation"):
            self.fields["scope"].initial = "organisation"

    @cached_property
    def lift_warning(self) -> str:
        """Why the user could not have this freeze lifted. Until the form is valid, assume the default scope."""
        return get_lift_warning(self._build_freeze(), self.person)

    def create(self) -> Freeze | None:
        """Create the freeze. Return None if the form has errors, or the user must first see `lift_warning`."""
        freeze = self._build_freeze()
        if not self.cleaned_data["was_warned"] and self.lift_warning:
            return None
        return call_with_form_errors(
            self,
            lambda: start_freeze(
                self.person.organisation,
                by=self.person,
                stops=freeze.stops,
                scope=freeze.scope,
                service=freeze.service,
                environment=freeze.environment,
                reason=self.cleaned_data["reason"],
                schedule=self.get_schedule(),
            ),
        )

    def _build_freeze(self) -> Freeze:
        """Return an unsaved freeze of the selected type and scope."""
        values = self.cleaned_data if self.is_valid() else {}
        target = values.get("scope", "organisation")  # a service, an environment, or the name of a wider scope
        return Freeze(
            organisation=self.person.organisation,
            created_by=self.person,
            created_at=timezone.now(),
            stops=values.get("stops", "rollbacks"),
            scope=target if isinstance(target, str) else target._meta.model_name,
            service=target if isinstance(target, Service) else None,
            environment=target if isinstance(target, Environment) else None,
        )


class LiftFreezeForm(forms.Form):
    """The reason for lifting a freeze and, if it recurs, how much of it to lift."""

    reason = forms.CharField(max_length=2000)
    series = forms.BooleanField(required=False)
    occurrence = LocalDateTimeField(ahead=True, required=False)
    break_glass = forms.BooleanField(required=False)
