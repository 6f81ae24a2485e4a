"""Gives the organisation's objects labels that are the same in every replay of a sequence, unlike their IDs."""

from __future__ import annotations

import re
from functools import cache
from typing import Any
from uuid import UUID

from django.apps import apps
from django.db import connection

LABEL_RE = re.compile(r"<[\w-]+: [^<>]+>")
# By the path segment that precedes the object's ID.
MODELS = {
    "alert-rules": "detection.AlertRule",
    "approvals": "approvals.ApprovalRequest",
    "break-glass": "approvals.BreakGlass",
    "chat-accounts": "notifications.ChatAccount",
    "checklist-items": "checklists.Item",
    "connections": "providers.Connection",
    "deployments": "deployments.Deployment",
    "documents": "playbooks.Document",
    "drill-calendars": "drills.Calendar",
    "drill-schedules": "drills.DrillSchedule",
    "drills": "drills.Drill",
    "environments": "deployments.Environment",
    "freezes": "deployments.Freeze",
    "group-mappings": "accounts.GroupMapping",
    "Groups": "accounts.ScimGroup",
    "incidents": "incidents.Incident",
    "links": "status_pages.Link",
    "maintenance": "status_pages.Maintenance",
    "monitors": "detection.Watch",
    "notes": "incidents.Note",
    "notification-rules": "status_pages.Route",
    "on-call-overrides": "accounts.OnCallOverride",
    "outages": "status_pages.Outage",
    "pages": "paging.Page",
    "pending-acknowledgements": "approvals.PendingAcknowledgement",
    "pending-updates": "status_pages.PendingUpdate",
    "people": "accounts.Person",
    "received-alerts": "detection.Alert",
    "release-windows": "deployments.ReleaseWindow",
    "reservations": "deployments.Reservation",
    "rollback-groups": "rollbacks.RollbackGroup",
    "rollbacks": "rollbacks.Rollback",
    "rules": "approvals.Rule",
    "runners": "providers.Runner",
    "schema-exemptions": "databases.SchemaExemption",
    "subscribers": "status_pages.Subscription",
    "tokens": "accounts.Token",
    "updates": "status_pages.Update",
    "webhook-deliveries": "webhooks.WebhookDelivery",
    "webhook-endpoints": "webhooks.WebhookEndpoint",
}


class MissingObjectError(Exception):
    """A step needs an object that does not exist, for example because shrinking removed the step that created it."""


class Objects:
    """Labels such as `<connections: shop>` for what existed at the start, and `<incidents: step 7>` for the rest."""

    def __init__(self) -> None:
        self.labels: dict[UUID, str] = {}
        self.ids: dict[str, UUID] = {}
        self.labels_by_kind: dict[str, list[str]] = {}

    def refresh(self, origin: str = "") -> None:
        """Label new objects with `origin`, or else with their names, and forget deleted ones."""
        with connection.cursor() as cursor:
            cursor.execute(_build_query())
            rows = cursor.fetchall()
        self.labels_by_kind = {kind: [] for kind in MODELS}
        for kind, pk, name in rows:
            if pk not in self.labels:
                self._add(pk, f"{kind}: {origin or name or 'initial'}")
            self.labels_by_kind[kind].append(self.labels[pk])

    def get_id(self, label: str) -> UUID:
        if label not in self.ids:
            raise MissingObjectError(label)
        return self.ids[label]

    def find_row(self, label: str) -> Any:
        kind = label[1:].partition(":")[0]
        return apps.get_model(MODELS[kind]).objects.filter(pk=self.get_id(label)).first()

    def insert_ids(self, text: str) -> str:
        return LABEL_RE.sub(lambda match: str(self.get_id(match[0])), text)

    def _add(self, pk: UUID, description: str) -> None:
        label, number = f"<{description}>", 1
        while label in self.ids:
            number += 1
            label = f"<{description} ({number})>"
        self.labels[pk], self.ids[label] = label, pk


@cache
def _build_query() -> str:
    """Select the kind, ID and name of every object. IDs are UUIDv7, so they sort in the order of creation."""
    selects = []
    for kind, model_label in MODELS.items():
        options = apps.get_model(model_label)._meta
        columns = {field.name: field.column for field in options.concrete_fields}
        name_column = next((columns[name] for name in ("email", "name", "version", "title") if name in columns), "NULL")
        selects.append(f"SELECT '{kind}', id, {name_column}::text FROM {options.db_table}")
    return " UNION ALL ".join(selects) + " ORDER BY id"
