"""Reduces a snapshot to what later restores need: IDs, times and permissions, without secrets or personal data.

The copy is kept indefinitely, and erasing a user does not reach it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from uuid import UUID

from allauth.socialaccount.models import SocialAccount
from django.db.models import Model

from apps.accounts.events import RESTORE_REVIEW_REQUIRED
from apps.accounts.models import Grant, GroupMapping, Organisation, Person, Role, RoleAssignment, Substitute, Token
from apps.deployments.models import Freeze
from apps.detection.models import PreApproval
from apps.drills.models import Calendar
from apps.notifications.models import ChatAccount, Device
from apps.portal.backup.dump import ChainPosition
from apps.portal.backup.revocations.snapshot import Snapshot
from apps.providers.models import Connection, Runner
from apps.status_pages.models import Link, Route, StatusPage, Subscription
from apps.timeline.audit_log import SYSTEM
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.models import Event
from apps.webhooks.models import WebhookEndpoint

# An allowlist, so that a secret that is added to FIELDS_BY_MODEL is not kept.
KEPT_FIELDS_BY_MODEL: dict[type[Model], tuple[str, ...]] = {
    Calendar: ("revoked_at",),
    ChatAccount: ("ended_at",),
    Connection: ("removed_at",),
    Device: ("ended_at",),
    Freeze: ("origin",),
    Grant: ("role_id", "service_id", "environment_id", "permission_codes"),
    GroupMapping: ("provider", "group", "role_id"),
    Link: ("revoked_at",),
    Organisation: ("slug",),
    Person: ("active", "membership", "erased_at"),
    PreApproval: ("ended_at",),
    Role: ("name", "permission_codes"),
    RoleAssignment: ("role_id", "person_id"),
    Route: ("retired_at", "audience", "connection_id"),
    Runner: ("revoked_at", "environments", "environment_ids"),
    SocialAccount: ("user_id", "provider"),
    StatusPage: ("open",),
    Subscription: ("muted_incident_ids",),
    Substitute: ("role_id", "person_id"),
    Token: ("revoked_at",),
    WebhookEndpoint: ("disabled_reason",),
}
KEPT_DETAILS = ("group", "lost", "place", "role")  # they say which role, scope or permissions an event removed
OMITTED = "[omitted]"
UNKNOWN_ACTOR = "Someone"


def redact_snapshot(snapshot: Snapshot, backup_heads: Mapping[UUID, ChainPosition]) -> Snapshot:
    """Return the redacted copy. It is compared with other backups, so only its events show that a change is later."""
    tables = {
        table: [{name: row[name] for name in ("id", *fields)} for row in snapshot.tables[table]]
        for model, fields in KEPT_FIELDS_BY_MODEL.items()
        if (table := model._meta.db_table) in snapshot.tables
    }
    tables[Event._meta.db_table] = [
        _redact_event(event)
        for event in snapshot.list_events_after(backup_heads)
        if event.kind in EVENT_KINDS and event.kind != RESTORE_REVIEW_REQUIRED.name  # those are in the audit log
    ]
    return replace(snapshot, tables=tables, comparable_ids=set(), problems=[], is_redacted=True)


def _redact_event(event: Event) -> dict[str, Any]:
    kind = EVENT_KINDS[event.kind]
    details: dict[str, Any] = {name: OMITTED for name in kind.placeholders if name != "actor"}
    details |= {name: event.details[name] for name in KEPT_DETAILS if name in event.details}
    actor_name = SYSTEM.name if event.actor_name == SYSTEM.name else UNKNOWN_ACTOR
    return {
        "id": event.pk,
        "kind": event.kind,
        "text": kind.render({**details, "actor": actor_name}),
        "details": details,
        "actor_id": event.actor_id,
        "actor_name": actor_name,
        "organisation_id": event.organisation_id,
        "subject_kind": event.subject_kind,
        "subject_id": event.subject_id,
        "incident_id": event.incident_id,
        "occurred_at": event.occurred_at,
    }
