"""The state of all access in the database that a restore replaces, with the audit events that ended it."""

from __future__ import annotations

import dataclasses
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from math import inf
from typing import Any, TypeVar
from uuid import UUID, uuid4

from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.contrib.postgres.fields import ArrayField
from django.db.models import Model

from apps.accounts.models import (
    Grant,
    GroupMapping,
    Organisation,
    Person,
    Role,
    RoleAssignment,
    ScimGroupMember,
    Substitute,
    Token,
    User,
)
from apps.deployments.models import Freeze, MonitoringHeaders
from apps.detection.models import PreApproval
from apps.drills.models import Calendar
from apps.notifications.models import ChatAccount, Device
from apps.portal.backup.dump import ChainPosition
from apps.providers.models import Connection, Runner
from apps.status_pages.models import Component, Link, Route, StatusPage, SubscribedComponent, Subscription
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.event_kinds import EVENT_KINDS, EventKind
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.models import Event
from apps.webhooks.models import WebhookEndpoint

ModelT = TypeVar("ModelT", bound=Model)

UNKNOWN_HISTORY_MESSAGE = "The replaced database did not contain this organisation's history up to the backup."
EARLIER_RESTORES_MESSAGE = "The records of earlier restores were used too, but omit changes without an audit event."

# Only these fields are read, besides the ID, so that most tables of an older or newer schema are readable too.
FIELDS_BY_MODEL: dict[type[Model], tuple[str, ...]] = {
    Authenticator: ("user_id", "type", "data", "created_at", "last_used_at"),
    Calendar: ("revoked_at",),
    ChatAccount: ("ended_at",),
    Component: (),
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
        "incident_id",
        "seq",
    ),
    Freeze: ("origin",),
    Grant: ("role_id", "service_id", "environment_id", "permission_codes"),
    GroupMapping: ("provider", "group", "role_id"),
    Link: ("revoked_at",),
    MonitoringHeaders: (),
    Organisation: ("slug",),
    Person: ("active", "membership", "erased_at"),
    PreApproval: ("ended_at",),
    Role: ("name", "permission_codes"),
    RoleAssignment: ("role_id", "person_id"),
    Route: ("retired_at", "audience", "connection_id"),
    Runner: ("revoked_at", "token_hash", "enrolment_token_hash", "environments", "environment_ids"),
    ScimGroupMember: ("group_id", "person_id"),
    SocialAccount: ("user_id", "provider", "uid"),
    StatusPage: ("open",),
    SubscribedComponent: ("subscription_id", "component_id"),
    Subscription: ("muted_incident_ids",),
    Substitute: ("role_id", "person_id"),
    Token: ("revoked_at",),
    User: ("password", "is_email_unverified", "is_active", "is_staff", "is_superuser"),
    WebhookEndpoint: ("disabled_reason", "ciphertext"),
}


@dataclass
class Snapshot:
    """The rows of the replaced database, by table. A table that could not be read is absent.

    `comparable_ids` are the organisations whose history continues the backup's, in the schema of this version. Only
    there is every difference from the backup a later change. `problems` says why the snapshot may be incomplete.

    A redacted snapshot was left by an earlier restore. It is not used for the organisations in `ignored_ids`, whose
    replaced database continues the backup and so has everything. A damaged one stands in for an unreadable snapshot.
    """

    tables: dict[str, list[dict[str, Any]]]
    backup_made_at: datetime
    comparable_ids: set[UUID]
    problems: list[str]
    taken_at: datetime
    id: UUID = dataclasses.field(default_factory=uuid4)
    skipped_since: datetime | None = None  # the operator chose not to reapply the changes from this time on
    is_redacted: bool = False
    ignored_ids: set[UUID] = dataclasses.field(default_factory=set)
    is_damaged: bool = False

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

    def list_following_events(self, event: Event, *kinds: EventKind) -> list[Event]:
        """Return the lost events of these kinds that followed `event` and have the same subject."""
        candidates = _filter_by_kind(self._events_by_subject[event.subject_kind, event.subject_id], kinds)
        return [candidate for candidate in candidates if candidate.occurred_at > event.occurred_at]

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

    @property
    def skips_everything(self) -> bool:
        return self.skipped_since is not None and self.skipped_since <= self.backup_made_at

    def is_skipped(self, changed_at: datetime | None) -> bool:
        """Return whether the operator left out a change of this time. One of unknown time may be the unwanted one."""
        if self.skipped_since is None:
            return False
        return self.skips_everything or changed_at is None or changed_at >= self.skipped_since

    def list_events_after(self, backup_heads: Mapping[UUID, ChainPosition]) -> list[Event]:
        """Return the events that follow the backup, oldest first. This works before the backup is loaded."""
        last_seqs = {pk: head.seq for pk, head in backup_heads.items() if pk in self.comparable_ids}
        events = [
            event
            for event in self.get_rows(Event).values()
            # The sequence number also finds an event that was recorded while the clock was slow.
            if event.occurred_at > self.backup_made_at or (event.seq or 0) > last_seqs.get(event.organisation_id, inf)
        ]
        return sorted(events, key=lambda event: event.occurred_at)

    @cached_property
    def _lost_events(self) -> list[Event]:
        """The events that the restored database lacks, oldest first."""
        events = self.get_rows(Event)
        restored_ids = set(Event.objects.filter(pk__in=list(events)).values_list("pk", flat=True))
        lost_events = [
            event
            for event in events.values()
            if event.pk not in restored_ids and event.organisation_id not in self.ignored_ids
        ]
        if self.is_redacted:
            _name_actors(lost_events)
        return sorted(lost_events, key=lambda event: event.occurred_at)

    @cached_property
    def _events_by_subject(self) -> dict[tuple[str, str], list[Event]]:
        events_by_subject = defaultdict(list)
        for event in self._lost_events:
            events_by_subject[event.subject_kind, event.subject_id].append(event)
        return events_by_subject


def find_complete_ids(snapshots: Sequence[Snapshot]) -> set[UUID]:
    """Return the organisations for which the snapshots are known to have every change that followed the backup."""
    if any(snapshot.is_damaged for snapshot in snapshots):  # whatever it had is missing from the others
        return set()
    return {pk for snapshot in snapshots if not snapshot.problems for pk in snapshot.comparable_ids}


def describe_gaps(snapshots: Sequence[Snapshot]) -> str:
    """Say why the snapshots may lack changes of the other organisations."""
    problems = [problem for snapshot in snapshots for problem in snapshot.problems] or [UNKNOWN_HISTORY_MESSAGE]
    if any(snapshot.is_redacted for snapshot in snapshots):
        problems.append(EARLIER_RESTORES_MESSAGE)
    return " ".join(dict.fromkeys(problems))


def _name_actors(redacted_events: list[Event]) -> None:
    """Fill in the names of the actors whom the restored database has."""
    actors = Person.objects.in_bulk({event.actor_id for event in redacted_events if event.actor_id})
    for event in redacted_events:
        if event.actor_id in actors and event.kind in EVENT_KINDS:
            event.actor_name = actors[event.actor_id].name
            event.text = EVENT_KINDS[event.kind].render({**event.details, "actor": event.actor_name})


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
