"""What people fill in about who is on call."""

from __future__ import annotations

from datetime import date, time
from typing import Any, cast

from django import forms
from django.utils import timezone

from apps.accounts.local_times import ClockField
from apps.accounts.models import Organisation, Role, Rotation
from apps.accounts.on_call.schedule import rhythm_of, shift_at
from apps.accounts.pickers.form_fields import PickOne, let_choose
from apps.accounts.pickers.picker import Picker

ROOM = 3  # how many more people the form has room for
RHYTHMS = ((7, "every week"), (1, "every day"), (14, "every two weeks"))
ROLES = {"primary": "on-call-engineer", "secondary": "on-call-engineer", "manager": "engineering-manager"}


class RotationForm(forms.Form):
    """Who takes turns, in which order, and when they hand over."""

    role = forms.ModelChoiceField(
        label="Is called when a rule names",
        queryset=Role.objects.none(),
        required=False,
        empty_label="no role",
        help_text="Then only who is on call is woken, not everybody who holds the role.",
    )
    days = forms.TypedChoiceField(label="They hand over", choices=RHYTHMS, coerce=int)
    hands_over_at = forms.TimeField(
        label="At", initial=time(9), widget=forms.TimeInput({"type": "time"}, format="%H:%M")
    )
    first_day = forms.DateField(
        label="The turn of the first begins on",
        required=False,
        widget=forms.DateInput({"type": "date"}, format="%Y-%m-%d"),
        help_text="Empty: today.",
    )
    time_zone = forms.CharField(label="Time zone", max_length=64, required=False)

    def __init__(
        self, organisation: Organisation, duty: str, rotation: Rotation | None, people: Picker, data: Any = None
    ) -> None:
        order: list[Any] = []
        initial: dict[str, Any] = {"time_zone": organisation.time_zone}
        if rotation:
            names = ("role", "days", "hands_over_at", "time_zone")
            initial = {name: getattr(rotation, name) for name in names}
            order, initial["first_day"] = _from_now(rotation)
        roles = Role.objects.filter(organisation=organisation).order_by("name")
        if rotation is None:
            initial["role"] = next((role for role in roles if role.slug == ROLES[duty]), None)
        super().__init__(data, initial=initial, auto_id=f"{duty}_%s")
        cast(forms.ModelChoiceField, self.fields["role"]).queryset = roles
        days = cast(forms.TypedChoiceField, self.fields["days"])
        if rotation and rotation.days not in dict(RHYTHMS):
            days.choices = [*RHYTHMS, (rotation.days, f"every {rotation.days} days")]
        people.recall(order)
        for place in range(len(order) + ROOM):
            name, label = f"person_{place}", f"{place + 1}." if place else "First"
            turn = order[place] if place < len(order) else None
            self.fields[name] = PickOne(label=label, required=False, empty="nobody", initial=turn)
            let_choose(self, **{name: people})
        self.order_fields([name for name in self.fields if name.startswith("person_")])

    def given(self) -> dict[str, Any]:
        """Return what the rotation is set to; a person who was chosen twice takes one turn."""
        given = dict(self.cleaned_data)
        chosen = [given.pop(name) for name in self.fields if name.startswith("person_")]
        return {**given, "people": list(dict.fromkeys(person for person in chosen if person))}


def _from_now(rotation: Rotation) -> tuple[list[Any], date]:
    """Return the order beginning with whose turn it is, and when that began: to save it changes nobody's turn."""
    people = [turn.person_id for turn in rotation.turns.all()]
    shift = shift_at(rhythm_of(rotation), timezone.now())
    first = shift.number % len(people) if people else 0
    return people[first:] + people[:first], shift.starts_at.date()


class CoverForm(forms.Form):
    """Who is on call out of turn, and from when until when."""

    person = PickOne(label="Who")
    starts_at = ClockField(label="From", ahead=True)
    ends_at = ClockField(label="Until", ahead=True, help_text="Both in your time zone.")
    reason = forms.CharField(label="Why", max_length=200, required=False)

    def __init__(self, rotation: Rotation, people: Picker, data: Any = None) -> None:
        super().__init__(data, auto_id=f"cover_{rotation.duty}_%s")
        let_choose(self, person=people)
