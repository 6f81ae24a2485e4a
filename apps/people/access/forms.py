"""Forms for API tokens and SSO group mappings."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import cast

from django import forms
from django.http import QueryDict
from django.utils import timezone

from apps.accounts.authentication import SCOPES
from apps.accounts.models import Organisation, Role
from apps.people.roles.staffing import find_unused_roles
from apps.people.roles.widgets import RoleRadios

SCOPE_LABELS = {
    "read": "Read: view everything you have access to",
    "write": "Write: manage incidents, rollbacks, deployments, updates and checklists; pause and resume runs",
    "approve": "Approve: approve or reject as you, without re-entering your password",
    "admin": "Admin: manage connections, services, users, publishing and freezes",
}


class TokenForm(forms.Form):
    """Creates a personal API token."""

    name = forms.CharField(label="Token name", max_length=120)
    scopes = forms.MultipleChoiceField(
        label="Scopes",
        choices=[(scope, SCOPE_LABELS[scope]) for scope in SCOPES],
        initial=["read"],
        widget=forms.CheckboxSelectMultiple,
    )
    days = forms.TypedChoiceField(
        label="Expiration",
        choices=[("30", "30 days"), ("90", "90 days"), ("365", "1 year"), ("", "Never")],
        coerce=int,
        empty_value=None,
        required=False,
        initial="90",
        help_text="Tokens with the approve scope expire after at most 90 days.",
    )

    def get_expiry(self) -> datetime | None:
        days = self.cleaned_data["days"]
        return timezone.now() + timedelta(days=days) if days else None


class ServiceTokenForm(TokenForm):
    """Creates a service token, which can only read and report."""

    def __init__(self, data: QueryDict | None = None) -> None:
        super().__init__(data)
        scope_labels = {
            "read": "Read: view internal data",
            "write": "Write: deployments, incidents, updates and checklists",
        }
        cast(forms.MultipleChoiceField, self.fields["scopes"]).choices = list(scope_labels.items())
        self.fields["scopes"].initial = ["read", "write"]
        self.fields["days"].help_text = ""  # the inherited text is about the approve scope, which is not offered here


class MappingForm(forms.Form):
    """Maps an SSO group to a role."""

    group = forms.CharField(
        label="Group", max_length=200, help_text="The group name or ID, exactly as your identity provider sends it."
    )
    role = forms.ChoiceField(label="Role")

    def __init__(self, organisation: Organisation, data: QueryDict | None) -> None:
        super().__init__(data)
        roles = Role.objects.filter(organisation=organisation).order_by("name")
        role_choices = [(role.slug, role.name) for role in roles]
        self.fields["role"].widget = RoleRadios(find_unused_roles(organisation.pk))
        cast(forms.ChoiceField, self.fields["role"]).choices = role_choices
