"""Onboarding forms: a token with the resource to connect, and an approver."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import cast
from uuid import UUID

from django import forms
from django.http import QueryDict

from apps.accounts.models import Organisation, Role
from apps.approvals.rules import list_approver_roles
from apps.deployments.views import ScaleToZeroField
from apps.getting_started.account_forms import AccountForm
from apps.getting_started.discovery import (
    ResourceChoice,
    build_credentials,
    discover_resources,
    get_token_field,
    list_discovery_providers,
)
from apps.people.roles import RoleSelect, find_unused_roles
from apps.people.users import is_email_configured
from apps.providers.connections import get_setup_guide, import_config_file
from apps.providers.models import Runner
from apps.providers.registry import get_provider
from apps.providers.views import (
    ProviderTile,
    SecretTextarea,
    build_runner_field,
    call_with_form_errors,
    render_field_help,
)
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig, Provider

OPTIONAL_CREDENTIALS = ("certificate", "kubeconfig", "context", "cloud_credentials")
DEFAULT_APPROVER_ROLE = "incident-commander"
OPTIONAL_ROLES = {"flags": "Feature flags", "chat": "Chat"}  # non-hosting connection role → label


class ConnectionRoleForm(forms.Form):
    """The role that the new connection fills. The default is hosting."""

    role = forms.ChoiceField(
        required=False,
        choices=[("hosting", "Hosting"), *OPTIONAL_ROLES.items()],
        error_messages={
            "invalid_choice": "Invalid connection role: expected hosting, flags or chat. Nothing was saved."
        },
    )


class RunnerSelectionForm(forms.Form):
    """The provider and runner, which stay selected while the user adds a runner or signs in again."""

    provider = forms.CharField(required=False, max_length=100)
    runner = forms.CharField(max_length=100)


class TargetImportForm(forms.Form):
    """The environment, and the references of the releases that were checked."""

    environment = forms.CharField(required=False)
    releases = forms.Field(widget=forms.MultipleHiddenInput, required=False)


class ConnectResourceForm(forms.Form):
    """A token or a runner, and one of the resources it can access. The token is never rendered back into the page."""

    use_required_attribute = False  # the required fields depend on the provider

    provider = forms.ChoiceField(label="Hosting provider", error_messages={"required": "Select a provider."})
    token = forms.CharField(
        label="Access token",
        error_messages={"required": "Enter a token."},
        max_length=4000,
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )
    base_url = forms.CharField(
        label="API URL", required=False, max_length=500, help_text="Leave empty to use the default URL."
    )
    certificate = forms.CharField(
        required=False,
        max_length=10_000,
        widget=SecretTextarea({"rows": "4", "autocomplete": "off", "spellcheck": "false"}),
        help_text="Only needed if the server uses a self-signed certificate, as clusters often do.",
    )
    kubeconfig = forms.CharField(
        required=False,
        widget=SecretTextarea({"rows": "4", "autocomplete": "off", "spellcheck": "false"}),
        help_text="Supplies the URL, certificate and token that you leave blank. The file itself is not stored.",
    )
    context = forms.CharField(
        label="Kubeconfig context", required=False, max_length=500, help_text="Leave blank for the current context."
    )
    cloud_credentials = forms.CharField(
        required=False,
        max_length=10_000,
        widget=SecretTextarea({"rows": "4", "autocomplete": "off", "spellcheck": "false"}),
        help_text="Instead of a token: the JSON output of “aws iam create-access-key” or “az ad sp create-for-rbac”, "
        "or a Google service account key. Bind the Role in role.yaml to that identity.",
    )
    resource = forms.CharField(required=False, max_length=2000)  # choices are known only after discovery
    is_continuous = ScaleToZeroField()

    def __init__(
        self,
        role: str,
        data: Mapping[str, object] | None = None,
        runners: Sequence[Runner] = (),
        organisation_id: UUID | None = None,
    ) -> None:
        """Offer the providers that can fill the connection `role`, and require the fields of the selected one."""
        super().__init__(data, auto_id=f"{role}_%s")
        self.role = role
        self.organisation_id = organisation_id
        self.resources: Sequence[DiscoveredResource] = ()

        providers = list_discovery_providers(role)
        selected_slug = self.data.get("provider")
        selected = next((provider for provider in providers if provider.slug == selected_slug), None)
        self._configure_provider_field(providers)

        account_forms = self._build_account_forms(providers, selected, data)
        self.account_form = account_forms.get(selected.slug) if selected else None
        self.provider_options = [
            (ProviderTile(provider), _render_provider_help(provider), account_forms.get(provider.slug))
            for provider in providers
        ]
        self.setup_guides = {provider.slug: guide for provider in providers if (guide := get_setup_guide(provider))}
        self._configure_token_field(selected)

        self.runners = runners
        self.needs_runner = selected is not None and selected.requires_runner
        self._add_runner_fields(runners)
        self.fields["is_continuous"].required = False  # until it is shown, with the resources

    def _build_account_forms(
        self, providers: Sequence[Provider], selected: Provider | None, data: Mapping[str, object] | None
    ) -> dict[str, AccountForm]:
        """Return a subform, by slug, for each provider that needs more than a token. Only the selected one is bound."""
        account_forms = {}
        for provider in providers:
            if provider.discovery_settings:
                account_data = data if provider is selected else None
                account_forms[provider.slug] = AccountForm(provider, self.organisation_id, account_data)
        return account_forms

    def _configure_token_field(self, selected: Provider | None) -> None:
        """Set the token field's label, and whether it is required for the selected provider."""
        if self.role == "chat":
            self.fields["token"].label = "Access token or webhook URL"
        needs_credentials = selected is None or any(credential.required for credential in selected.credentials)
        has_own_credential_fields = self.account_form is not None
        self.fields["token"].required = needs_credentials and not has_own_credential_fields

    def _configure_provider_field(self, providers: Sequence[Provider]) -> None:
        provider_field = cast(forms.ChoiceField, self.fields["provider"])
        provider_field.choices = [(provider.slug, provider.name) for provider in providers]
        if len(providers) == 1:  # otherwise none is preselected, so that a token is never sent to the wrong service
            provider_field.initial = providers[0].slug
        if self.role != "hosting":
            provider_field.label = "Provider"

    def _add_runner_fields(self, runners: Sequence[Runner]) -> None:
        """Add `runner`, which performs rollbacks on the user's server, and `network_runner`, which proxies API calls.

        They are separate because `runner` may be preselected, and API tokens must not go through a proxy by default.
        """
        # `required=True` makes the field prompt for a choice, or preselect the only runner.
        self.fields["runner"] = build_runner_field(runners, required=True, help_text="The runner on your server.")
        # A submitted form requires it only if the selected provider does.
        self.fields["runner"].required = self.needs_runner or not self.is_bound
        self.fields["network_runner"] = build_runner_field(
            runners,
            required=False,
            help_text="Only needed if the portal cannot reach the URL, such as a private cluster.",
        )

    @property
    def selected_provider(self) -> Provider:
        return get_provider(self.cleaned_data["provider"])

    @property
    def imported_url(self) -> str:
        """The API URL that a kubeconfig supplied, shown so that users can confirm the cluster."""
        if not self.resources or self._get_base_url():  # nothing was discovered yet, or the user typed the URL
            return ""
        config = ConnectionConfig(base_url="", settings={}, credentials=self._get_credentials())
        return import_config_file(self.selected_provider, config).base_url

    def clean(self) -> None:
        """Add the errors of the selected provider's own fields, each with its label."""
        if self.account_form is not None:
            for field in self.account_form:
                for error in field.errors:
                    self.add_error(None, f"{field.label}: {error}")

    def discover(self) -> Sequence[DiscoveredResource]:
        """Return the resources that the token can access. On failure, add the errors to the form and return none."""
        discover = partial(
            discover_resources,
            self.selected_provider,
            self._get_credentials(),
            self._get_base_url(),
            self._get_runner(),
            settings=self.account_form.get_settings() if self.account_form is not None else {},
            organisation_id=self.organisation_id,
        )
        self.resources = call_with_form_errors(self, discover) or ()
        self.fields["is_continuous"].required = self.role == "hosting"
        return self.resources

    def get_choice(self) -> ResourceChoice | None:
        """Rerun discovery and return the selected resource, or add the errors to the form and return None."""
        selected_key = self.cleaned_data["resource"]
        resources = self.discover()
        resource = next((candidate for candidate in resources if candidate.key == selected_key), None)
        if resource is None:
            if not self.errors:  # a failed discovery has already added its own error
                self.add_error(None, "Select a resource from the list.")
            return None
        if self.fields["is_continuous"].required and self.cleaned_data["is_continuous"] is None:
            self.add_error(None, self.fields["is_continuous"].error_messages["required"])
            return None
        return ResourceChoice(
            self.selected_provider, self._get_credentials(), self._get_base_url(), resource, self._get_runner()
        )

    def _get_base_url(self) -> str:
        return "" if self.needs_runner else str(self.cleaned_data["base_url"])

    def _get_runner(self) -> Runner | None:
        runner_id = self.cleaned_data["runner" if self.needs_runner else "network_runner"]
        return next((runner for runner in self.runners if str(runner.pk) == runner_id), None)

    def _get_credentials(self) -> dict[str, str]:
        if self.account_form is not None:
            return self.account_form.get_credentials()
        optional_credentials = {name: self.cleaned_data[name] for name in OPTIONAL_CREDENTIALS}
        return build_credentials(self.selected_provider, self.cleaned_data["token"], **optional_credentials)


