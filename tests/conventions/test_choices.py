"""Forms and the API accept the same choices, and the OpenAPI schema lists them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any

import pytest
from django import forms
from django.urls import get_resolver
from pydantic import ValidationError

from apps.demo.views import FaultForm
from apps.portal.api.root import api
from apps.portal.views.gallery import SampleForm
from apps.web import rest_api

# Form field → API operation ID and field name.
FORM_TO_API_FIELD = {
    "SeverityForm.severity": "create_severity severity",
    "EnvironmentForm.kind": "create_environment kind",
    "EditEnvironmentForm.kind": "change_environment kind",
    "FreezeForm.stops": "create_freeze stops",
    "FreezeForm.repeat": "create_freeze repeat",
    "FreezeScheduleForm.repeat": "create_freeze repeat",
    "RoleForm.permission_codes": "create_role permissions",
    "EditRoleForm.permission_codes": "create_role permissions",
    "GrantForm.permission_codes": "set_grant permissions",
    "TokenForm.scopes": "create_token scopes",
    "RuleForm.kinds": "create_rule kinds",
    "EditRuleForm.kinds": "create_rule kinds",
    "RuleForm.severities": "create_rule severities",
    "EditRuleForm.severities": "create_rule severities",
    "RuleForm.impacts": "create_rule impacts",
    "EditRuleForm.impacts": "create_rule impacts",
    "ApproverPreviewForm.kind": "get_eligible_approvers kind",
    "ApproverPreviewForm.severity": "get_eligible_approvers severity",
    "DeclareForm.severity": "create_incident severity",
    "DeclareForm.impact": "create_incident impact",
    "DryRunForm.severity": "get_dry_run severity",
    "IncidentFilterForm.state": "list_incidents state",
    "IncidentFilterForm.severity": "list_incidents severity",
    "MetricFilterForm.of": "get_metrics scope",
    "MetricFilterForm.severity": "get_metrics severity",
    "WatchForm.severity": "create_monitor severity",
    "AlertRuleForm.severity": "create_alert_rule severity",
    "AlertFilterForm.state": "list_received_alerts state",
    "AlertFilterForm.outcome": "list_received_alerts outcome",
    "RejectionFilterForm.reason": "list_rejected_deliveries reason",
    "ItemResultForm.result": "create_completion result",
    "OutcomeForm.outcome": "create_drill_outcome outcome",
    "LinkForm.audience": "create_link audience",
    "RouteForm.audience": "create_notification_rule audience",
    "RouteForm.timing": "create_notification_rule timing",
    "NewWebhookForm.events": "create_webhook_endpoint events",
    "WebhookForm.events": "change_webhook_endpoint events",
    "EditWebhookForm.events": "change_webhook_endpoint events",
    "ComposerForm.audience": "create_update audiences",
    "ComposerForm.phase": "create_update phase",
    "ChannelMentionForm.channel_severities": "set_mention_policy channel_severities",
    "ChannelMentionForm.here_severities": "set_mention_policy here_severities",
}
EXEMPT_FIELDS = {
    f"{FaultForm.__name__}.fault": "demo only; imported here because the portal's URLs do not always load it",
    "PublicVersionForm.sections": "a query parameter that ignores unknown values",
    "_EnvironmentScopedForm.severity": "base class of the detection forms",
    "ServiceTokenForm.scopes": "shares the operation for personal tokens, which rejects the other scopes",
    "AssistantTokenForm.scopes": "offers the subset of scopes that MCP tools use",
    "TimelineFilterForm.group": "the API returns the whole timeline",
    "ResolutionForm.audience": "a hidden field that repeats the audience which the form named",
    "MessageForm.audience": "the API edits message templates as part of a playbook's YAML",
    "StarterForm.starting_point": "the API creates a playbook from its YAML",
    "DetailsForm.time_zone": "profile page only",
    "NotificationSettingsForm.channels": "profile page only",
    "ConnectionRoleForm.role": "initial setup only",
    "KeypressForm.Digits": "Twilio's callback during a call",
    "SetUpForm.time_zone": "initial setup only",
    "ApproverPreviewForm.impacts": "the API also accepts incident impacts",
}


def get_form_choices() -> dict[str, set[str]]:
    """Return the static choices of every form field, excluding numeric and yes/no fields."""
    assert get_resolver().url_patterns  # imports every view and form
    choices_by_field = {}
    for form in _iter_subclasses(forms.Form):
        is_product_form = form.__module__.startswith("apps.") and form is not SampleForm
        for name, field in getattr(form, "base_fields", {}).items():
            if isinstance(field, forms.ChoiceField) and not isinstance(field, forms.TypedChoiceField):
                choices = {str(value) for value, _ in field.choices} - {""}
                if choices and not choices <= {"yes", "no"} and is_product_form:
                    choices_by_field[f"{form.__name__}.{name}"] = choices
    return choices_by_field


def _iter_subclasses(base: type) -> Iterator[Any]:
    for subclass in base.__subclasses__():
        yield subclass
        yield from _iter_subclasses(subclass)


def get_api_choices(api_field: str) -> set[str]:
    """Return the choices that the OpenAPI schema lists for a body or query field, given as "operation_id field"."""
    operation_id, name = api_field.split()
    document = api.get_openapi_schema()
    operation = next(
        candidate
        for path in document["paths"].values()
        for candidate in path.values()
        if candidate["operationId"] == operation_id
    )
    query_schemas = {parameter["name"]: parameter["schema"] for parameter in operation.get("parameters", [])}
    body = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    return set(_iter_enum_values(query_schemas.get(name) or _resolve_ref(body, document)["properties"][name], document))


def _resolve_ref(schema: Any, document: Any) -> Any:
    for variant in (schema, *schema.get("anyOf", [])):
        if "$ref" in variant:
            return document["components"]["schemas"][variant["$ref"].rpartition("/")[2]]
    return schema


def _iter_enum_values(schema: Any, document: Any) -> Iterator[str]:
    """Yield a schema's allowed values (enum, examples or const), including those of its variants and items."""
    yield from schema.get("enum", schema.get("examples", []))
    yield from [schema["const"]] if "const" in schema else []
    for subschema in (*schema.get("anyOf", []), *([schema["items"]] if "items" in schema else [])):
        yield from _iter_enum_values(_resolve_ref(subschema, document), document)


def test_every_form_choice_field_is_mapped_or_exempt() -> None:
    assert sorted(get_form_choices()) == sorted([*FORM_TO_API_FIELD, *EXEMPT_FIELDS])


@pytest.mark.parametrize("field", FORM_TO_API_FIELD)
def test_api_choices_match_form_choices(field: str) -> None:
    assert get_api_choices(FORM_TO_API_FIELD[field]) == get_form_choices()[field]


class Example(rest_api.Body):
    """A request body with one choice field."""

    kind: Annotated[str, rest_api.OneOf(["production", "staging"], any_case=True)]


def test_invalid_choice_error_lists_valid_choices() -> None:
    assert Example(kind=" Production ").kind == "production"
    with pytest.raises(ValidationError, match="Must be production or staging"):
        Example(kind="prod")
