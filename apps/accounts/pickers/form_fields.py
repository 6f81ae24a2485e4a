"""The fields of forms with which people choose one of many, or several people."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django import forms
from django.core.exceptions import ValidationError

from apps.accounts.parsing.name_lists import words_of
from apps.accounts.parsing.whitespace import shown
from apps.accounts.pickers.picker import SHOWN, Choice, Picker
from apps.accounts.pickers.widgets import PickerBox, SeveralBox

MOST = 100  # as many as are chosen in one field


class PickOne(forms.Field):
    """One of what a picker offers: the value of a choice, or its name as somebody types it.

    `empty` is what no choice is called, None where there has to be one. The result is the thing itself, or with
    `by_value` the text that the form sent for it.
    """

    widget = PickerBox

    def __init__(self, *, empty: str | None = None, by_value: bool = False, **more: Any) -> None:
        super().__init__(**more)
        self.widget.empty, self.by_value = empty, by_value

    @property
    def picker(self) -> Picker:
        """What is offered."""
        return self.widget.picker

    @picker.setter
    def picker(self, picker: Picker) -> None:
        self.widget.picker = picker

    def prepare_value(self, value: Any) -> Any:
        """Let a form begin with a row as well as with its key."""
        return getattr(value, "pk", value)

    def clean(self, value: Any) -> Any:
        """Return what is meant. Raises ValidationError, and then the field shows what could have been meant."""
        given = [one for one in value or [] if one]
        if not given:
            self.validate(None)
            return "" if self.by_value else None
        choice = self._meant(given[0], given[1:])
        return choice.value if self.by_value else choice.thing

    def _meant(self, typed: str, ticked: Iterable[str]) -> Choice:
        """Return the choice that was typed, or the one that was ticked below a text that can mean several."""
        found = self.picker.meant(typed)
        if isinstance(found, Choice):
            return found
        if among := [one for one in found if one.value in ticked]:
            return among[0]
        self.widget.unclear = found[:SHOWN]
        raise ValidationError(why_unclear(self.picker, typed, found))


class PickSeveral(forms.Field):
    """Several of what a picker offers. What is typed besides the ticks may name more than one, with commas between.

    The result is a list of what `PickOne` returns.
    """

    widget = SeveralBox

    def __init__(self, *, by_value: bool = False, **more: Any) -> None:
        super().__init__(**more)
        self.by_value = by_value

    @property
    def picker(self) -> Picker:
        """What is offered."""
        return self.widget.picker

    @picker.setter
    def picker(self, picker: Picker) -> None:
        self.widget.picker = picker

    def prepare_value(self, value: Any) -> Any:
        """Let a form begin with rows as well as with their keys."""
        return [getattr(one, "pk", one) for one in value or []]

    def clean(self, value: Any) -> list[Any]:
        """Return each thing once. Raises ValidationError for the first name that does not tell one of them."""
        chosen: dict[str, Any] = {}
        names = [name for typed in value or [] for name in words_of(typed)]
        if len(names) > MOST:
            raise ValidationError(f"Choose at most {MOST}, and the others afterwards.")
        for name in names:
            found = self.picker.meant(name)
            if isinstance(found, Choice):
                chosen[found.value] = found.value if self.by_value else found.thing
            elif not {one.value for one in found} & set(names):  # else it is ticked which one is meant
                self.widget.unclear = found[:SHOWN]
                raise ValidationError(why_unclear(self.picker, name, found))
        self.validate(chosen)
        return list(chosen.values())


def let_choose(form: forms.Form, **pickers: Picker) -> None:
    """Say what the fields of a form offer."""
    for name, picker in pickers.items():
        form.fields[name].picker = picker  # type: ignore[attr-defined]


def why_unclear(picker: Picker, typed: str, found: list[Choice]) -> str:
    """Return why a name does not tell which one is meant."""
    if not found:
        return f"There is no {picker.one} “{shown(typed)}” that you can choose."
    if len(found) == 1:
        return f"There is no {picker.one} “{shown(typed)}”. Do you mean {found[0].text}?"
    more = " Write more of the name if it is not among these." if len(found) > SHOWN else ""
    return f"“{shown(typed)}” can mean more than one {picker.one}. Choose which.{more}"
