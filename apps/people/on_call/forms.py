"""Forms for on-call rotations and overrides."""

from __future__ import annotations

from datetime import time
from typing import Any, cast
from uuid import UUID

from django import forms
from django.http import QueryDict
from django.utils import timezone

from apps.accounts.models import Organisation, Role, Rotation
from apps.core.editing.edit_form import EditForm
from apps.core.local_times import LocalDateTimeField
from apps.core.pickers.form_fields import AssigneeField
from apps.core.pickers.picker import Picker
from apps.people.on_call.schedule import Shift, get_current_or_first_shift
from apps.people.roles.staffing import find_unused_roles
from apps.people.roles.widgets import RoleSelect

DELETION_FIELD = "confirm_deletion"
EXTRA_PERSON_FIELDS = 3  # empty fields for adding people
SHIFT_LENGTH_CHOICES = ((7, "Weekly"), (1, "Daily"), (14, "Every two weeks"))
DEFAULT_ROLE_BY_DUTY = {
    "primary": "on-call-engineer",
    "secondary": "on-call-engineer",
    "manager": "engineering-manager",
}


class RotationForm(EditForm):
    """The members of a rotation, their order and the handover time."""

    role = forms.ModelChoiceField(
        label="On call for role",
        queryset=Role.objects.none(),
        required=False,
        empty_label="No role",
        help_text="Notifications for this role go only to the on-call user, not to everyone with the role.",
    )
    days = forms.TypedChoiceField(label="Handover frequency", choices=SHIFT_LENGTH_CHOICES, coerce=int)
    hands_over_at = forms.TimeField(
        label="Handover time", initial=time(9), widget=forms.TimeInput({"type": "time"}, format="%H:%M")
    )
    first_day = forms.DateField(
        label="First shift start date",
        required=False,
        widget=forms.DateInput({"type": "date"}, format="%Y-%m-%d"),
        help_text="The schedule starts at the handover time on this date. Leave empty to start now.",
    )
    time_zone = forms.CharField(label="Time zone", max_length=64, required=False)

    def __init__(
        self,
        organisation: Organisation,
        duty: str,
        rotation: Rotation | None,
        people_picker: Picker,
        data: QueryDict | None = None,
    ) -> None:
        self.rotation = rotation
        person_ids: list[UUID] = []
        roles = Role.objects.filter(organisation=organisation).order_by("name")
        initial: dict[str, object] = {"time_zone": organisation.time_zone}
        if rotation:
            field_names = ("role", "days", "hands_over_at", "time_zone")
            initial = {name: getattr(rotation, name) for name in field_names}
            # Start from the current shift, so that saving the form unchanged leaves the schedule as it is.
            shift = get_current_or_first_shift(rotation, timezone.now())
            person_ids = _list_members_from(rotation, shift)
            initial["first_day"] = shift.starts_at.date()
        else:
            default_slug = DEFAULT_ROLE_BY_DUTY[duty]
            initial["role"] = next((role for role in roles if role.slug == default_slug), None)
        super().__init__(data, initial=initial, auto_id=f"{duty}_%s")

        hidden_role_slugs = find_unused_roles(organisation.pk) - {DEFAULT_ROLE_BY_DUTY[duty]}
        hidden_role_ids = {str(role.pk) for role in roles if role.slug in hidden_role_slugs}
        self.fields["role"].widget = RoleSelect(hidden_role_ids)
        cast(forms.ModelChoiceField, self.fields["role"]).queryset = roles
        days_field = cast(forms.TypedChoiceField, self.fields["days"])
        if rotation and rotation.days not in dict(SHIFT_LENGTH_CHOICES):  # the API allows other shift lengths
            days_field.choices = [*SHIFT_LENGTH_CHOICES, (rotation.days, f"Every {rotation.days} days")]
        self._add_person_fields(person_ids, people_picker)

    def _add_person_fields(self, person_ids: list[UUID], people_picker: Picker) -> None:
        """Add a field for each member, and some empty ones, at the top of the form."""
        field_count = len(person_ids) + EXTRA_PERSON_FIELDS
        while f"person_{field_count}" in self.data:  # the rotation was longer when the page was opened
            field_count += 1
        for position in range(field_count):
            name = f"person_{position}"
            label = f"User {position + 1}"
            person_id = person_ids[position] if position < len(person_ids) else None
            self.fields[name] = AssigneeField(
                people_picker, person_ids, label=label, required=False, empty="No one", initial=person_id
            )
        person_fields = [name for name in self.fields if name.startswith("person_")]
        self.order_fields(person_fields)
        self.field_groups = {"Users and first shift": [*person_fields, "first_day"]}

    def clean(self) -> dict[str, Any] | None:
        """Saving without users deletes the rotation, so add a checkbox that confirms it."""
        if not self.errors and not self.get_rotation_fields()["people"]:
            if self.rotation is None:
                self.add_error("person_0", "Select at least one user.")
            elif DELETION_FIELD not in self.data:
                self.fields[DELETION_FIELD] = forms.BooleanField(
                    label="Delete this schedule and its overrides",
                    required=False,
                    widget=forms.CheckboxInput({"autofocus": True}),
                )
                self.order_fields([DELETION_FIELD])
                self.add_error(DELETION_FIELD, "No users are selected. Select a user, or confirm the deletion.")
        return super().clean()

    def _is_removed_field_changed(self, name: str, base_hash: str) -> bool:
        return name != DELETION_FIELD and super()._is_removed_field_changed(name, base_hash)

    def get_rotation_fields(self) -> dict[str, Any]:
        """Return the keyword arguments for `set_rotation`. A person selected twice is listed once."""
        fields = dict(self.cleaned_data)
        people = []
        for name in self.fields:
            if name.startswith("person_"):
                person = fields.pop(name)
                if person and person not in people:
                    people.append(person)
        return {**fields, "people": people}


def _list_members_from(rotation: Rotation, shift: Shift) -> list[UUID]:
    """Return the members' person IDs, starting with the one who has the shift."""
    person_ids = [member.person_id for member in rotation.members.all()]
    current_index = shift.number % len(person_ids) if person_ids else 0
    return person_ids[current_index:] + person_ids[:current_index]


class OverrideForm(forms.Form):
    """The person and period of an on-call override."""

    starts_at = LocalDateTimeField(
        label="Start", ahead=True, error_messages={"out_of_range": "The start time must be within the next year."}
    )
    ends_at = LocalDateTimeField(label="End", ahead=True)
    reason = forms.CharField(label="Reason", max_length=200, required=False)

    def __init__(self, rotation: Rotation, people_picker: Picker, data: QueryDict | None = None) -> None:
        super().__init__(data, auto_id=f"cover_{rotation.duty}_%s")
        self.fields["person"] = AssigneeField(people_picker, label="User")
        self.order_fields(["person"])
