"""Loads the services and environments that the API returns."""

from __future__ import annotations

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import F, OuterRef, Prefetch, Q, QuerySet
from django.db.models.functions import JSONObject

from apps.accounts.permissions import FULL_VISIBILITY, Visibility, filter_by_visibility
from apps.deployments.models import (
    Dependency,
    Environment,
    EnvironmentConnection,
    Service,
    ServiceComponent,
    prefetch_open_pins,
)
from apps.releases.still_running import annotate_rollback_origin

# Large, and not needed for a live release.
DEFERRED_DEPLOYMENT_FIELDS = ("summary", "flags", "migrations", "env_changes", "variables", "losses")


def prefetch_service_details(
    services: QuerySet[Service], visibility: Visibility = FULL_VISIBILITY, *, include_archived: bool = True
) -> QuerySet[Service]:
    """Prefetch the visible data that `ServiceResponse` needs, in a constant five queries."""
    environments = _get_detailed_environments(visibility)
    if not include_archived:
        services = services.filter(archived_at=None)
        environments = environments.filter(archived_at=None)

    visible_services = filter_by_visibility(Service.objects.all(), visibility)
    is_external_or_visible = Q(internal_service=None) | Q(internal_service__in=visible_services)
    dependencies = Dependency.objects.filter(is_external_or_visible).select_related("internal_service")
    return services.prefetch_related(
        Prefetch("environments", environments, to_attr="known_environments"),
        Prefetch("components", ServiceComponent.objects.filter(retired=False), to_attr="known_components"),
        Prefetch("dependencies", dependencies, to_attr="known_dependencies"),
    )


def _get_detailed_environments(visibility: Visibility) -> QuerySet[Environment]:
    """Return the visible environments by name, with the related data that the API response includes."""
    connections = EnvironmentConnection.objects.filter(environment=OuterRef("pk")).order_by("role")
    connections_json = ArraySubquery(connections.values_list(JSONObject(role="role", connection="connection_id")))
    visible_environments = filter_by_visibility(Environment.objects.all(), visibility)
    deferred_fields = [f"live__{name}" for name in DEFERRED_DEPLOYMENT_FIELDS]
    return (
        annotate_rollback_origin(visible_environments)
        .select_related("live", "freeze_switch")
        .annotate(connected=connections_json, prerequisite_name=F("requires_verification_in__name"))
        .defer(*deferred_fields)
        .prefetch_related(prefetch_open_pins())
        .order_by("name")
    )