def _render_provider_help(provider: Provider) -> str:
    if provider.requires_runner:
        return "A runner on your server lists the releases and rolls back. The portal needs no token or SSH access."
    return "" if provider.discovery_settings else render_field_help(get_token_field(provider))


class ApproverForm(forms.Form):
    """Invites a person who may approve rollbacks."""

    email = forms.EmailField(label="Email", help_text="An invitation will be sent to this address.")
    name = forms.CharField(label="Name", max_length=200, required=False)
    role = forms.ChoiceField(label="Role")

    def __init__(self, organisation: Organisation, data: QueryDict | None = None) -> None:
        super().__init__(data)
        if not is_email_configured():
            self.fields["email"].help_text = "There is no mail server, so you get an invite link to send yourself."
        roles = Role.objects.filter(organisation=organisation, slug__in=list_approver_roles(organisation.pk))
        choices = [(role.slug, role.name) for role in roles.order_by("name")]
        hidden_role_slugs = find_unused_roles(organisation.pk)
        self.fields["role"].widget = RoleSelect(hidden_role_slugs)
        cast(forms.ChoiceField, self.fields["role"]).choices = choices
        offers_default_role = any(slug == DEFAULT_APPROVER_ROLE for slug, _ in choices)
        if offers_default_role:
            self.fields["role"].initial = DEFAULT_APPROVER_ROLE
