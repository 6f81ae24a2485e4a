"""Forms for editing, reviewing and sharing a postmortem, and for its meeting and action items."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Any
from uuid import UUID

from django import forms
from django.http import QueryDict
from pydantic import TypeAdapter, ValidationError

from apps.accounts.models import Person
from apps.core.editing.forms import MergingForm
from apps.core.local_times import LocalDateTimeField
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.models import Incident
from apps.postmortems.lifecycle import MAX_TEXT_LENGTH, TIMELINE_FIELD
from apps.postmortems.meeting import get_default_start
from apps.postmortems.models import SECTION_TITLES, Postmortem
from apps.postmortems.public_version import DEFAULT_SECTIONS, SECTIONS
from apps.postmortems.review_requests import get_candidates
from apps.web.pickers import get_picker

MAX_REVISION_NUMBER = 2**31 - 1
HINTS = {
    "summary": "Write for a reader who was not involved in the incident.",
    "impact": "Describe who was affected, how, for how long, and any data loss.",
    "causes": "Why did it fail, and what did testing miss? Focus on causes, not individuals.",
    "went_well": "What helped detection or recovery?",
    "went_badly": "What slowed detection or recovery?",
}


@dataclass(frozen=True)
class BaseContent:
    summary: str
    impact: str
    causes: str
    went_well: str
    went_badly: str
    chosen: list[int]


BASE_JSON = TypeAdapter(BaseContent)


class RevisionNumberForm(forms.Form):
    """The number of the revision that the user has read."""

    number = forms.IntegerField(min_value=1, max_value=MAX_REVISION_NUMBER)


class RevisionForm(MergingForm):
    """The section texts and selected events. `base` is the JSON of the content that the user started from."""

    fields_by_error_field = {"timeline_events": TIMELINE_FIELD}

    state = forms.CharField(required=False)  # the review state that the page showed
    chosen = forms.TypedMultipleChoiceField(label="Timeline events", required=False, coerce=int)

    def __init__(
        self, data: QueryDict | None, *, postmortem: Postmortem, content: dict[str, Any], numbers: list[int]
    ) -> None:
        """Add a text field per section. `numbers` are the sequence numbers of the events offered for the timeline."""
        super().__init__(data, initial={**content, "base": json.dumps(content)})
        self.postmortem = postmortem
        for name, title in SECTION_TITLES.items():
            self.fields[name] = forms.CharField(
                label=title,
                required=False,
                max_length=MAX_TEXT_LENGTH,
                widget=forms.Textarea(attrs={"rows": 4, "placeholder": HINTS[name]}),
            )
        field = self.fields[TIMELINE_FIELD]
        assert isinstance(field, forms.TypedMultipleChoiceField)
        field.choices = [(number, str(number)) for number in numbers]

    def clean(self) -> None:
        """Replace `base` with its content."""
        try:
            self.cleaned_data["base"] = asdict(BASE_JSON.validate_json(self.cleaned_data.get("base", "")))
        except ValidationError:
            raise forms.ValidationError("This form is out of date. Copy your text and open the editor again.") from None

    @property
    def text_fields(self) -> list[forms.BoundField]:
        return [self[name] for name in SECTION_TITLES]

    @property
    def selected_events(self) -> set[str]:
        """The sequence numbers of the selected events, as strings."""
        return {str(number) for number in self[TIMELINE_FIELD].value() or []}


class ReviewRequestForm(forms.Form):
    def __init__(self, data: QueryDict | None, *, postmortem: Postmortem) -> None:
        super().__init__(data)
        self.candidates = get_candidates(postmortem)
        self.fields["reviewer"] = forms.ModelChoiceField(
            self.candidates,
            empty_label=None if len(self.candidates) == 1 else "Select a user",
            help_text="They are notified. Anyone else with access can also review it, except its author.",
        )


class PublicVersionForm(forms.Form):
    sections = forms.MultipleChoiceField(
        label="Sections", choices=list(SECTIONS.items()), initial=DEFAULT_SECTIONS, widget=forms.CheckboxSelectMultiple
    )


class MeetingForm(forms.Form):
    starts_at = LocalDateTimeField(label="Start time", ahead=True, help_text="The meeting lasts 1 hour.")

    def __init__(self, data: QueryDict | None = None, *, incident: Incident) -> None:
        super().__init__(data, initial={"starts_at": get_default_start(incident)}, auto_id="meeting_%s")


class TaskForm(forms.Form):
    text = forms.CharField(label="Description", max_length=500, widget=forms.Textarea(attrs={"rows": 2}))
    owner = PickerField(label="Owner", empty="Select a user")
    due_on = forms.DateField(label="Due date", widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    tracked = forms.BooleanField(label="Also create an issue in the issue tracker", required=False)

    def __init__(self, *args: Any, person: Person, incident_id: UUID, tracker: bool, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        bind_pickers(self, owner=get_picker("task-owners", person, incident_id))
        if not tracker:  # no issue tracker is connected, so do not offer to create an issue
            del self.fields["tracked"]
