"""Looks up the services and environments that rules refer to, without importing their higher-level app."""

from __future__ import annotations

from typing import Any, TypedDict, TypeVar
from uuid import UUID

from django.db.models import Model

from apps.approvals.models import Rule
from apps.approvals.rules.matching import EnvironmentLike
from apps.core.exceptions import InvalidInputError

ModelT = TypeVar("ModelT", bound=Model)
ServiceModel: Any = Rule._meta.get_field("service").related_model
EnvironmentModel: Any = Rule._meta.get_field("environment").related_model


class RuleScope(TypedDict):
    service: Model | None
    environment: EnvironmentLike | None


def list_environments(organisation_id: UUID) -> list[EnvironmentLike]:
    """Return the organisation's environments with their services, ordered by name. One query."""
    environments = EnvironmentModel.objects.filter(organisation_id=organisation_id).select_related("service")
    return list(environments.order_by("service__name", "name"))


def resolve_scope(organisation_id: UUID, service_slug: str, environment_name: str) -> RuleScope:
    """Resolve names to a rule's scope, which is a service or an environment, never both. Empty names mean no scope.

    Raises InvalidInputError (`unknown_reference`) with the same message for foreign and unknown names.
    """
    if not service_slug and not environment_name:
        return {"service": None, "environment": None}
    service = _get_referenced(ServiceModel, "service", organisation_id=organisation_id, slug__or_former=service_slug)
    if not environment_name:
        return {"service": service, "environment": None}
    environment = _get_referenced(
        EnvironmentModel,
        "environment",
        organisation_id=organisation_id,
        service=service,
        name__or_former=environment_name,
    )
    return {"service": None, "environment": environment}


def _get_referenced(model: type[ModelT], field: str, **lookup: object) -> ModelT:
    """Return the row that matches `lookup`, or raise an `unknown_reference` error for `field`."""
    # No name has control characters, and Postgres would reject a NUL in the query.
    if not all(value.isprintable() for value in lookup.values() if isinstance(value, str)):
        raise _unknown_reference_error(field)
    instance = model._default_manager.filter(**lookup).first()
    if instance is None:
        raise _unknown_reference_error(field)
    return instance


def _unknown_reference_error(field: str) -> InvalidInputError:
    return InvalidInputError(f"{field}: not found.", code="unknown_reference", field=field)
