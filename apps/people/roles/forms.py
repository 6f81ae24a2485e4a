"""Forms for a role's details, scoped permissions and substitutes."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import PERMISSION_LABELS, SCOPED_PERMISSIONS
from apps.core.editing.edit_form import EditForm
from apps.core.pickers.form_fields import AssigneeField, PickerField, bind_pickers
from apps.web.pickers import get_picker

PERMISSION_CHOICES = [(permission, label.capitalize()) for permission, label in PERMISSION_LABELS.items()]
SCOPED_PERMISSION_CHOICES = [
    (permission, label.capitalize())
    for permission, label in PERMISSION_LABELS.items()
    if permission in SCOPED_PERMISSIONS
]
SUBSTITUTE_LABELS = ("First backup", "Second backup", "Third backup")
SUBSTITUTE_FIELD_COUNT = len(SUBSTITUTE_LABELS)


class RoleForm(forms.Form):
    """A role's name, duties and organisation-wide permissions."""

    fields_by_error_field = {"permissions": "permission_codes"}

    name = forms.CharField(label="Name", max_length=120)
    duties = forms.CharField(
        label="Responsibilities",
        max_length=2000,
        required=False,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Describe the role in one sentence.",
    )
    permission_codes = forms.MultipleChoiceField(
        label="Organisation-wide permissions",
        required=False,
        choices=PERMISSION_CHOICES,
        widget=forms.CheckboxSelectMultiple,
    )


class EditRoleForm(EditForm, RoleForm):
    def __init__(self, role: Role, data: QueryDict | None = None) -> None:
        super().__init__(data, initial={name: getattr(role, name) for name in self.base_fields}, auto_id="role_%s")


class GrantForm(forms.Form):
    """A role's permissions in a single service or environment."""

    fields_by_error_field = RoleForm.fields_by_error_field

    scope = PickerField(label="Service or environment")
    permission_codes = forms.MultipleChoiceField(
        label="Permissions",
        required=False,
        choices=SCOPED_PERMISSION_CHOICES,
        widget=forms.CheckboxSelectMultiple,
        help_text="Clear all checkboxes to remove the grant.",
    )

    def __init__(self, person: Person, data: QueryDict | None = None) -> None:
        super().__init__(data, auto_id="grant_%s")
        bind_pickers(self, scope=get_picker("places", person))


class SubstitutesForm(EditForm):
    """The ordered substitutes of a role."""

    def __init__(self, role: Role, person: Person, data: QueryDict | None = None) -> None:
        """Add one person picker for each backup approver position, prefilled with the role's current backups."""
        super().__init__(data, auto_id="substitutes_%s")
        people_picker = get_picker("backup-approvers", person)
        substitute_ids = list(role.substitutes.values_list("person_id", flat=True))
        for index, label in enumerate(SUBSTITUTE_LABELS):
            name = f"person_{index}"
            initial = substitute_ids[index] if index < len(substitute_ids) else None
            self.fields[name] = AssigneeField(
                people_picker, substitute_ids, label=label, required=False, empty="No one", initial=initial
            )
        self.field_groups = {"Backup approvers": list(self.fields)}

    @property
    def selected_people(self) -> list[Person]:
        """The selected people by priority, skipping empty fields."""
        selections = [self.cleaned_data[f"person_{index}"] for index in range(SUBSTITUTE_FIELD_COUNT)]
        return [person for person in selections if person]
