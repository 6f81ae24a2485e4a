"""Forms for a status update, and for the incident page's composer, which also writes internal notes."""

from __future__ import annotations

from functools import cached_property

from django import forms
from django.core.files.uploadedfile import UploadedFile
from django.http import QueryDict
from django.utils.datastructures import MultiValueDict

from apps.accounts.models import Person
from apps.core.exceptions import PermissionResult
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.states import IncidentState
from apps.incidents.views import NoteForm
from apps.status_pages.permissions import may_post_update, may_write_update
from apps.status_pages.updates.lifecycle import MAX_SUBJECT_LENGTH
from apps.status_pages.updates.run_status import describe_phase
from apps.timeline.models import Visibility

AUDIENCE_CHOICES = (
    (Visibility.STAKEHOLDER, "Stakeholders (stakeholder page)"),
    (Visibility.PUBLIC, "Public (status page)"),
    (Visibility.INTERNAL, "Team (timeline only)"),
)
OTHER_AUDIENCE_CHOICES = (
    (Visibility.INTERNAL, "Team"),
    (Visibility.STAKEHOLDER, "Stakeholders"),
    (Visibility.PUBLIC, "Public"),
)
NEXT_UPDATE_CHOICES = (
    ("15", "In 15 minutes"),
    ("5", "In 5 minutes"),
    ("30", "In 30 minutes"),
    ("60", "In 1 hour"),
    ("", "Not scheduled"),
)
NOTE = "note"
COMPOSER_AUDIENCE_CHOICES = (  # narrowest first
    (NOTE, "Internal note"),
    (Visibility.INTERNAL, "Team update"),
    (Visibility.STAKEHOLDER, "Stakeholder update"),
    (Visibility.PUBLIC, "Public update"),
)
AUDIENCES = [audience for audience, _ in COMPOSER_AUDIENCE_CHOICES]


class UpdateForm(forms.Form):
    """A status update: text, audience, phase and time of the next update."""

    audience = forms.ChoiceField(label="Audience", choices=AUDIENCE_CHOICES)
    other_audiences = forms.MultipleChoiceField(
        label="Also send to", required=False, choices=OTHER_AUDIENCE_CHOICES, widget=forms.CheckboxSelectMultiple
    )
    subject = forms.CharField(label="Subject", required=False, max_length=MAX_SUBJECT_LENGTH)
    text = forms.CharField(
        label="Message",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 4}),
        help_text="In up to three sentences, describe the impact, your response and any action users need to take.",
    )
    phase = forms.ChoiceField(
        label="Phase", required=False, choices=[("", "Current incident state"), *IncidentState.choices]
    )
    next_update_minutes = forms.TypedChoiceField(
        label="Next update", required=False, choices=NEXT_UPDATE_CHOICES, initial="15", coerce=int, empty_value=None
    )
    channel = forms.CharField(
        label="Chat channel",
        required=False,
        max_length=80,
        help_text="Team updates only. Leave blank to post only to the timeline.",
    )
    announces_data_loss = forms.BooleanField(required=False, widget=forms.HiddenInput)  # set by the draft


class ComposerForm(UpdateForm):
    """The fields of a status update and of a note. `audience` selects which of them apply."""

    audience = forms.ChoiceField(label="Audience", choices=COMPOSER_AUDIENCE_CHOICES, widget=forms.RadioSelect)
    text = forms.CharField(
        label="Message",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 1, "placeholder": "Add a note for responders"}),
    )
    occurred_at = NoteForm.base_fields["occurred_at"]

    def __init__(
        self,
        data: QueryDict | None = None,
        files: MultiValueDict[str, UploadedFile] | None = None,
        *,
        incident: Incident,
        person: Person,
        audience: str = "",
    ) -> None:
        """Work out what the person may post, and preselect `audience` if it is valid."""
        super().__init__(data, files, auto_id="composer_%s")
        self.incident = incident
        self.may_add_note = may_lead(person, incident)
        self.may_post_update = may_write_update(person, incident, Visibility.INTERNAL)
        self.may_write_to_stakeholders = may_write_update(person, incident)
        self.may_post_publicly = may_post_update(person, incident)
        if audience not in AUDIENCES:
            # Default to an internal note (the pseudo-audience NOTE), unless the person may only post status updates.
            may_only_post_updates = self.may_post_update and not self.may_add_note
            audience = Visibility.STAKEHOLDER if may_only_post_updates else NOTE
        text = "" if audience == NOTE else self.default_update_text
        self.initial = {"audience": audience, "text": text}
        if incident.resolved_at:
            self.initial["next_update_minutes"] = ""  # none can be scheduled

    @cached_property
    def default_update_text(self) -> str:
        """The suggested text of the incident's first update. Empty once it has one."""
        return "" if self.incident.updates.exists() else describe_phase(self.incident)

    @property
    def is_note(self) -> bool:
        return self["audience"].value() == NOTE

    @property
    def permission(self) -> PermissionResult:
        """Whether the user may write for the selected audience."""
        return self.may_add_note if self.is_note else self.may_post_update

    @property
    def requested_template(self) -> str | None:
        """The message template to insert, "" to list the templates, or None if the message was submitted."""
        return self.data.get("template")

    def clean(self) -> None:
        if self["audience"].value() != Visibility.INTERNAL:
            self.cleaned_data["channel"] = ""  # the field is hidden
        if not self.is_note:
            self.errors.pop("occurred_at", None)  # only notes show this field, so ignore its errors for a status update
            if self.files:
                self.add_error(None, "Only internal notes can have attachments. Nothing was posted.")
