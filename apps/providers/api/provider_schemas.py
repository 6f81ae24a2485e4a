"""Response schemas for provider declarations."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Self

from pydantic import Field

from apps.web import rest_api
from rollback_portal.sdk import declarations
from rollback_portal.sdk.contract import Provider


class ProviderField(rest_api.ResponseSchema):
    """A setting or credential that a connection accepts."""

    name: str
    label: str
    required: bool
    kind: str
    help: str
    source: str = Field(description="Where to create or find a credential.")
    scope: str = Field(description="The permissions that a credential needs.")
    choices: list[str] = Field(description="Allowed values when `kind` is `choice`.")


class ProviderParameter(rest_api.ResponseSchema):
    """A parameter of an action or a check."""

    title: str
    kind: str
    required: bool
    help: str
    choices: list[str]


class ProviderAction(rest_api.ResponseSchema):
    """An action that a provider supports. `class` is its idempotency class; `params` lists its parameters."""

    name: str
    title: str
    risk: str
    idempotency: str = Field(serialization_alias="class")
    reversibility: str = Field(description="One of `automatic`, `by_hand` or `never`. See `undo` for details.")
    undo: str
    interruptible: bool
    expected_seconds: float
    params: dict[str, ProviderParameter]

    @classmethod
    def from_declaration(cls, action: declarations.Action) -> Self:
        return cls.from_row(
            action,
            risk=str(action.risk),
            idempotency=str(action.idempotency_class),
            reversibility=str(action.reversibility),
            expected_seconds=action.usual_seconds,
            params=_index_parameters(action.parameters),
        )


class ProviderCheck(rest_api.ResponseSchema):
    """A verification check that a provider supports. If it has a `unit`, it measures over `window_minutes`."""

    name: str
    title: str
    unit: str
    resolution_seconds: float = Field(description="The smallest time window that the provider supports.")
    params: dict[str, ProviderParameter]

    @classmethod
    def from_declaration(cls, check: declarations.Check) -> Self:
        return cls.from_row(check, params=_index_parameters(check.list_parameters()))


class ProviderResponse(rest_api.ResponseSchema):
    """A system that the portal can read and act on."""

    slug: str
    name: str
    default_base_url: str
    roles: list[str]
    settings: list[ProviderField]
    credentials: list[ProviderField]
    actions: list[ProviderAction]
    checks: list[ProviderCheck]
    support: str
    receives_webhooks: bool

    @classmethod
    def from_provider(cls, provider: Provider) -> Self:
        documented_settings = [replace(field, name=field.alias or field.name) for field in provider.settings]
        return cls.from_row(
            provider,
            roles=list(provider.roles),
            settings=[ProviderField.model_validate(field) for field in documented_settings],
            credentials=[ProviderField.model_validate(field) for field in provider.credentials],
            actions=[ProviderAction.from_declaration(action) for action in provider.actions],
            checks=[ProviderCheck.from_declaration(check) for check in provider.checks],
            receives_webhooks=provider.hook is not None,
        )


def _index_parameters(parameters: Iterable[declarations.Parameter]) -> dict[str, ProviderParameter]:
    return {parameter.name: ProviderParameter.model_validate(parameter) for parameter in parameters}
