"""The fields of a provider that needs more than one token before it can list resources, such as a cloud account."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from apps.providers.connections import get_external_id
from apps.providers.views import CredentialsForm, build_connection_field
from rollback_portal.sdk.contract import Provider
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET


class AccountForm(CredentialsForm):
    """A provider's discovery settings and credentials. Its field names start with the provider's slug."""

    use_required_attribute = False  # only the selected provider's fields are required

    def __init__(self, provider: Provider, organisation_id: Any, data: Mapping[str, object] | None = None) -> None:
        super().__init__(provider, data, prefix=provider.slug)
        # The external ID identifies the organisation in the trust policy of a cloud role.
        self.external_id = get_external_id(organisation_id) if provider.uses_external_id else ""
        self.setting_specs = [spec for spec in provider.settings if spec.name in provider.discovery_settings]
        setting_fields = {f"settings_{spec.name}": build_connection_field(spec) for spec in self.setting_specs}
        self.fields.pop(f"credentials_{WEBHOOK_SECRET.name}", None)  # discovery does not use it
        self.fields = setting_fields | self.fields  # settings are shown before credentials

    def get_settings(self) -> dict[str, object]:
        """Return the settings that were entered."""
        return self.get_entered_values("settings", self.setting_specs)

    def get_credentials(self) -> dict[str, Any]:
        """Return the credentials that were entered."""
        return self.get_entered_values("credentials", self.provider.credentials)
