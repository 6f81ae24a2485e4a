"""Fields of forms for what people type. They are texts to the browser: a field for numbers turns 1h30 into 130."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.parsing import Unreadable, durations


class LengthField(forms.IntegerField):
    """Minutes, or another unit, as a number or as 1h30."""

    widget = forms.TextInput({"autocomplete": "off"})

    def __init__(self, *, unit: str = "minutes", **kwargs: Any) -> None:
        self.unit = unit
        super().__init__(**kwargs)

    def to_python(self, value: Any) -> int | None:
        """Return the whole units."""
        if value in self.empty_values or isinstance(value, int):
            return super().to_python(value)
        try:
            return durations.length_in(self.unit, str(value))
        except Unreadable as problem:
            raise forms.ValidationError(str(problem), code="invalid") from None
