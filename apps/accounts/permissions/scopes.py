"""Permission scopes: the service and environment that an object belongs to."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.db.models import Model

SERVICE_LABEL, ENVIRONMENT_LABEL = "deployments.service", "deployments.environment"
PARENT_FIELDS = (
    "incident",
    "rollback",
    "checklist",
    "item",
    "step",
    "attempt",
    "approval_request",
    "note",
)  # relations that lead to a parent object


@dataclass(frozen=True)
class Scope:
    """A service and optionally one of its environments. An empty scope means the whole organisation."""

    service: UUID | None = None
    environment: UUID | None = None

    def __bool__(self) -> bool:
        return self.service is not None or self.environment is not None


ORGANISATION_SCOPE = Scope()


def get_scope(instance: Any) -> Scope:
    """Return the service and environment that a model instance belongs to, or else the organisation-wide scope.

    An instance without either takes the scope of its parent, such as its incident. Following a relation that is not
    loaded runs a query.
    """
    label = get_model_label(instance)
    service_id = getattr(instance, "service_id", None)
    if label == SERVICE_LABEL:
        return Scope(service=instance.pk)
    if label == ENVIRONMENT_LABEL:
        return Scope(service_id, instance.pk)
    if service_id is not None:
        return Scope(service_id, getattr(instance, "environment_id", None))
    if getattr(instance, "environment_id", None) is not None:
        return get_scope(instance.environment)
    for name in PARENT_FIELDS:
        parent = getattr(instance, name, None)
        if parent is None:
            continue
        if scope := get_scope(parent):  # the organisation-wide scope is falsy
            return scope
    return ORGANISATION_SCOPE


def get_model_label(instance: object) -> str:
    """Return the lowercase "app.model" label of a model instance, or "" for anything else."""
    return instance._meta.label_lower if isinstance(instance, Model) else ""
