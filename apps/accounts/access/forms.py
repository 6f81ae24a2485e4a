"""Forms for API tokens and SSO group mappings."""

from __future__ import annotations

from typing import Any, cast

from django import forms

from apps.accounts.models import Organisation, Role
from apps.accounts.rest_api.tokens import SCOPES

SCOPE_LABELS = {
    "read": "Read: everything you may see",
    "write": "Write: incidents, rollbacks, deployments, updates, ticks, pause and resume",
    "approve": "Approve: votes as you, without asking for the password again",
    "admin": "Administer: connections, services, people, publication, freezes",
}


class TokenForm(forms.Form):
    """Creates a personal API token."""

    name = forms.CharField(label="What it is for", max_length=120)
    scopes = forms.MultipleChoiceField(
        label="What it may do",
        choices=[(scope, SCOPE_LABELS[scope]) for scope in SCOPES],
        initial=["read"],
        widget=forms.CheckboxSelectMultiple,
    )
    days = forms.TypedChoiceField(
        label="Ends after",
        choices=[("30", "30 days"), ("90", "90 days"), ("365", "a year"), ("", "never")],
        coerce=int,
        empty_value=None,
        required=False,
        initial="90",
        help_text="One that may approve ends after 90 days at the latest.",
    )


class ServiceTokenForm(TokenForm):
    """Creates a service token, which can only read and report."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        scope_labels = {"read": "Read: what those inside see", "write": "Write: deployments, incidents, updates, ticks"}
        cast(forms.MultipleChoiceField, self.fields["scopes"]).choices = list(scope_labels.items())
        self.fields["scopes"].initial = ["read", "write"]
        self.fields["days"].help_text = ""


class MappingForm(forms.Form):
    """Maps an SSO group to a role."""

    group = forms.CharField(label="Group", max_length=200, help_text="Its name or id, as the service writes it.")
    role = forms.ChoiceField(label="Role")

    def __init__(self, organisation: Organisation, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        roles = Role.objects.filter(organisation=organisation).order_by("name")
        cast(forms.ChoiceField, self.fields["role"]).choices = [(role.slug, role.name) for role in roles]
