"""The forms of roles: what one is and may, what it may in one place, and who stands in."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import DEEDS, SCOPED
from apps.accounts.pickers.form_fields import PickOne, let_choose
from apps.accounts.pickers.registry import picker

EVERYWHERE = [(right, deed.capitalize()) for right, deed in DEEDS.items()]
SOMEWHERE = [(right, deed.capitalize()) for right, deed in DEEDS.items() if right in SCOPED]
STANDING_IN = 3  # how many substitutes the form has room for


class RoleForm(forms.Form):
    """A role: its name, its duties, and what it may in the whole organisation."""

    name = forms.CharField(label="Name", max_length=120)
    duties = forms.CharField(
        label="Duties", max_length=2000, required=False, widget=forms.Textarea(attrs={"rows": 2}),
        help_text="One sentence that everybody understands at 3 a.m.",
    )  # fmt: skip
    rights = forms.MultipleChoiceField(
        label="May, everywhere here", required=False, choices=EVERYWHERE, widget=forms.CheckboxSelectMultiple
    )


class GrantForm(forms.Form):
    """What a role may in one service or one environment only."""

    place = PickOne(label="Where")
    rights = forms.MultipleChoiceField(
        label="May there", required=False, choices=SOMEWHERE, widget=forms.CheckboxSelectMultiple,
        help_text="Nothing ticked takes back what was given there.",
    )  # fmt: skip

    def __init__(self, person: Person, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        let_choose(self, place=picker("places", person))


class SubstitutesForm(forms.Form):
    """Who stands in, in order."""

    def __init__(self, role: Role, person: Person, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        people, named = picker("people", person), list(role.substitutes.values_list("person_id", flat=True))
        people.recall(named)
        for number, words in enumerate(("First", "Then", "At last")[:STANDING_IN]):
            name, initial = f"person_{number}", named[number] if number < len(named) else None
            self.fields[name] = PickOne(label=words, required=False, empty="Nobody", initial=initial)
            let_choose(self, **{name: people})

    @property
    def chosen(self) -> list[Person]:
        """The people, in order, without the gaps."""
        given = [self.cleaned_data[f"person_{number}"] for number in range(STANDING_IN)]
        return [person for person in given if person]
