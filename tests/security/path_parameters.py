"""Fills path parameters with the IDs of own, foreign or nonexistent objects."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from tests.security.routes import Route

NONEXISTENT_IDS: dict[str, Any] = {
    "uuid": "0195f0a0-0000-7000-8000-000000000000", "slug": "no-such-thing", "position": 99, "draft": 99,
    "factor": 0,
}  # fmt: skip
# (path prefix pattern, parameter, key in `Tenant.object_ids`); the first match wins.
PARAMETER_OBJECTS: list[tuple[str, str, str]] = [
    (r"/people/groups/", "mapping_id", "mapping"),
    (r"/invitations/", "person_id", "invitation"),
    (r"/people/tokens/", "token_id", "service_token"),
    (r"/api/v1/group-mappings/", "id", "mapping"),
    (r"/api/v1/tokens/", "id", "service_token"),
    (r"/people/on-call/overrides/", "cover_id", "cover"),
    (r"/people/on-call/", "duty", "duty"),
    (r"/reservations/", "taken_id", "occupancy"),
    (r"/windows/", "window_id", "window"),
    (r"/api/v1/reservations/", "id", "occupancy"),
    (r"/api/v1/release-windows/", "id", "window"),
    (r"/api/v1/on-call-overrides/", "id", "cover"),
    (r"/api/v1/on-call/", "duty", "duty"),
    (r"/api/v1/severities/", "severity", "severity"),
    (r"/people/", "person_id", "person"),
    (r"/people/", "slug", "role"),
    (r"/profile/", "token_id", "token"),
    (r"/profile/factors/", "factor_id", "factor"),
    (r"/approvals/[^/]+/withdrawal/", "pk", "answered"),
    (r"/approvals/pending-acknowledgements/", "pk", "debt"),
    (r"/approvals/break-glass/", "pk", "glass"),
    (r"/approvals/", "pk", "question"),
    (r"/rules/", "pk", "rule"),
    (r"/automatic-rollbacks/monitors/", "pk", "watch"),
    (r"/automatic-rollbacks/alert-rules/", "pk", "alert_rule"),
    (r"/incidents/.+/pending/", "update_id", "waiting"),
    (r"/incidents/.+/updates/", "update_id", "update"),
    (r"/status-page/outages/", "pk", "outage"),
    (r"/api/v1/status-page/outages/", "id", "outage"),
    (r"/maintenance/", "pk", "maintenance"),
    (r"/api/v1/maintenance/", "id", "maintenance"),
    (r"/api/v1/updates/", "id", "update"),
    (r"/incidents/.+/links/", "link_id", "link"),
    (r"/incidents/.+/deliveries/", "update_id", "update"),
    (r"/incidents/.+/deliveries/", "route", "route"),
    (r"/incidents/.+/files/", "attachment_id", "file"),
    (r"/incidents/.+/environments/", "environment_id", "environment_id"),
    (r"/incidents/.+/notes/", "note_id", "note"),
    (r"/notification-rules/groups/", "pk", "connection"),
    (r"/notification-rules/", "pk", "route"),
    (r"/chat-accounts/", "pk", "chat_account"),
    (r"/profile/devices/new/", "kind", "push_app"),
    (r"/profile/devices/", "pk", "device"),
    (r"/pages/", "pk", "on_call_page"),
    (r"/api/v1/pages/", "id", "on_call_page"),
    (r"/messages/", "pk", "message"),
    (r"/api/v1/chat-accounts/", "id", "chat_account"),
    (r"/subscribers/", "pk", "subscription"),
    (r"/status/", "slug", "organisation"),
    (r"/playbooks/documents/", "id", "document"),
    (r"/playbooks/", "part", "part"),
    (r"/(api/v1/|incident-)metrics/", "name", "measure"),
    (r"/pickers/", "name", "picker"),
    (r"/drills/calendars/", "pk", "calendar"),
    (r"/drills/playbooks/", "slug", "playbook"),
    (r"/drills/schedules/", "pk", "drill_schedule"),
    (r"/api/v1/drill-schedules/", "id", "drill_schedule"),
    (r"/drills/", "pk", "drill"),
    (r"/api/v1/drills/", "id", "drill"),
    (r"/api/v1/drill-calendars/", "id", "calendar"),
    (r"/schema-exemptions/", "pk", "schema_exemption"),
    (r"/api/v1/schema-exemptions/", "id", "schema_exemption"),
    (r"/rollbacks/still-running/", "incident", "incident"),
    (r"/rollbacks/environments/", "environment", "environment_id"),
    (r"/rollbacks/groups/", "pk", "rollback_group"),
    (r"/api/v1/rollback-groups/", "id", "rollback_group"),
    (r"/rollbacks/advice/", "incident", "incident"),
    (r"/rollbacks/dry-runs/", "slug", "playbook"),
    (r"/api/v1/monitors/", "id", "watch"),
    (r"/alerts/", "pk", "alert"),
    (r"/api/v1/received-alerts/", "id", "alert"),
    (r"/api/v1/alert-rules/", "id", "alert_rule"),
    (r"/api/v1/links/", "id", "link"),
    (r"/api/v1/notification-rules/", "id", "route"),
    (r"/api/v1/subscribers/", "id", "subscription"),
    (r"/api/v1/notes/", "id", "note"),
    (r"/api/v1/files/", "id", "file"),
    (r"/api/v1/playbooks/documents/", "id", "document"),
    (r"/services/", "slug", "service"),
    (r"/services/", "name", "environment"),
    (r"/services/", "deployment_id", "deployment"),
    (r"/deployments/", "deployment_id", "deployment"),
    (r"/freezes/.*/cancellation", "freeze_id", "scheduled_freeze"),
    (r"/freezes/", "freeze_id", "freeze"),
    (r"/connections/new/", "slug", "provider"),
    (r"/connections/.+/field-mapping/", "connection_id", "webhook_connection"),
    (r"/api/v1/connections/.+/mapping-previews", "id", "webhook_connection"),
    (r"/connections/", "connection_id", "connection"),
    (r"/runner/v1/", "job_id", "runner"),  # any UUID: no user's credentials are valid here
    (r"/runners/", "runner_id", "runner"),
    (r"/api/v1/runners/", "id", "runner"),
    (r"/webhooks/deliveries/", "pk", "webhook_delivery"),
    (r"/webhooks/", "pk", "webhook_endpoint"),
    (r"/api/v1/webhook-deliveries/", "id", "webhook_delivery"),
    (r"/api/v1/webhook-endpoints/", "id", "webhook_endpoint"),
    (r"/production/", "connection_id", "connection"),
    (r"/playbooks/", "slug", "playbook"),
    (r"/playbooks/", "number", "draft"),
    (r"", "position", "position"),
    (r"/(incidents|status)/", "pk", "incident"),
    (r"/checklist-items/", "pk", "item"),
    (r"/rollbacks/(roll-forward|code-changes|container-logs)/", "environment", "environment_id"),
    (r"/rollbacks/", "pk", "rollback"),
    (r"/hooks/", "provider", "provider"),
    (r"/hooks/", "source", "connection"),
    (r"/api/v1/approvals/[^/]+/votes/mine", "id", "answered"),
    (r"/api/v1/approvals/", "id", "question"),
    (r"/api/v1/people/", "id", "person"),
    (r"/api/v1/(people|roles)/", "slug", "role"),
    (r"/api/v1/pending-acknowledgements/", "id", "debt"),
    (r"/api/v1/break-glass/", "id", "glass"),
    (r"/api/v1/rules/", "id", "rule"),
    (r"/api/v1/pending-updates/", "id", "waiting"),
    (r"/api/v1/connections/", "id", "connection"),
    (r"/api/v1/services/", "slug", "service"),
    (r"/api/v1/services/", "name", "environment"),
    (r"/api/v1/services/", "release", "deployment"),
    (r"/api/v1/deployments/", "id", "deployment"),
    (r"/api/v1/freezes/.*/cancellation", "id", "scheduled_freeze"),
    (r"/api/v1/freezes/", "id", "freeze"),
    (r"/api/v1/playbooks/", "slug", "playbook"),
    (r"/api/v1/playbooks/", "number", "draft"),
    (r"/api/v1/incidents/", "id", "incident"),
    (r"/api/v1/incidents/", "environment_id", "environment_id"),
    (r"/api/v1/checklist-items/", "id", "item"),
    (r"/api/v1/rollbacks/", "id", "rollback"),
]
# Parameters that identify no tenant's object: link secrets, example pages, email keys.
UNOWNED_PARAMETERS = {"secret", "uidb36", "key", "page", "token", "resource_path"}
# Identical in every organisation, so they cannot refer to a foreign object.
SHARED_KINDS = {"provider", "role", "part", "duty", "severity", "measure", "picker", "push_app"}


def get_object_kind(route: Route, parameter: str) -> str:
    """Return the kind of object that a parameter identifies. Raise LookupError if it is not mapped."""
    for prefix_pattern, name, kind in PARAMETER_OBJECTS:
        if name == parameter and re.match(prefix_pattern, route.path):
            return kind
    raise LookupError(f"{route}: map {{{parameter}}} of {route.path} in tests/security/path_parameters.py.")


def get_object_kinds(route: Route) -> dict[str, str]:
    """Return parameter → object kind for every path parameter that identifies an object."""
    return {
        parameter: get_object_kind(route, parameter)
        for parameter in route.parameters
        if parameter not in UNOWNED_PARAMETERS
    }


def has_tenant_object(route: Route) -> bool:
    """Return whether the path identifies an object that another organisation could own."""
    # A position, draft number or environment name only has meaning within its parent object.
    return bool(set(get_object_kinds(route).values()) - SHARED_KINDS - {"position", "draft", "environment"})


def build_path(route: Route, object_ids: Mapping[str, Any] | None) -> str:
    """Return the path for these IDs (`Tenant.get_object_ids`), or for nonexistent objects if None."""
    values = {name: "x" for name in route.parameters if name in UNOWNED_PARAMETERS}
    for parameter, kind in get_object_kinds(route).items():
        values[parameter] = object_ids[kind] if object_ids else _get_nonexistent_id(kind)
    if "uidb36" in values:
        values["uidb36"] = "1"
    return route.format_path(values)


def _get_nonexistent_id(kind: str) -> Any:
    """Return an ID in the right format for this kind (slug, number or UUID) that matches no object."""
    if kind in SHARED_KINDS | {"service", "environment", "playbook", "organisation"}:
        return NONEXISTENT_IDS["slug"]
    return NONEXISTENT_IDS.get(kind, NONEXISTENT_IDS["uuid"])
