"""The bulk import form: a file or pasted text, plus options that apply to all rows."""

from __future__ import annotations

from collections.abc import Mapping
from typing import cast

from django import forms
from django.core.files.uploadedfile import UploadedFile
from django.http import QueryDict
from django.utils.datastructures import MultiValueDict

from apps.accounts.models import Person
from apps.core.parsing.datetimes import DAY_FIRST, MONTH_FIRST
from apps.web.bulk_import.importer import Importer
from apps.web.bulk_import.preview import ImportPreview
from apps.web.bulk_import.table import MAX_SIZE_KB

DATE_ORDER_CHOICES = (("", ""), (DAY_FIRST, DAY_FIRST), (MONTH_FIRST, MONTH_FIRST))  # how to read 03/04/2026


class ImportForm(forms.Form):
    """Accepts an uploaded file or pasted text."""

    file = forms.FileField(label="File", required=False, allow_empty_file=True)
    text = forms.CharField(
        label="Or paste data",
        required=False,
        strip=False,
        widget=forms.Textarea({"class": "code", "rows": 8, "spellcheck": "false"}),
    )

    def __init__(
        self,
        kind: Importer,
        person: Person,
        data: QueryDict | None,
        files: MultiValueDict[str, UploadedFile] | None,
        initial: Mapping[str, object],
    ) -> None:
        """Adapt the file types and option fields to the importer `kind`."""
        super().__init__(data, files, initial=dict(initial))
        if self.is_bound:
            # The hidden `dates` field stores whether the day or the month comes first in the imported dates.
            # The user changes it by clicking a submit button named `order`.
            self.data = cast(QueryDict, self.data).copy()
            self.data["dates"] = self.data.get("order") or self.data.get("dates", "")

        accepted_types = ".csv,.tsv,.txt,text/csv,text/plain"
        formats = "CSV"
        if kind.accepts_calendars:
            accepted_types = f"{accepted_types},.ics,text/calendar"
            formats = "CSV, .ics"
        self.fields["file"].widget.attrs["accept"] = accepted_types
        self.fields["file"].help_text = f"{formats} or text in UTF-8, up to {MAX_SIZE_KB} KB."

        self.option_fields = dict(kind.get_option_fields(person))
        if kind.has_dates:
            self.option_fields["dates"] = forms.ChoiceField(
                choices=DATE_ORDER_CHOICES, required=False, widget=forms.HiddenInput
            )
        self.fields.update(self.option_fields)

    def clean(self) -> dict[str, object]:
        """Require a file or text, and reject an oversized file without reading it."""
        cleaned_data = super().clean() or {}
        file = cleaned_data.get("file")
        text = cleaned_data.get("text") or ""
        if file is None and not text.strip():
            raise forms.ValidationError("Choose a file or paste the data to import.")
        if file is not None and file.size > MAX_SIZE_KB * 1024:
            raise forms.ValidationError(
                f"“{file.name[:80]}” exceeds the {MAX_SIZE_KB} KB limit. Split it into smaller files."
            )
        return cleaned_data

    def read_content(self) -> bytes:
        file = self.cleaned_data.get("file")
        return file.read() if file is not None else str(self.cleaned_data["text"]).encode()

    def get_options(self) -> dict[str, object]:
        return {name: self.cleaned_data.get(name) for name in self.option_fields}


class ImportConfirmationForm(forms.Form):
    """The pressed button, and the digest of the text that was previewed."""

    import_action = forms.CharField(strip=False)
    previewed_digest = forms.CharField(strip=False)

    def confirms(self, preview: ImportPreview) -> bool:
        """Return whether the user chose to import, there are new rows, and the data is unchanged since the preview."""
        if not self.is_valid() or self.cleaned_data["import_action"] != "import":
            return False
        return bool(preview.new_rows) and self.cleaned_data["previewed_digest"] == preview.digest
