"""What people write in a postmortem, and what is to be done afterwards."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.local_times import ClockField
from apps.accounts.models import Person
from apps.accounts.pickers.form_fields import PickOne, let_choose
from apps.accounts.pickers.registry import picker
from apps.incidents.models import Incident
from apps.postmortems.lifecycle import LONGEST, TIMELINE
from apps.postmortems.meeting import usual_time
from apps.postmortems.models import TEXTS, Wording
from apps.postmortems.public_version import SECTIONS, USUAL

MOST_NUMBER = 2**31 - 1
HINTS = {
    "summary": "For somebody who was not there.",
    "impact": "Who could not do what, for how long, and what was lost.",
    "causes": "Why did it fail? What did testing miss? How did it pass the CI/CD gates?",
    "went_well": "Keep it.",
    "went_badly": "Change it: each line deserves a task.",
}


class ReadForm(forms.Form):
    """Which revision somebody has read."""

    number = forms.IntegerField(min_value=1, max_value=MOST_NUMBER)


class WordingForm(forms.Form):
    """The texts, and the events that are told. `based_on` is the revision that its writer had before them."""

    based_on = forms.IntegerField(widget=forms.HiddenInput, min_value=1, max_value=MOST_NUMBER)
    chosen = forms.TypedMultipleChoiceField(required=False, coerce=int, widget=forms.CheckboxSelectMultiple)

    def __init__(self, data: Any, *, wording: Wording, numbers: list[int]) -> None:
        now = {name: getattr(wording, name) for name in (*TEXTS, TIMELINE)}
        super().__init__(data, initial={**now, "based_on": wording.number})
        for name, title in TEXTS.items():
            rows = 3 if name == "impact" else 6
            self.fields[name] = forms.CharField(
                label=title, required=False, max_length=LONGEST, widget=forms.Textarea(attrs={"rows": rows}),
                help_text=HINTS[name],
            )  # fmt: skip
        field = self.fields[TIMELINE]
        assert isinstance(field, forms.TypedMultipleChoiceField)
        field.choices = [(number, str(number)) for number in numbers]

    @property
    def texts(self) -> list[forms.BoundField]:
        """The fields for words."""
        return [self[name] for name in TEXTS]

    @property
    def told(self) -> set[str]:
        """The numbers of the events that are ticked, as text."""
        return {str(number) for number in self[TIMELINE].value() or []}


class OutsideForm(forms.Form):
    """Which sections readers outside get."""

    sections = forms.MultipleChoiceField(
        label="Sections", choices=list(SECTIONS.items()), initial=USUAL, widget=forms.CheckboxSelectMultiple
    )


class MeetingForm(forms.Form):
    """When people talk about it."""

    starts_at = ClockField(label="Begins", ahead=True, help_text="In your time zone. It lasts an hour.")

    def __init__(self, data: Any = None, *, incident: Incident) -> None:
        super().__init__(data, initial={"starts_at": usual_time(incident)}, auto_id="meeting_%s")


class TaskForm(forms.Form):
    """One thing to do, whose job it is, and until when."""

    text = forms.CharField(label="What is to be done", max_length=500, widget=forms.Textarea(attrs={"rows": 2}))
    owner = PickOne(label="Who does it", empty="Choose somebody")
    due_on = forms.DateField(label="Until", widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    tracked = forms.BooleanField(label="Make an issue in the tracker too", required=False)

    def __init__(self, *args: Any, person: Person, tracker: bool, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        let_choose(self, owner=picker("people", person))
        if not tracker:
            del self.fields["tracked"]
