"""Row visibility: an actor sees the rows of their organisation in the services they have access to.

The lookup and pagination helpers of `rest_api` apply it for the API and for pages, and each queryset's `visible_to`
applies it elsewhere. A hidden row is indistinguishable from a missing one. Text that may be shown outside its own
scope is a `ScopedText`.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import Any, TypeVar
from uuid import UUID

from django.apps import apps
from django.db.models import Model, Q, QuerySet, Value

from apps.accounts.models import Grant, Person
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.accounts.permissions.actors import Actor, Principal
from apps.accounts.permissions.checks import get_permissions, get_scopes_with_permission
from apps.accounts.permissions.scopes import ENVIRONMENT_LABEL, PARENT_FIELDS, SERVICE_LABEL, Scope, get_scope
from apps.timeline.audit_log import System

QuerySetT = TypeVar("QuerySetT", bound=QuerySet[Model, object])
IdSet = frozenset[UUID]
NO_IDS: IdSet = frozenset()


@dataclass(frozen=True)
class Visibility:
    """What an actor can see: everything, or specific services and environments.

    `parent_services` holds the services of the visible environments.
    """

    unrestricted: bool = False
    services: IdSet = NO_IDS
    environments: IdSet = NO_IDS
    parent_services: IdSet = NO_IDS

    @property
    def key(self) -> str:
        """This visibility as a cache key, which `parse_visibility_key` can decode. Empty means unrestricted."""
        if self.unrestricted:
            return ""
        id_sets = (self.services, self.environments, self.parent_services)
        id_lists = [",".join(sorted(map(str, id_set))) for id_set in id_sets]
        return ";".join(id_lists)

    def includes(self, scope: Scope) -> bool:
        """Return whether a service or environment is visible. An empty (organisation-wide) scope always is."""
        if self.unrestricted or not scope:
            return True
        if scope.environment is None:
            # Access to one environment also makes its parent service visible.
            return scope.service in self.services | self.parent_services
        return scope.service in self.services or scope.environment in self.environments


FULL_VISIBILITY = Visibility(unrestricted=True)
NO_VISIBILITY = Visibility()


@dataclass(frozen=True)
class ScopedText:
    """Text that names or quotes something in `scope`, such as a blocking reason, and what other readers get instead."""

    text: str = dataclasses.field(repr=False)  # so that formatting the object by mistake reveals nothing
    scope: Scope
    redacted_text: str = "Blocked by an environment that you cannot access."

    def render(self, visibility: Visibility) -> str:
        return self.text if visibility.includes(self.scope) else self.redacted_text


def get_visibility(person: Actor, permission: str = SEE) -> Visibility:
    """Return the services and environments in which a Person, a service account or SYSTEM has `permission`.

    The result is cached on the Person. It costs at most one query more than a permission check.
    """
    if isinstance(person, System) or permission in get_permissions(person):
        return FULL_VISIBILITY  # the permission applies to the whole organisation
    if not isinstance(person, Person):
        return Visibility()  # nothing is visible, because only people have per-service grants
    cache = person.__dict__.setdefault("_visibility_cache", {})
    if permission not in cache:
        scope_ids = get_scopes_with_permission(person, permission)
        services = frozenset(UUID(service_id) for service_id in scope_ids.services)
        environments = frozenset(UUID(environment_id) for environment_id in scope_ids.environments)
        cache[permission] = Visibility(
            services=services, environments=environments, parent_services=_get_parent_services(environments)
        )
    return cache[permission]


def get_internal_visibility(person: Principal) -> Visibility:
    """Return the scopes in which the person has both SEE and SEE_INTERNAL."""
    visibility = get_visibility(person)
    internal = get_visibility(person, SEE_INTERNAL)
    if visibility.unrestricted:
        return internal
    if internal.unrestricted:
        return visibility
    environments = visibility.environments & internal.environments
    return Visibility(
        services=visibility.services & internal.services,
        environments=environments,
        parent_services=_get_parent_services(environments),
    )


def parse_visibility_key(key: str) -> Visibility:
    """Rebuild a Visibility from its `key`."""
    if not key:
        return FULL_VISIBILITY
    services, environments, parent_services = (_parse_ids(id_list) for id_list in key.split(";"))
    return Visibility(services=services, environments=environments, parent_services=parent_services)


def _parse_ids(id_list: str) -> IdSet:
    return frozenset(UUID(object_id) for object_id in id_list.split(",") if object_id)


def filter_visible_to(queryset: QuerySetT, person: Principal) -> QuerySetT:
    """Restrict the queryset to the rows of the person's organisation that they can see."""
    return filter_by_visibility(queryset.filter(organisation_id=person.organisation_id), get_visibility(person))


