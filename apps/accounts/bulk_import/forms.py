"""The form of a list: a file or its text, and what holds for all of its rows."""

from __future__ import annotations

from typing import Any, cast

from django import forms
from django.http import QueryDict

from apps.accounts.bulk_import.kinds import Kind
from apps.accounts.bulk_import.table import LARGEST_KB
from apps.accounts.parsing.datetimes import DAY_FIRST, MONTH_FIRST

ORDERS = (("", ""), (DAY_FIRST, DAY_FIRST), (MONTH_FIRST, MONTH_FIRST))  # what comes first in 03/04/2026


class ListForm(forms.Form):
    """A list as a file or pasted."""

    file = forms.FileField(label="A file", required=False, allow_empty_file=True)
    text = forms.CharField(
        label="Or paste it here",
        required=False,
        strip=False,
        widget=forms.Textarea({"class": "code", "rows": 8, "spellcheck": "false"}),
    )

    def __init__(self, kind: Kind, person: Any, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if self.is_bound:  # the text and the choices go on with the page, changed by what was pressed there
            self.data = cast(QueryDict, self.data).copy()
            self.data["dates"] = self.data.get("order") or self.data.get("dates", "")
        ending = ".csv,.tsv,.txt,text/csv,text/plain"
        self.fields["file"].widget.attrs["accept"] = f"{ending},.ics,text/calendar" if kind.takes_calendars else ending
        self.fields["file"].help_text = f"CSV{', .ics' if kind.takes_calendars else ''} or text, up to {LARGEST_KB} KB."
        self.chosen = dict(kind.choices(person))
        if kind.has_days:
            self.chosen["dates"] = forms.ChoiceField(choices=ORDERS, required=False, widget=forms.HiddenInput)
        self.fields.update(self.chosen)

    def clean(self) -> dict[str, Any]:
        """One of both is needed; what is too large is not read at all."""
        given = super().clean() or {}
        file = given.get("file")
        if file is None and not (given.get("text") or "").strip():
            raise forms.ValidationError("Choose a file, or paste the list.")
        if file is not None and file.size > LARGEST_KB * 1024:
            raise forms.ValidationError(f"“{file.name[:80]}” is larger than {LARGEST_KB} KB. Split it.")
        return given

    def data_given(self) -> bytes:
        """Return the bytes of the file, or of the text."""
        file = self.cleaned_data.get("file")
        return file.read() if file is not None else str(self.cleaned_data["text"]).encode()

    def options(self) -> dict[str, Any]:
        """Return what was chosen for all rows."""
        return {name: self.cleaned_data.get(name) for name in self.chosen}
