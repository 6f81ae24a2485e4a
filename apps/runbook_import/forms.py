"""Forms for uploading a document and for the author's choices about it."""

from __future__ import annotations

import re

from django import forms
from django.http import QueryDict

from apps.runbook_import.lifecycle import ChoiceChanges
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.text.source import MAX_DOCUMENT_BYTES

PRESELECTED = "preselected"  # the option that returns a section to its preselected role
ROLE_FIELD_RE = re.compile(r"role-([0-9]{1,5})")
DRAFT_KEYS_PATTERN = r"^[0-9]{1,5}(?: [0-9]{1,5})*$"
SIZE_LIMIT_ATTRIBUTES = {
    "data-max-bytes": MAX_DOCUMENT_BYTES,
    "data-too-large": "The document exceeds the 256 KB limit. Split it or remove embedded images.",
}


class DocumentForm(forms.Form):
    """A document to import, uploaded or pasted."""

    file = forms.FileField(
        label="File",
        required=False,
        allow_empty_file=True,
        help_text="Markdown or plain text in UTF-8, up to 256 KB and 5,000 lines.",
        widget=forms.FileInput(
            attrs={"accept": ".md,.markdown,.txt,text/markdown,text/plain", **SIZE_LIMIT_ATTRIBUTES}
        ),
    )
    text = forms.CharField(
        label="Or paste the text",
        required=False,
        strip=False,
        widget=forms.Textarea(attrs={"class": "code", "rows": 16, "spellcheck": "false", **SIZE_LIMIT_ATTRIBUTES}),
    )

    def clean(self) -> None:
        """Require a file or text, and reject an oversized file without reading it."""
        file = self.cleaned_data.get("file")
        text = self.cleaned_data.get("text") or ""
        is_empty = file is None and not text.strip()
        if is_empty and not self.errors:
            raise forms.ValidationError("Choose a file or paste the document text.")
        if file is not None and file.size > MAX_DOCUMENT_BYTES:
            raise forms.ValidationError(
                f"“{file.name[:80]}” exceeds the 256 KB limit. Nothing was saved. Split the document into smaller "
                "files."
            )

    @property
    def file_name(self) -> str:
        file = self.cleaned_data.get("file")
        return "" if file is None else file.name

    def read(self) -> bytes:
        """Return the uploaded or pasted document."""
        file = self.cleaned_data.get("file")
        if file is None:  # browsers submit line breaks as CRLF, which must not count towards the size limit
            return self.cleaned_data["text"].replace("\r\n", "\n").encode()
        return file.read()


class CorrectionForm(forms.Form):
    """An import correction: `12 step` reclassifies the block that starts at line 12 as a step."""

    correction = forms.RegexField(r"^[0-9]{1,5} [a-z0-9_.]{1,60}$")
    confirm = forms.BooleanField(required=False)  # required for a destructive offer

    def get_changes(self) -> ChoiceChanges:
        """Return the correction. The form must be valid."""
        line, _, correction = self.cleaned_data["correction"].partition(" ")
        return ChoiceChanges(corrections={int(line): correction}, allows_destructive=self.cleaned_data["confirm"])


class ChoicesForm(forms.Form):
    """Choices about a document. `answers` lists `ID=ANSWER` pairs, and `role-12` is the role of the section at line 12.

    Without JavaScript, every role is submitted, so a role that equals its `initial-role-12` is ignored.
    """

    answers = forms.RegexField(r"^[^ =]+=[^ =]+(?: [^ =]+=[^ =]+)*$", required=False)
    discard = forms.RegexField(DRAFT_KEYS_PATTERN, required=False)
    restore = forms.RegexField(DRAFT_KEYS_PATTERN, required=False)

    def __init__(self, data: QueryDict) -> None:
        """Add a field for each section of the imported document whose role the user changed.

        The field `role-12` says how to import the section at line 12. `PRESELECTED` restores the section's default.
        """
        super().__init__(data)
        self.role_lines: dict[str, int] = {}  # the section's line number, by field name
        for field_name in data:
            match = ROLE_FIELD_RE.fullmatch(field_name)
            if match and data[field_name] != data.get(f"initial-{field_name}"):
                self.role_lines[field_name] = int(match[1])
        choices = [(value, value) for value in (*Role, PRESELECTED)]
        self.fields |= {name: forms.ChoiceField(choices=choices) for name in self.role_lines}

    def get_changes(self) -> ChoiceChanges:
        """Return the user's changes to how a runbook is converted to draft playbooks. The form must be valid."""
        values = self.cleaned_data
        section_roles = {}  # what each section is imported as, such as a procedure, by its line number
        for field_name, section_line in self.role_lines.items():
            role = values[field_name]
            # None restores the section's default.
            section_roles[section_line] = None if role == PRESELECTED else Role(role)
        answer_pairs = [pair.split("=") for pair in values["answers"].split(" ") if pair]  # "ID=ANSWER ID=ANSWER"
        return ChoiceChanges(
            roles=section_roles,
            answers=dict(answer_pairs),
            discard=[int(draft_key) for draft_key in values["discard"].split()],
            restore=[int(draft_key) for draft_key in values["restore"].split()],
        )
