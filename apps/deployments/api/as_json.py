"""What programs see of services, environments, deployments and freezes."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import OuterRef, Prefetch, Q, QuerySet
from django.db.models.functions import JSONObject
from django.urls import reverse

from apps.accounts.scopes import place_of
from apps.accounts.visibility import EVERYTHING, Sight, within
from apps.deployments.models import (
    Dependency,
    Deployment,
    Environment,
    EnvironmentConnection,
    Freeze,
    Part,
    Pin,
    Service,
)
from apps.deployments.production.live_status import state

BULKY = ("summary", "flags", "migrations", "env_changes", "variables", "losses")  # of a release, and not shown here


def with_environments(services: QuerySet[Service], sight: Sight = EVERYTHING) -> QuerySet[Service]:
    """Fetch what `service_as_json` shows, of what is in sight, in five queries whatever the number."""
    pins = Pin.objects.filter(lifted_at=None).select_related("deployment")
    connections = EnvironmentConnection.objects.filter(environment=OuterRef("pk")).order_by("role")
    roles = ArraySubquery(connections.values_list(JSONObject(role="role", connection="connection_id")))
    environments = (
        within(Environment.objects.select_related("live", "freeze_switch"), sight)
        .annotate(connected=roles)
        .defer(*(f"live__{name}" for name in BULKY))
        .prefetch_related(Prefetch("pins", pins, "open_pins"))
        .order_by("name")
    )
    foreign_or_seen = Q(own=None) | Q(own__in=within(Service.objects.all(), sight))
    return services.prefetch_related(
        Prefetch("environments", environments, "known_environments"),
        Prefetch("parts", Part.objects.filter(retired=False), "known_parts"),
        Prefetch("dependencies", Dependency.objects.filter(foreign_or_seen).select_related("own"), "known_needs"),
    )


def service_as_json(service: Any, releases: Sight = EVERYTHING) -> dict[str, Any]:
    """Return a service that was fetched by `with_environments`; what is inside only for who may see its releases."""
    return {
        "id": str(service.pk),
        "slug": service.slug,
        "name": service.name,
        "description": service.description,
        "rto_minutes": service.rto_minutes,
        "audience": service.audience,
        "parts": [part.name for part in service.known_parts],
        "dependencies": [
            {
                "purpose": one.purpose,
                "name": str(one),
                "service": one.own.slug if one.own else None,
                "status_url": one.status_url,
            }
            for one in (service.known_needs if releases.holds(place_of(service)) else [])
        ],
        "environments": [environment_as_json(one, service, releases) for one in service.known_environments],
        "created_at": service.created_at,
        "html_url": page_of(service),
    }


def environment_as_json(environment: Any, service: Service, releases: Sight = EVERYTHING) -> dict[str, Any]:
    """Return an environment as a part of its service; beyond `releases` no release and no connection is named."""
    inside = releases.holds(place_of(environment))
    live, pins = (environment.live, environment.open_pins) if inside else (None, [])
    connected = {one["role"]: one["connection"] for one in environment.connected}
    return {
        "id": str(environment.pk),
        "service": service.slug,
        "name": environment.name,
        "kind": environment.kind,
        "public_url": environment.public_url,
        "serving": environment.serving if inside else {},
        "connections": connected if inside else {},
        "live": _live(live, environment) if live else None,
        "pinned": _pin(pins[0]) if pins and pins[0].holds else None,
        "held": _pin(pins[0]) if pins else None,
        "rollbacks_frozen": environment.freeze_switch.frozen,
        "frozen_connections": sorted(set(connected.values()) & set(environment.freeze_switch.held)),
        "html_url": f"{page_of(service)}#{environment.name}",
    }


def deployment_as_json(deployment: Deployment) -> dict[str, Any]:
    """Return a deployment; its service and environment should be fetched with it."""
    return {
        "id": str(deployment.pk),
        "service": deployment.service.slug,
        "environment": deployment.environment.name,
        "reference": deployment.reference,
        "version": deployment.version,
        "commit": deployment.commit,
        "author": deployment.author,
        "summary": deployment.summary,
        "deployed_at": deployment.deployed_at,
        "good": deployment.good,
        "preview_reviewed": deployment.preview_reviewed,
        "flags": deployment.flags,
        "migrations": deployment.migrations,
        "env_changes": deployment.env_changes,
        "variables": (deployment.variables or {}).get("seen"),
        "losses": deployment.losses,
        "playbook": deployment.playbook or None,
        "live": deployment.environment.live_id == deployment.pk,
        "usable": deployment.usable,
        "usable_reason": deployment.usable_reason,
        "checked_at": deployment.checked_at,
        "html_url": f"{page_of(deployment.service)}#{deployment.environment.name}",
    }


def freeze_as_json(freeze: Freeze) -> dict[str, Any]:
    """Return a freeze; `approval` is the request that a second person has to approve before it is lifted.

    An environment is told with its service: "production" alone is a name that many have.
    """
    service = freeze.environment.service if freeze.environment else freeze.service
    asked = freeze.question if freeze.question and freeze.question.state == "open" else None
    return {
        "id": str(freeze.pk),
        "stops": freeze.stops,
        "scope": freeze.scope,
        "service": service.slug if service else None,
        "environment": freeze.environment.name if freeze.environment else None,
        "reason": freeze.reason,
        "active": freeze.lifted_at is None,
        "created_by": freeze.created_by.name if freeze.created_by else None,
        "created_at": freeze.created_at,
        "lifted_by": freeze.lifted_by.name if freeze.lifted_by else None,
        "lifted_at": freeze.lifted_at,
        "approval": str(asked.pk) if asked else None,
        "html_url": settings.BASE_URL + reverse("deployments:freezes"),
    }


def page_of(service: Service) -> str:
    """Return the address of the service's page."""
    return str(settings.BASE_URL + reverse("deployments:service", args=[service.slug]))


def _pin(pin: Pin) -> dict[str, Any]:
    return {"version": pin.deployment.version, "since": pin.since}


def _live(live: Deployment, environment: Environment) -> dict[str, Any]:
    return {
        "id": str(live.pk),
        "reference": live.reference,
        "version": live.version,
        "since": environment.live_since,
        **state(environment).as_json(),
    }
