"""The form that adds, changes or deletes one message template in a playbook's draft."""

from __future__ import annotations

from dataclasses import asdict
from urllib.parse import urlencode

from django import forms
from django.http import QueryDict

from apps.core.editing.matching import match_items
from apps.playbooks.definition.guidance import Message
from apps.playbooks.definition.vocabulary import Audience
from apps.playbooks.editor.draft_form import DraftForm
from apps.playbooks.editor.edit_text import read_document, set_fields
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH, MAX_TEXT_LENGTH
from apps.playbooks.models import Playbook

AUDIENCE_LABELS = {Audience.INTERNAL: "Team", Audience.STAKEHOLDER: "Stakeholders", Audience.PUBLIC: "Public"}
BLANK_MESSAGE = Message(name="", audience=Audience.INTERNAL, text="")


class MessageForm(DraftForm):
    """Edits the template at `index` in the base. An index past the last template adds one."""

    index = forms.IntegerField(required=False, widget=forms.HiddenInput)
    name = forms.CharField(label="Name", max_length=MAX_NAME_LENGTH)
    audience = forms.ChoiceField(label="Audience", choices=list(AUDIENCE_LABELS.items()))
    channel = forms.CharField(label="Slack channel", required=False, max_length=MAX_NAME_LENGTH)
    subject = forms.CharField(label="Subject", required=False, max_length=MAX_NAME_LENGTH)
    text = forms.CharField(
        label="Message", max_length=MAX_TEXT_LENGTH, widget=forms.Textarea(attrs={"class": "template-text"})
    )
    shown_fields = ("messages",)

    def __init__(
        self, playbook: Playbook, data: QueryDict | None, name: str | None = None, *, is_deletion: bool = False
    ) -> None:
        """Load the submitted template, or else the one called `name`, or else the first. If there is none, add one."""
        super().__init__(playbook, data)
        self.is_deletion = is_deletion
        for field in self.fields.values():
            field.required &= not is_deletion
        templates = self.definition.messages
        posted_index = self.data.get("index")
        matches = (
            index
            for index, message in enumerate(templates)
            if (str(index) == posted_index if posted_index else name in (None, message.name))
        )
        self.position = next(matches, len(templates))
        self.is_new = self.position == len(templates)
        self.saved = BLANK_MESSAGE if self.is_new else templates[self.position]
        self.initial.update({key: value.strip() for key, value in asdict(self.saved).items()}, index=self.position)
        self.fields["name"].widget.attrs["autofocus"] = self.is_new
        path = f"messages[{self.position}]"
        # A duplicate name is reported on the later template, which may be another one.
        self.field_by_path = {"messages": "name"} | {f"{path}.{key}": key for key in asdict(self.saved)}

    @property
    def message(self) -> Message:
        """The template as it is entered, which need not be valid."""
        values = {key: str(self[key].value() or "").replace("\r\n", "\n").strip() for key in asdict(self.saved)}
        audience = values.pop("audience")
        return Message(audience=Audience(audience) if audience in AUDIENCE_LABELS else Audience.INTERNAL, **values)

    def apply(self) -> str:
        rows = read_document(self.base_content).get("messages") or []
        row = {} if self.is_new else rows[self.position]
        # Unchanged fields keep their YAML formatting.
        entered = asdict(self.message).items()
        row |= {key: str(value) for key, value in entered if self.is_new or value != self.initial[key]}
        row = {key: value for key, value in row.items() if value != ""}
        rows[self.position : self.position + 1] = [] if self.is_deletion else [row]
        return set_fields(self.base_content, {"messages": rows})

    def get_url(self) -> str:
        """Return this template's page under its saved name, which someone else may have changed."""
        if self.is_deletion:
            return "?" + urlencode({"playbook": self.playbook.slug})
        own, saved = (read_document(text).get("messages") or [] for text in (self.own_content, self.saved_content))
        index = match_items(own, saved).get(self.position)
        name = self.message.name if index is None else saved[index]["name"]
        return "?" + urlencode({"playbook": self.playbook.slug, "template": name})
