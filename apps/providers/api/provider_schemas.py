"""API schemas and serializers for provider declarations."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ninja import Schema
from pydantic import Field

from rollback_portal.sdk import declarations
from rollback_portal.sdk.contract import Provider


class FieldAnswer(Schema):
    """A setting or credential that a connection accepts."""

    name: str
    label: str
    required: bool
    kind: str
    help: str
    source: str = Field(description="Where to create or find a credential.")
    scope: str = Field(description="The permissions that a credential needs.")
    choices: list[str] = Field(description="Allowed values when `kind` is `choice`.")


class ActionAnswer(Schema):
    """An action that a provider supports. `class` is its idempotency class; `params` lists its parameters."""

    name: str
    title: str
    risk: str
    idempotency: str = Field(alias="class")
    reversibility: str = Field(description="One of `automatic`, `by_hand` or `never`. See `undo` for details.")
    undo: str
    interruptible: bool
    usual_seconds: float
    params: dict[str, Any]


class DeclaredCheckAnswer(Schema):
    """A verification check that a provider supports. If it has a `unit`, it measures over `window_minutes`."""

    name: str
    title: str
    unit: str
    resolution_seconds: float = Field(description="The smallest time window that the provider supports.")
    params: dict[str, Any]


class ProviderAnswer(Schema):
    """A system that the portal can read and act on."""

    slug: str
    name: str
    default_base_url: str
    roles: list[str]
    settings: list[FieldAnswer]
    credentials: list[FieldAnswer]
    actions: list[ActionAnswer]
    checks: list[DeclaredCheckAnswer]
    support: str
    receives_webhooks: bool


class Providers(Schema):
    """A page of providers."""

    items: list[ProviderAnswer]
    next: str | None


def provider_as_json(provider: Provider) -> dict[str, Any]:
    return {
        "slug": provider.slug,
        "name": provider.name,
        "default_base_url": provider.default_base_url,
        "roles": list(provider.roles),
        "settings": [_field_as_json(field) for field in provider.settings],
        "credentials": [_field_as_json(field) for field in provider.credentials],
        "actions": [_action_as_json(action) for action in provider.actions],
        "checks": [_check_as_json(check) for check in provider.checks],
        "support": provider.support,
        "receives_webhooks": provider.hook is not None,
    }


def _field_as_json(field: declarations.Field) -> dict[str, Any]:
    return {
        "name": field.name,
        "label": field.label,
        "required": field.required,
        "kind": field.kind,
        "help": field.help,
        "source": field.source,
        "scope": field.scope,
        "choices": list(field.choices),
    }


def _action_as_json(action: declarations.Action) -> dict[str, Any]:
    return {
        "name": action.name,
        "title": action.title,
        "risk": str(action.risk),
        "class": str(action.idempotency_class),
        "reversibility": str(action.reversibility),
        "undo": action.undo,
        "interruptible": action.interruptible,
        "usual_seconds": action.usual_seconds,
        "params": _parameters_as_json(action.parameters),
    }


def _check_as_json(check: declarations.Check) -> dict[str, Any]:
    return {
        "name": check.name,
        "title": check.title,
        "unit": check.unit,
        "resolution_seconds": check.resolution_seconds,
        "params": _parameters_as_json(check.list_parameters()),
    }


def _parameters_as_json(parameters: Iterable[declarations.Parameter]) -> dict[str, Any]:
    return {
        parameter.name: {
            "title": parameter.title,
            "kind": parameter.kind,
            "required": parameter.required,
            "help": parameter.help,
            "choices": list(parameter.choices),
        }
        for parameter in parameters
    }
