"""Generic webhook adapter: receives alerts from any monitor that can send JSON."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from rollback_portal.adapters.webhook import mapping
from rollback_portal.adapters.webhook.paths import iter_leaves, parse_path, parse_paths
from rollback_portal.adapters.webhook.webhooks import GenericWebhookScheme
from rollback_portal.sdk.alert_webhooks import check_secret
from rollback_portal.sdk.alerts import clean_text
from rollback_portal.sdk.capabilities.field_mapping import MappingResult
from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Field, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET

MAX_LISTED_FIELDS = 200


def _build_mapping_field(name: str, label: str, help: str, **options: Any) -> Field:
    """Return an optional setting that shows its default as the placeholder."""
    defaults: dict[str, Any] = {"placeholder": mapping.DEFAULT_PATHS.get(name, ""), "validator": parse_path}
    return Field(name, label, required=False, help=help, **(defaults | options))


class GenericWebhook(ReadOnlyProvider):
    """A monitor that posts JSON to the portal. Implements `SupportsFieldMapping`."""

    slug = "webhook"
    name = "Generic webhook"
    runner_kind = None  # only receives webhooks
    settings = (
        _build_mapping_field(
            "id_path",
            "ID path",
            "A field that is the same when an alert fires and resolves, such as monitor.id. Separate several with "
            "commas.",
            validator=parse_paths,
        ),
        _build_mapping_field("title_path", "Title path", "Separate several paths with commas.", validator=parse_paths),
        _build_mapping_field("state_path", "State path", "The field that says whether the alert is firing."),
        _build_mapping_field(
            "resolved_values",
            "Resolved values",
            "Comma-separated states that mean resolved. Any other state means firing.",
            placeholder=mapping.DEFAULT_RESOLVED_VALUES,
            validator=mapping.parse_resolved_values,
        ),
        _build_mapping_field("severity_path", "Severity path", "Becomes the label “severity”, for alert rules."),
        _build_mapping_field("url_path", "URL path", "A link to the alert in the monitor."),
        _build_mapping_field(
            "labels",
            "Labels",
            "One per line: name = path, or the path of an object whose fields all become labels.",
            kind="lines",
            validator=mapping.parse_label_lines,
        ),
        _build_mapping_field(
            "alerts_path",
            "Alert list path",
            "Only if the body has a list of alerts. Other paths then start at each alert; $.name starts at the body.",
        ),
    )
    credentials = (
        replace(
            WEBHOOK_SECRET,
            required=True,
            help="The monitor sends it as a bearer token, as a basic auth password, or as ?token=… in the URL.",
            source="Generate a random value, for example with openssl rand -hex 32.",
        ),
    )
    hook = GenericWebhookScheme()
    address_schemes = ()
    roles = ("metrics",)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the secret. There is no API to call."""
        return [check_secret(access.credentials.get(WEBHOOK_SECRET.name, ""), "webhook secret")]

    def map_payload(self, payload: Mapping[str, object], settings: Mapping[str, object]) -> MappingResult:
        return mapping.map_alerts(payload["body"], settings)

    def list_fields(self, payload: Mapping[str, object]) -> Sequence[tuple[str, str]]:
        leaves = islice(iter_leaves(payload["body"]), MAX_LISTED_FIELDS)
        return [(str(path), clean_text(mapping.format_value(value))) for path, value in leaves]
