"""The state of all access in the database that a restore replaces, with the audit events that ended it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any, TypeVar
from uuid import UUID

from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.contrib.postgres.fields import ArrayField
from django.db.models import Model

from apps.accounts import events as account_events
from apps.accounts.models import (
    Grant,
    GroupMapping,
    Person,
    Role,
    RoleAssignment,
    ScimGroupMember,
    Substitute,
    Token,
    User,
)
from apps.approvals import events as approval_events
from apps.chat import events as chat_events
from apps.databases import events as database_events
from apps.deployments.models import MonitoringHeaders
from apps.detection import events as detection_events
from apps.detection.models import PreApproval
from apps.drills import events as drill_events
from apps.drills.models import Calendar
from apps.notifications import events as notification_events
from apps.notifications.models import ChatAccount, Device
from apps.postmortems import events as postmortem_events
from apps.providers import events as provider_events
from apps.providers.models import Connection, Runner
from apps.status_pages import events as status_events
from apps.status_pages.models import Link, Route, StatusPage, Subscription
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.event_kinds import EventKind
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.models import Event
from apps.webhooks import events as webhook_events
from apps.webhooks.models import WebhookEndpoint

ModelT = TypeVar("ModelT", bound=Model)

# Only these fields are read, besides the ID, so that most tables of an older or newer schema are readable too.
FIELDS_BY_MODEL: dict[type[Model], tuple[str, ...]] = {
    Authenticator: ("user_id", "type", "data", "created_at", "last_used_at"),
    Calendar: ("revoked_at",),
    ChatAccount: ("ended_at",),
    Connection: ("removed_at", "base_url", "encrypted_credentials", "credentials_destination", "credentials_expire_on"),
    Device: ("ended_at",),
    Event: (
        "kind",
        "text",
        "details",
        "actor_id",
        "actor_name",
        "organisation_id",
        "subject_kind",
        "subject_id",
        "occurred_at",
    ),
    Grant: ("role_id", "service_id", "environment_id", "permission_codes"),
    GroupMapping: ("provider", "group", "role_id"),
    Link: ("revoked_at",),
    MonitoringHeaders: (),
    Person: ("active", "membership", "erased_at"),
    PreApproval: ("ended_at",),
    Role: ("name", "permission_codes"),
    RoleAssignment: ("role_id", "person_id"),
    Route: ("retired_at", "audience", "connection_id"),
    Runner: ("revoked_at", "token_hash", "enrolment_token_hash", "environments", "environment_ids"),
    ScimGroupMember: ("group_id", "person_id"),
    SocialAccount: ("user_id", "provider", "uid"),
    StatusPage: ("open",),
    Subscription: (),
    Substitute: ("role_id", "person_id"),
    Token: ("revoked_at",),
    User: ("password", "is_email_unverified", "is_active", "is_staff", "is_superuser"),
    WebhookEndpoint: ("disabled_reason", "ciphertext"),
}

# Changes that can restrict access but that can also widen it, or that depend on other lost data. They are only listed.
REVIEW_KINDS = (
    account_events.EMAIL_CHANGED,
    account_events.EMAIL_RELEASED,
    account_events.MFA_REQUIREMENT_ENABLED,
    approval_events.BREAK_GLASS_CONFIGURED,
    approval_events.BREAK_GLASS_DISABLED,
    approval_events.RULE_CHANGED,
    approval_events.RULE_CREATED,
    database_events.EXEMPTION_REVOKED,
    status_events.ROUTE_CREATED,  # it can be all that keeps internal text out of a chat channel
)
# Listed only if the backup has their approval request.
VOTE_KINDS = (approval_events.REJECTED, approval_events.VOTE_WITHDRAWN)
MFA_KINDS = (
    account_events.ACCOUNT_RECLAIMED,
    account_events.FACTOR_ADDED,
    account_events.FACTOR_REMOVED,
    account_events.MFA_RESET,
    account_events.RECOVERY_CODES_REGENERATED,
)
SAVED_KINDS = (
    *REVIEW_KINDS,
    *VOTE_KINDS,
    *MFA_KINDS,
    account_events.GROUP_UNMAPPED,
    account_events.INVITATION_DECLINED,
    account_events.INVITATION_REVOKED,
    account_events.PASSWORD_CHANGED,
    account_events.PERSON_DEACTIVATED,
    account_events.PERSON_ERASED,
    account_events.RESTORE_REVIEW_REQUIRED,
    account_events.ROLE_CHANGED,
    account_events.ROLE_GRANT_CHANGED,
    account_events.ROLE_REVOKED,
    account_events.ROLE_SUBSTITUTES_CHANGED,
    account_events.TOKEN_REVOKED,
    chat_events.CHAT_UNLINKED,
    detection_events.PRE_APPROVAL_ENDED,
    drill_events.CALENDAR_REVOKED,
    notification_events.DEVICE_REMOVED,
    postmortem_events.UNSHARED,
    provider_events.CREDENTIALS_REPLACED,
    provider_events.REMOVED,
    provider_events.RUNNER_CHANGED,
    provider_events.RUNNER_ENROLLED,
    provider_events.RUNNER_REVOKED,
    provider_events.RUNNER_TOKEN_ISSUED,
    status_events.LINK_REVOKED,
    status_events.PAGE_CLOSED,
    status_events.ROUTE_RETIRED,
    status_events.SUBSCRIBER_ERASED,
    webhook_events.DELETED,
    webhook_events.DISABLED,
    webhook_events.ROTATED,
)


@dataclass
class Snapshot:
    """The rows of the replaced database, by table. A table that could not be read is absent.

    `comparable_ids` are the organisations whose history continues the backup's, in the schema of this version. Only
    there is every difference from the backup a later change. `problems` says why the snapshot may be incomplete.
    """

    tables: dict[str, list[dict[str, Any]]]
    backup_made_at: datetime
    comparable_ids: set[UUID]
    problems: list[str]

    def has_table(self, model: type[Model]) -> bool:
        return model._meta.db_table in self.tables

    def get_rows(self, model: type[ModelT]) -> dict[Any, ModelT]:
        """Return unsaved instances by primary key. Only their fields in FIELDS_BY_MODEL are set."""
        instances = [_build_instance(model, row) for row in self.tables.get(model._meta.db_table, [])]
        return {instance.pk: instance for instance in instances}

    def list_events(self, subject: Model, *kinds: EventKind) -> list[Event]:
        """Return the lost events of these kinds about `subject`, oldest first."""
        return _filter_by_kind(self._events_by_subject.get((get_subject_kind(subject), str(subject.pk)), []), kinds)

    def find_event(self, subject: Model, *kinds: EventKind, **details: str) -> Event | None:
        """Return the latest lost event of these kinds about `subject` that has these details."""
        matches = [event for event in self.list_events(subject, *kinds) if details.items() <= event.details.items()]
        return matches[-1] if matches else None

    def list_later_events(self, *kinds: EventKind) -> list[Event]:
        """Return all events of these kinds that followed the backup, oldest first."""
        return [event for event in _filter_by_kind(self._lost_events, kinds) if self.is_later(event, event)]

    def is_later(self, row: OrganisationRow, event: Event | None) -> bool:
        """Return whether a difference in `row` arose after the backup. `event` is the one that would explain it.

        The replaced database can be older than the backup, and then lacks a role because it was not yet assigned.
        """
        if row.organisation_id in self.comparable_ids:
            return True
        return event is not None and event.occurred_at > self.backup_made_at

    @cached_property
    def _lost_events(self) -> list[Event]:
        """The events that the restored database lacks, oldest first."""
        events = self.get_rows(Event)
        restored_ids = set(Event.objects.filter(pk__in=list(events)).values_list("pk", flat=True))
        lost_events = [event for event in events.values() if event.pk not in restored_ids]
        return sorted(lost_events, key=lambda event: event.occurred_at)

    @cached_property
    def _events_by_subject(self) -> dict[tuple[str, str], list[Event]]:
        events_by_subject = defaultdict(list)
        for event in self._lost_events:
            events_by_subject[event.subject_kind, event.subject_id].append(event)
        return events_by_subject


def _filter_by_kind(events: Iterable[Event], kinds: Iterable[EventKind]) -> list[Event]:
    names = {kind.name for kind in kinds}
    return [event for event in events if event.kind in names]


def _build_instance(model: type[ModelT], row: dict[str, Any]) -> ModelT:
    values = {}
    for field in model._meta.concrete_fields:
        if field.attname not in row:
            continue
        value = row[field.attname]
        if isinstance(field, ArrayField):  # its to_python() leaves the elements of a list as they are
            values[field.attname] = [field.base_field.to_python(element) for element in value]
        else:
            values[field.attname] = field.to_python(value)
    return model(**values)
