"""The forms of the first day: a token and what it reaches, and who may approve."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

from django import forms

from apps.accounts.models import Organisation, Role
from apps.approvals.rules.deciders import deciding_roles
from apps.getting_started.discovery import Choice, credentials_of, discovering, places
from apps.providers.registry import provider
from apps.providers.views.forms import HiddenLines, attempt
from rollback_portal.sdk.capabilities.discovery import Place
from rollback_portal.sdk.contract import Provider

USUAL_APPROVER = "incident-commander"


class PlaceForm(forms.Form):
    """A token, and one of the places that it reaches. The token is never written back into the page."""

    use_required_attribute = False  # which fields are needed hangs on the provider

    provider = forms.ChoiceField(label="Where it runs")
    token = forms.CharField(
        label="Access token", max_length=4000, widget=forms.PasswordInput({"autocomplete": "new-password"})
    )
    base_url = forms.CharField(
        label="Address", required=False, max_length=500, help_text="Only where it is not the provider's usual one."
    )
    certificate = forms.CharField(
        required=False,
        max_length=10_000,
        widget=HiddenLines({"rows": "4", "autocomplete": "off", "spellcheck": "false"}),
        help_text="Only where the server signs its own, as a cluster does.",
    )
    place = forms.CharField(required=False, max_length=2000)  # its choices come once the token was asked

    def __init__(self, role: str, data: Any = None) -> None:
        super().__init__(data, auto_id=f"{role}_%s")
        self.role, self.found = role, cast(Sequence[Place], ())
        choice = cast(forms.ChoiceField, self.fields["provider"])
        known = [(one.slug, one.name) for one in discovering(role)]
        # Nothing is chosen beforehand, so that no token is shown to another service than its own.
        choice.choices = known if len(known) == 1 else [("", "Choose"), *known]
        if role != "hosting":
            choice.label = "At"
        if role == "chat":
            self.fields["token"].label = "Access token, or the address of a workflow in Teams"
        chosen = next((one for one in discovering(role) if one.slug == (data or {}).get("provider")), None)
        # Within its own cluster the portal needs none.
        self.fields["token"].required = chosen is None or any(one.required for one in chosen.credentials)

    @property
    def chosen_provider(self) -> Provider:
        """Return the provider that was chosen."""
        return provider(self.cleaned_data["provider"])

    def find(self) -> Sequence[Place]:
        """Ask what the token reaches; nothing where that is refused, with the errors in the form."""
        base_url = self.cleaned_data["base_url"]
        found = attempt(self, lambda: places(self.chosen_provider, self._credentials(), base_url))
        self.found = found or ()
        return self.found

    def choose(self) -> Choice | None:
        """Return the chosen place, as the provider tells it now; None with the errors in the form."""
        wanted = self.cleaned_data["place"]
        place = next((place for place in self.find() if place.key == wanted), None)
        if place is None:
            if not self.errors:
                self.add_error(None, "Choose one of those that were found.")
            return None
        return Choice(self.chosen_provider, self._credentials(), self.cleaned_data["base_url"], place)

    def _credentials(self) -> dict[str, str]:
        given = self.cleaned_data
        return credentials_of(self.chosen_provider, given["token"], given["certificate"])


class ApproverForm(forms.Form):
    """Somebody who may approve rollbacks."""

    email = forms.EmailField(label="Email", help_text="They get an invitation by mail.")
    name = forms.CharField(label="Name", max_length=200, required=False)
    role = forms.ChoiceField(label="As")

    def __init__(self, organisation: Organisation, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        roles = Role.objects.filter(organisation=organisation, slug__in=deciding_roles(organisation.pk))
        choices = [(role.slug, role.name) for role in roles.order_by("name")]
        cast(forms.ChoiceField, self.fields["role"]).choices = choices
        if any(slug == USUAL_APPROVER for slug, _ in choices):
            self.fields["role"].initial = USUAL_APPROVER
