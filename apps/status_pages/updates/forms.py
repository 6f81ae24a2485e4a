"""The form of the incident page's composer, which writes status updates and internal notes."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, cast
from uuid import UUID

from django import forms
from django.core.files.uploadedfile import UploadedFile
from django.http import QueryDict
from django.utils.datastructures import MultiValueDict
from django.utils.text import normalize_newlines

from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.clock import database_now
from apps.core.exceptions import PermissionResult
from apps.core.ids import new_id
from apps.incidents.impact import copy_for_viewer, get_environment_ids
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.states import IncidentState
from apps.incidents.views import NoteForm, ResolveForm
from apps.playbooks.definition import escape_reserved
from apps.status_pages.models import Update
from apps.status_pages.permissions import may_post_update, may_write_update
from apps.status_pages.status_labels import DATA_LOSS_NOTICE, INSTRUCTIONS
from apps.status_pages.updates import approval, data_loss
from apps.status_pages.updates.deadline import NOT_SCHEDULED, get_default_interval, get_next_update_at
from apps.status_pages.updates.instructions import collect_notices, filter_withdrawable, get_instructing_updates
from apps.status_pages.updates.lifecycle import (
    MAX_CHANNEL_LENGTH,
    MAX_SUBJECT_LENGTH,
    MAX_TEXT_LENGTH,
    NARROWEST_FIRST,
    resolve_audiences,
    select_phase,
)
from apps.status_pages.updates.message_templates import MessageTemplate
from apps.status_pages.updates.posting import AUDIENCE_LABELS
from apps.status_pages.updates.resolution import describe_cancelled_runs, find_resolution_audience, get_resolution_text
from apps.status_pages.updates.run_status import describe_phase
from apps.status_pages.updates.variables import fill_update
from apps.timeline.models import Visibility
from rollback_portal.text import format_count

AUDIENCE_CHOICES = (
    (Visibility.INTERNAL, "Team"),
    (Visibility.STAKEHOLDER, "Stakeholders"),
    (Visibility.PUBLIC, "Public"),
)
INTERVAL_MINUTES = (5, 15, 30, 60)
UPDATE_FIELDS = ("text", "instructions", "data_loss_notice", "subject", "phase", "next_update_minutes", "channel")
RESOLUTION_TEXTS = ("text", "subject", "instructions", "data_loss_notice")


class ComposerForm(forms.Form):
    """A status update for the selected audiences, or an internal note if none is selected."""

    audience = forms.MultipleChoiceField(label="Send to", required=False, choices=AUDIENCE_CHOICES)
    text = forms.CharField(
        label="Message",
        max_length=MAX_TEXT_LENGTH,
        widget=forms.Textarea(attrs={"rows": 1, "placeholder": "Write a note or update"}),
    )
    instructions = forms.CharField(
        label=INSTRUCTIONS,
        required=False,
        max_length=MAX_TEXT_LENGTH,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Shown above the updates until it is withdrawn or the incident is resolved.",
    )
    data_loss_notice = forms.CharField(
        label=DATA_LOSS_NOTICE,
        required=False,
        max_length=MAX_TEXT_LENGTH,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Stays after the incident is resolved.",
    )
    subject = forms.CharField(label="Subject", required=False, max_length=MAX_SUBJECT_LENGTH)
    phase = forms.ChoiceField(
        label="Phase", required=False, choices=[("", "Current incident state"), *IncidentState.choices]
    )
    next_update_minutes = forms.IntegerField(label="Next update", required=False)
    channel = forms.CharField(label="Team chat channel", required=False, max_length=MAX_CHANNEL_LENGTH)
    occurred_at = NoteForm.base_fields["occurred_at"]
    template_text = forms.CharField(required=False, widget=forms.HiddenInput)  # as inserted, to detect edits

    def __init__(
        self,
        data: QueryDict | None = None,
        files: MultiValueDict[str, UploadedFile] | None = None,
        *,
        incident: Incident,
        person: Person,
        audiences: Sequence[str] = (),
    ) -> None:
        """Preselect the valid `audiences`."""
        super().__init__(data, files, auto_id="composer_%s")
        self.incident = incident
        self.person = person
        self.template_problem = ""
        self.may_add_note = may_lead(person, incident)
        self.may_post_update = may_write_update(person, incident, Visibility.INTERNAL)
        selected = [audience for audience in audiences if audience in NARROWEST_FIRST]
        if not selected and self.may_post_update and not self.may_add_note:
            selected = [Visibility.STAKEHOLDER]
        self.initial = {"audience": selected, "text": self.default_update_text if selected else ""}

    @cached_property
    def default_update_text(self) -> str:
        """The suggested text of the incident's first update. Empty once it has one."""
        return "" if self.incident.updates.exists() else describe_phase(self.incident)

    @property
    def audiences(self) -> list[str]:
        """The valid selected audiences, narrowest first."""
        selected = self["audience"].data if self.is_bound else self.initial["audience"]
        return [audience for audience in NARROWEST_FIRST if audience in selected]

    @property
    def is_note(self) -> bool:
        return not self["audience"].value()

    @property
    def is_external(self) -> bool:
        return any(audience != Visibility.INTERNAL for audience in self.audiences)

    @property
    def is_premature_resolution(self) -> bool:
        """Whether the submitted update has the phase "Resolved" although the incident is open."""
        is_resolution = self.is_bound and not self.is_note and self["phase"].data == IncidentState.RESOLVED
        return is_resolution and self.incident.resolved_at is None

    @property
    def resolution_values(self) -> dict[str, str]:
        """The input that the Resolve form takes over: an external update, if the user may send it."""
        if not (self.is_external and may_post_update(self.person, self.incident)):
            return {}
        return {"audience": self.audiences[-1]} | {name: self[name].data or "" for name in RESOLUTION_TEXTS}

    @property
    def permission(self) -> PermissionResult:
        """Whether the user may write a note, or an update for the widest selected audience."""
        if not self.audiences:
            return self.may_add_note
        return may_write_update(self.person, self.incident, self.audiences[-1])

    @property
    def interval_choices(self) -> list[tuple[str, str]]:
        """The options for the next update. The default has no value, so it is evaluated on publication."""
        default = get_default_interval(self.incident)
        if self.incident.resolved_at:
            return [("", _format_interval(default))]
        intervals = {*INTERVAL_MINUTES, default}
        selected = str(self["next_update_minutes"].value())
        if re.fullmatch(r"\d{1,5}", selected):  # a playbook can have any cadence
            intervals.add(int(selected))
        ordered = [*sorted(intervals - {NOT_SCHEDULED}), NOT_SCHEDULED]
        return [
            ("" if minutes == default and str(minutes) != selected else str(minutes), _format_interval(minutes))
            for minutes in ordered
        ]

    @property
    def approval_notice(self) -> str:
        """Who must approve the update before it is published, or "" if no one must."""
        if not self.is_external:
            return ""
        if not may_post_update(self.person, self.incident):
            return "Someone who can send updates must approve it first."
        label = AUDIENCE_LABELS[Visibility(self.audiences[-1])]
        approvers = approval.describe_required_approvers(self.incident, self.person).get(label)
        return f"Updates for {label}: {approvers}." if approvers else ""

    @property
    def pending_count(self) -> int:
        return approval.get_pending(self.incident).count()

    def clean(self) -> None:
        # Ignore the fields that are hidden for the selected audiences.
        if Visibility.INTERNAL not in self.audiences:
            self.cleaned_data["channel"] = ""
        if not self.is_external:
            self.cleaned_data["next_update_minutes"] = None
            self.cleaned_data["instructions"] = ""
            self.cleaned_data["data_loss_notice"] = ""
        if not self.is_note:
            self.errors.pop("occurred_at", None)
            if self.files:
                self.add_error(None, "Only internal notes can have attachments. Nothing was posted.")

    def copy_unbound(self) -> ComposerForm:
        """Return a form that shows the submitted input without validating it."""
        form = ComposerForm(incident=self.incident, person=self.person)
        form.initial = {field.name: field.data for field in self if field.data is not None}
        return form

    def insert_template(self, template: MessageTemplate) -> None:
        """Fill in the unbound form. The template replaces suggested text, but is appended to typed text."""
        template = replace(template, text=escape_reserved(template.text), subject=escape_reserved(template.subject))
        if template.name == data_loss.TEMPLATE_NAME:
            self._insert_data_loss(template.text)
            return
        values = dict(self.initial)
        text = values.get("text", "").strip()
        has_notices = values.get("instructions") or values.get("data_loss_notice")
        if not has_notices and text in ("", self.default_update_text, values.get("template_text")):
            values |= {"text": template.text, "audience": [template.audience]}
            if values.get("template_text"):  # these belong to the template that is replaced
                values |= {"subject": "", "channel": ""}
        else:
            if template.text not in normalize_newlines(text):
                values["text"] = f"{text}\n\n{template.text}"
            # Neither text may reach a wider audience than it was written for.
            narrowed = {min(audience, template.audience, key=NARROWEST_FIRST.index) for audience in self.audiences}
            values["audience"] = sorted(narrowed)
        values["template_text"] = template.text
        values["subject"] = values.get("subject") or template.subject
        values["channel"] = values.get("channel") or template.channel
        if template.cadence_minutes and not self.incident.resolved_at:
            values["next_update_minutes"] = template.cadence_minutes
        self.initial = values
        self.template_problem = template.problem

    def _insert_data_loss(self, draft: str) -> None:
        """Add the draft to the notice. It quotes the plan, so only the author may choose to make it public."""
        values = dict(self.initial)
        if values.get("text", "").strip() in ("", self.default_update_text):
            text = get_resolution_text(self.incident) if self.incident.resolved_at else describe_phase(self.incident)
            values |= {"text": text, "audience": [Visibility.STAKEHOLDER]}
        elif self.is_external:
            values["audience"] = sorted({*self.audiences, Visibility.STAKEHOLDER} - {Visibility.PUBLIC})
        else:
            self.template_problem = "Your text is internal. Post or discard it, then use the data loss draft."
            return
        notice = normalize_newlines(values.get("data_loss_notice", ""))
        if draft not in notice:
            values["data_loss_notice"] = f"{notice}\n\n{draft}".strip()
        self.initial = values

    def build_updates(self) -> list[Update]:
        """Return the unsaved updates that the bound form would post, the widest last. Invalid fields are left empty.

        Raises InvalidInputError if the next update cannot be scheduled, or a placeholder cannot be filled.
        """
        self.is_valid()
        widest, has_team_copy = resolve_audiences(self.audiences)
        texts = {
            name: self.cleaned_data.get(name, "") for name in ("text", "subject", "instructions", "data_loss_notice")
        }
        values: dict[str, Any] = self.cleaned_data | fill_update(self.incident, widest, texts, by=self.person)
        return [
            Update(
                id=new_id(),
                organisation_id=self.incident.organisation_id,
                incident=copy_for_viewer(self.incident, FULL_VISIBILITY),  # delivery does not depend on the author
                audience=audience,
                text=normalize_newlines(values.get("text", "")),
                instructions=normalize_newlines(values.get("instructions", "")),
                data_loss_notice=normalize_newlines(values.get("data_loss_notice", "")),
                subject=values.get("subject", ""),
                phase=select_phase(self.incident, values.get("phase")),
                channel=values.get("channel", ""),
                has_team_copy=has_team_copy and audience == widest,
                created_at=database_now(),
                next_update_at=get_next_update_at(self.incident, audience, values.get("next_update_minutes")),
            )
            for audience in ([Visibility.INTERNAL, widest] if has_team_copy else [widest])
        ]


