"""What people choose to have counted, and what they aim at."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django import forms

from apps.accounts.pickers.form_fields import PickOne, let_choose
from apps.accounts.pickers.registry import picker
from apps.accounts.visibility import inside_of
from apps.incidents.models import Severity
from apps.metrics.goals import Aim
from apps.metrics.measures import MEASURES
from apps.metrics.selection import PRACTICE, PRODUCTION, Chosen, choose
from apps.timeline.exceptions import Unacceptable

PLACES = [(PRODUCTION, "In production"), (PRACTICE, "Practice elsewhere")]


class ChosenForm(forms.Form):
    """The period, and what narrows it. An unknown value narrows nothing; an impossible period and a name are said."""

    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    until = forms.DateField(label="Until", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    of = forms.ChoiceField(label="What happened", required=False, choices=PLACES)
    service = PickOne(label="Service", required=False, empty="Any service", by_value=True)
    severity = forms.ChoiceField(label="Severity", required=False, choices=[("", "Any severity"), *Severity.choices])
    playbook = PickOne(label="Playbook", required=False, empty="Any playbook", by_value=True)

    def __init__(self, data: Mapping[str, Any], *, person: Any) -> None:
        super().__init__(data)
        self.person = person
        let_choose(self, service=picker("services", person), playbook=picker("playbooks-of-all-times", person))

    def chosen(self) -> Chosen:
        """Return what is to be counted."""
        self.is_valid()
        given = self.cleaned_data
        organisation, sight = self.person.organisation, inside_of(self.person)
        try:
            found = choose(organisation, sight, given)
        except Unacceptable as refusal:
            self.add_error("since", refusal.message)
            found = choose(organisation, sight, {**given, "since": None, "until": None})
        unclear = {name: self.data.get(name) for name in ("service", "playbook") if name in self.errors}
        period = {"since": found.since.isoformat(), "until": found.until.isoformat()}
        self.data = {**given, **unclear, **period}  # what is shown
        return found


class TargetsForm(forms.Form):
    """A number for each measure. An empty one is what is usual."""

    def __init__(self, data: Mapping[str, Any] | None, *, aims: Mapping[str, Aim]) -> None:
        own = {name: aim.value for name, aim in aims.items() if aim.whose == "yours"}
        super().__init__(data, initial=own)
        for measure in MEASURES:
            unit = "minutes" if measure.is_time else "percent"
            self.fields[measure.name] = forms.FloatField(
                label=f"{measure.title}, in {unit}", required=False, help_text=f"Usually {measure.usual:g}."
            )
