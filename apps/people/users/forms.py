"""Forms for inviting people and editing a profile."""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from django import forms
from django.contrib.auth.password_validation import validate_password
from django.http import QueryDict

from apps.accounts.dual_control import SENSITIVE_PERMISSIONS
from apps.accounts.grants import get_role_permissions
from apps.accounts.models import Organisation, Person, Role, User
from apps.core.editing.edit_form import EditForm
from apps.core.time_zones import list_selectable_zones
from apps.people.roles.staffing import find_unused_roles
from apps.people.roles.widgets import RoleCheckboxes, RoleRadios


def exclude_sensitive_roles(roles: Iterable[Role]) -> list[Role]:
    """Return the roles that an administrator can assign without a second approval."""
    return [role for role in roles if SENSITIVE_PERMISSIONS.isdisjoint(get_role_permissions(role))]


class PersonForm(forms.Form):
    """Invites a person."""

    email = forms.EmailField(label="Email", help_text="They join the organisation when they accept the invitation.")
    name = forms.CharField(label="Name", max_length=200)
    roles = forms.MultipleChoiceField(label="Roles", required=False)

    def __init__(
        self,
        organisation: Organisation,
        data: QueryDict | None = None,
        initial: dict[str, object] | None = None,
        *,
        is_waiting_period: bool = False,
    ) -> None:
        super().__init__(data, initial=initial)
        roles = Role.objects.filter(organisation=organisation).order_by("name")
        offered_roles = exclude_sensitive_roles(roles.prefetch_related("grants")) if is_waiting_period else roles
        role_choices = [(role.slug, f"{role.name}. {role.duties}") for role in offered_roles]
        self.fields["roles"].widget = RoleCheckboxes(find_unused_roles(organisation.pk))
        cast(forms.MultipleChoiceField, self.fields["roles"]).choices = role_choices


class AdditionalRoleForm(forms.Form):
    """Offers the roles that a person does not have yet. `RoleAssignmentForm` reads the submission."""

    def __init__(self, person: Person, roles: list[Role]) -> None:
        super().__init__()
        self.fields["role"] = forms.ChoiceField(
            label="Additional role",
            choices=[(role.slug, role.name) for role in roles],
            widget=RoleRadios(find_unused_roles(person.organisation_id)),
        )


class DetailsForm(EditForm):
    """The details that people can change on their own profile."""

    name = forms.CharField(label="Name", max_length=200)
    time_zone = forms.ChoiceField(
        label="Time zone",
        required=False,
        help_text="With Automatic, quiet hours and chat forms use the organisation's time zone.",
        choices=[("", "Automatic (browser)"), ("UTC", "UTC"), *((zone, zone) for zone in list_selectable_zones())],
    )

    def __init__(self, person: Person, data: QueryDict | None = None) -> None:
        zone = person.user.time_zone if person.user else ""
        super().__init__(data, initial={"name": person.name, "time_zone": zone}, auto_id="profile_%s")


class WelcomeForm(forms.Form):
    """The password that an invited user chooses."""

    password = forms.CharField(
        label="Password",
        strip=False,
        help_text="At least 10 characters. A passphrase is recommended.",
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
    )

    def __init__(self, user: User, data: QueryDict | None = None) -> None:
        super().__init__(data)
        self.user = user

    def clean_password(self) -> str:
        password: str = self.cleaned_data["password"]
        validate_password(password, self.user)
        return password


class RoleAssignmentForm(forms.Form):
    role = forms.CharField(required=False, strip=False)  # a slug


class DistinctAccountForm(forms.Form):
    """The account that belongs to a different person."""

    other = forms.CharField(required=False, strip=False)


class ContactForm(EditForm):
    phone = forms.CharField(required=False, strip=False, widget=forms.TextInput({"type": "tel", "autocomplete": "off"}))

    def __init__(self, person: Person, data: QueryDict | None = None) -> None:
        super().__init__(data, initial={"phone": person.phone})


class ErasureForm(forms.Form):
    """The email address of the user to erase, typed as confirmation."""

    confirm = forms.CharField(required=False)


class OrganisationSwitchForm(forms.Form):
    organisation = forms.CharField(strip=False)  # an ID