class UpdateIdsField(forms.MultipleChoiceField):
    """Accepts an update that is no longer a choice, because someone can withdraw it while the form is open."""

    def valid_value(self, value: str) -> bool:
        return True


class ResolutionForm(ResolveForm):
    """Resolves an incident, with a drafted update if the user may send one."""

    text = forms.CharField(required=False, max_length=MAX_TEXT_LENGTH, widget=forms.Textarea(attrs={"rows": 3}))
    data_loss_notice = ComposerForm.base_fields["data_loss_notice"]
    # Shown only if they were written in the composer.
    subject = ComposerForm.base_fields["subject"]
    instructions = forms.CharField(
        label=INSTRUCTIONS,
        required=False,
        max_length=MAX_TEXT_LENGTH,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Sent with this update, and stays after the resolution. Clear it unless it still applies.",
    )
    withdrawn = UpdateIdsField(
        label="Withdraw instructions",
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text="Clear a checkbox to keep that instruction.",
    )
    # The checkboxes that the form showed. Any later instruction is withdrawn, because no one chose to keep it.
    offered = UpdateIdsField(required=False, widget=forms.MultipleHiddenInput)
    # The audience that the form named, so that someone else's public update cannot widen it in the meantime.
    audience = forms.ChoiceField(required=False, choices=AUDIENCE_CHOICES[1:], widget=forms.HiddenInput)
    draft_text = forms.CharField(required=False, widget=forms.HiddenInput)

    def __init__(
        self, data: QueryDict | None = None, *, incident: Incident, person: Person, composed: QueryDict | None = None
    ) -> None:
        """`composed` is an update from the composer, which replaces the draft."""
        super().__init__(data, auto_id="resolve_%s")
        self.cancellation_notice = describe_cancelled_runs(incident, person)
        self._offer_withdrawal(incident)
        if not may_post_update(person, incident):
            self.fields = {name: self.fields[name] for name in (*ResolveForm.base_fields, "withdrawn", "offered")}
            return
        informed_audience = find_resolution_audience(incident)
        # The draft quotes the plans of all runs, so one tap must not send it to anyone who could not follow them.
        may_suggest_loss = (
            informed_audience == Visibility.STAKEHOLDER
            and not composed
            and not incident.duplicates.exists()
            and len(get_environment_ids(copy_for_viewer(incident, FULL_VISIBILITY))) == 1
            and not incident.rollbacks.exclude(environment=incident.environment_id).exists()
        )
        loss = data_loss.draft_data_loss_update(incident) if may_suggest_loss else ""
        text = get_resolution_text(incident) if informed_audience else ""
        self.initial = {
            **self.initial,
            "text": text,
            "draft_text": text,
            "data_loss_notice": loss,
            "audience": informed_audience,
        }
        if composed:
            self.initial |= {name: composed[name] for name in (*RESOLUTION_TEXTS, "audience") if composed.get(name)}
        self.recipients = Visibility.PUBLIC if self["audience"].value() == Visibility.PUBLIC else Visibility.STAKEHOLDER
        self.fields["text"].label = f"Update for {AUDIENCE_LABELS[self.recipients]}"
        self.fields["text"].widget.attrs["placeholder"] = text  # which is also sent if the field is emptied
        if approval.get_required_approval(incident, self.recipients, by=person):
            self.fields["text"].help_text = "It is published once it is approved."

    def _offer_withdrawal(self, incident: Incident) -> None:
        updates = list(get_instructing_updates(incident))
        self.withdrawable = filter_withdrawable(updates, incident)
        self.kept_notices = collect_notices(updates).data_loss
        self.kept_instructions = collect_notices(
            [update for update in updates if update not in self.withdrawable]
        ).instructions
        field = cast("UpdateIdsField", self.fields["withdrawn"])
        field.choices = [(update.pk, update.instructions) for update in self.withdrawable]
        self.initial["withdrawn"] = self.initial["offered"] = [update.pk for update in self.withdrawable]
        if self.is_bound:  # if the form is shown again, instructions that were posted meanwhile are selected too
            self.data = data = cast("QueryDict", self.data).copy()
            for update in self.withdrawable:
                if str(update.pk) not in data.getlist("offered"):
                    data.update({"offered": str(update.pk), "withdrawn": str(update.pk)})

    def clean(self) -> None:
        # An unchanged draft is generated again when it is posted, because the health may have changed since.
        if self.cleaned_data.get("text") == self.cleaned_data.get("draft_text"):
            self.cleaned_data["text"] = ""

    @property
    def has_written_update(self) -> bool:
        return any(self.cleaned_data.get(name) for name in RESOLUTION_TEXTS)

    @property
    def kept_update_ids(self) -> list[UUID]:
        cleared = set(self.cleaned_data["offered"]) - set(self.cleaned_data["withdrawn"])
        return [update.pk for update in self.withdrawable if str(update.pk) in cleared]


def _format_interval(minutes: int) -> str:
    if minutes == NOT_SCHEDULED:
        return "Not scheduled"
    return f"In {format_count(minutes, 'minute') if minutes % 60 else format_count(minutes // 60, 'hour')}"