def filter_by_visibility(queryset: QuerySetT, visibility: Visibility) -> QuerySetT:
    """Exclude rows in services outside `visibility`. Rows that belong to no service are kept."""
    if visibility.unrestricted:
        return queryset
    if hasattr(queryset.model, "visibility_key"):
        # A row of this model can span several services. Attach the viewer's serialised visibility to it, so that the
        # instance can later leave out the services that the viewer may not see.
        queryset = queryset.annotate(visibility_key=Value(visibility.key))
    if hasattr(queryset.model, "scope_ids"):
        # The row's text is about several scopes, and all must be visible. Null (unknown) never matches.
        environments = filter_by_visibility(apps.get_model(ENVIRONMENT_LABEL).objects.all(), visibility)
        visible_ids = [*visibility.services, *visibility.parent_services, *environments.values_list("pk", flat=True)]
        queryset = queryset.filter(scope_ids__contained_by=visible_ids)
    return queryset.filter(_build_filter(queryset.model, visibility))


def can_see(person: Actor, instance: object) -> bool:
    """Return whether the scope of `instance`, a row of the person's organisation, is visible to them."""
    return get_visibility(person).includes(get_scope(instance))


def _get_parent_services(environments: IdSet) -> IdSet:
    """Return the IDs of the services that own these environments, each of which must appear in a role grant."""
    if not environments:
        return NO_IDS
    grants = Grant.objects.filter(environment__in=environments)
    return frozenset(grants.values_list("environment__service_id", flat=True))


def _build_filter(model: type[Model], visibility: Visibility, prefix: str = "") -> Q:
    """Return the filter for visible rows of `model`. `prefix` is the lookup path from the queried model to it."""
    if model._meta.label_lower == SERVICE_LABEL:
        return _prefixed_q(prefix, pk__in=visibility.services | visibility.parent_services)
    if model._meta.label_lower == ENVIRONMENT_LABEL:
        in_visible_service = _prefixed_q(prefix, service__in=visibility.services)
        return in_visible_service | _prefixed_q(prefix, pk__in=visibility.environments)

    # A row without a service or environment of its own inherits the visibility of its parent, such as an incident.
    field_names = {field.name for field in model._meta.local_fields}
    parent_fields: list[str] = [name for name in PARENT_FIELDS if name in field_names]
    parent_visible = _build_parent_filter(model, parent_fields, visibility, prefix)
    scope_fields: list[str] = [name for name in ("service", "environment") if name in field_names]
    if not scope_fields:
        return parent_visible
    in_scope = _build_scope_filter(scope_fields, visibility, prefix)
    sets_only_one_scope_field = getattr(model, "has_service_or_environment", False)
    if sets_only_one_scope_field:  # `service` is then null if `environment` is set, so use the environment's service
        in_scope |= _prefixed_q(prefix, environment__service__in=visibility.services)
    unscoped = Q(**{f"{prefix}{name}__isnull": True for name in scope_fields})
    return in_scope | (unscoped & parent_visible)


def _build_parent_filter(model: type[Model], parent_fields: list[str], visibility: Visibility, prefix: str) -> Q:
    """Return the filter for rows whose parent object, such as an incident, is visible.

    `parent_fields` are foreign keys in order of priority, and the first non-null one is the parent. A row without a
    parent is visible. `prefix` is the lookup path from the queried model to `model`.
    """
    if not parent_fields:
        return Q()
    field_name, *remaining_fields = parent_fields
    field: Any = model._meta.get_field(field_name)
    parent_prefix = f"{prefix}{field_name}__"
    parent_visible = _build_filter(field.remote_field.model, visibility, parent_prefix)
    if not field.null:
        return parent_visible
    has_parent = _prefixed_q(parent_prefix, isnull=False)
    no_parent = _prefixed_q(parent_prefix, isnull=True)
    next_parent_visible = _build_parent_filter(model, remaining_fields, visibility, prefix)
    return (has_parent & parent_visible) | (no_parent & next_parent_visible)


def _build_scope_filter(scope_fields: list[str], visibility: Visibility, prefix: str) -> Q:
    """Return the filter for rows whose service or environment is visible.

    `scope_fields` lists which of these two columns the model has, and `prefix` is the lookup path to the model.
    """
    if scope_fields == ["service"]:
        return _prefixed_q(prefix, service__in=visibility.services | visibility.parent_services)
    in_visible_environment = _prefixed_q(prefix, environment__in=visibility.environments)
    if scope_fields == ["environment"]:
        return _prefixed_q(prefix, environment__service__in=visibility.services) | in_visible_environment

    in_visible_service = _prefixed_q(prefix, service__in=visibility.services)
    # Access to one environment also shows the rows that apply to its service as a whole.
    is_service_wide = _prefixed_q(prefix, environment__isnull=True, service__in=visibility.parent_services)
    return in_visible_service | in_visible_environment | is_service_wide


def _prefixed_q(prefix: str, **lookups: object) -> Q:
    return Q(**{prefix + lookup: value for lookup, value in lookups.items()})
