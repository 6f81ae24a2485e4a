"""Rollback and deployment freezes, and each environment's kill switch."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Protocol, Self
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q, Value

from apps.core.clock import clock_timestamp, database_now
from apps.deployments.models.environments import Environment
from apps.deployments.models.freeze_schedule import REPEAT_INTERVALS, Occurrence, Schedule
from apps.deployments.models.querysets import VisibleQuerySet
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField

if TYPE_CHECKING:
    from apps.approvals.models import ApprovalRequest


class EnvironmentKeys(Protocol):
    """The keys of an `Environment`, whose module imports this one."""

    pk: UUID
    service_id: UUID
    organisation_id: UUID


class FreezeState(StrEnum):
    """A freeze's state at a given time. A recurring freeze is `scheduled` between its occurrences."""

    SCHEDULED = "scheduled"
    ACTIVE = "active"
    ENDED = "ended"
    LIFTED = "lifted"
    CANCELLED = "cancelled"


class FreezeOrigin(StrEnum):
    """What created a freeze. All rows of a global freeze have the same origin."""

    USER = "user"  # for their own organisation
    OPERATOR = "operator"  # deliberately, for all organisations
    RESTORE = "restore"  # automatically, because the database was restored, copied or failed over


class FreezeQuerySet(VisibleQuerySet):
    def active(self) -> Self:
        """Filter to freezes that have not been lifted or cancelled.

        Such a rollback freeze is always in effect. Deployment freezes can be scheduled, so use `list_in_effect()`.
        """
        return self.filter(lifted_at=None)

    def from_restore(self) -> Self:
        return self.filter(origin=FreezeOrigin.RESTORE)

    def list_in_effect(self, now: datetime | None = None) -> list[Freeze]:
        """Return the freezes that apply at `now` (default: database time), each with its current `occurrence` set."""
        # Skip one-off freezes that have ended. The schedules of recurring ones are evaluated below.
        freezes = list(self.active().exclude(repeat="", ends_at__lte=now or clock_timestamp()))
        if now is None and any(freeze.starts_at for freeze in freezes):
            now = database_now()  # costs a query, so it is skipped unless a freeze has a schedule
        in_effect: list[Freeze] = []
        for freeze in freezes:
            # If `now` is still None, no freeze has a schedule, so any time from its creation on gives the same result.
            checked_at = now or freeze.created_at
            if freeze.get_state(checked_at) == FreezeState.ACTIVE:
                freeze.occurrence = freeze.get_occurrence(checked_at)
                in_effect.append(freeze)
        return in_effect

    def covering(self, environment: EnvironmentKeys) -> Self:
        """Filter to freezes whose scope includes the environment. A global freeze has a row per organisation."""
        return self.filter(
            Q(scope="environment", environment_id=environment.pk)
            | Q(scope="service", service_id=environment.service_id)
            | Q(scope__in=["organisation", "all"]),
            organisation_id=environment.organisation_id,
        )


class Freeze(OrganisationRow):
    """A stop on rollbacks (the kill switch) or on deployments (a release freeze), with its reason."""

    stops = models.CharField(max_length=12)  # "rollbacks" or "deployments"
    scope = models.CharField(max_length=12)
    service = TenantForeignKey("deployments.Service", null=True, related_name="freezes")
    environment = TenantForeignKey("deployments.Environment", null=True, related_name="freezes")
    reason = models.TextField()
    origin = models.CharField(max_length=12)  # a `FreezeOrigin`
    created_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    lifted_at = models.DateTimeField(null=True)
    lifted_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    approval_request = TenantForeignKey(
        "approvals.ApprovalRequest", null=True, related_name="+", db_column="question_id"
    )
    group_id = models.UUIDField(null=True, db_column="together")  # shared by all rows of a global freeze
    # The schedule, which never changes. `starts_at` is null for a freeze that applies from creation until lifted.
    starts_at = models.DateTimeField(null=True)
    ends_at = models.DateTimeField(null=True)
    time_zone = models.CharField(max_length=64, blank=True, default="", db_default="")
    repeat = models.CharField(max_length=12, blank=True, default="", db_default="")
    repeat_until = models.DateField(null=True)
    # Occurrences are identified by their start.
    lifted_occurrences = ArrayField(models.DateTimeField(), default=list, db_default=[])
    occurrence_to_lift = models.DateTimeField(null=True)  # what `approval_request` lifts; null for the whole freeze

    occurrence: Occurrence | None = None  # set by `list_in_effect`
    also_holds: frozenset[str] = frozenset()  # blocked outside its scope; set by `attach_shared_connections`

    has_service_or_environment = True  # never both; read by `accounts.visibility`

    objects = FreezeQuerySet.as_manager()

    class Meta:
        constraints = [
            models.CheckConstraint(condition=Q(stops__in=["rollbacks", "deployments"]), name="freeze_target_is_valid"),
            models.CheckConstraint(
                condition=Q(scope__in=["environment", "service", "organisation", "all"]),
                name="freeze_scope_is_valid",
            ),
            models.CheckConstraint(
                condition=Q(origin__in=["user", "operator"])
                | Q(origin="restore", stops="rollbacks", scope="all", created_by=None),
                name="freeze_origin_is_valid",
            ),
            models.CheckConstraint(
                condition=Q(starts_at=None, ends_at=None)
                | (Q(stops="deployments", starts_at__isnull=False) & ~Q(scope="all")),
                name="only_local_deployment_freezes_are_scheduled",
            ),
            models.CheckConstraint(condition=Q(ends_at__gt=F("starts_at")), name="freeze_ends_after_start"),
            models.CheckConstraint(
                condition=Q(repeat="", repeat_until=None) | Q(repeat__in=list(REPEAT_INTERVALS), ends_at__isnull=False),
                name="freeze_recurrence_is_valid",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.stops.capitalize()} frozen: {self.reason}"

    @property
    def schedule(self) -> Schedule:
        return Schedule(
            starts_at=self.starts_at or self.created_at,
            ends_at=self.ends_at,
            time_zone=self.time_zone or "UTC",
            repeat=self.repeat,
            repeat_until=self.repeat_until,
        )

    @property
    def in_effect_since(self) -> datetime:
        """When `occurrence` took effect. A start in the past does not backdate the freeze."""
        return max(self.created_at, self.occurrence.starts_at) if self.occurrence else self.created_at

    @property
    def is_from_restore(self) -> bool:
        return self.origin == FreezeOrigin.RESTORE

    @property
    def is_cancelled(self) -> bool:
        """Whether it was removed before its first start."""
        return bool(self.lifted_at and self.starts_at and self.lifted_at < self.starts_at)

    def iter_occurrences(self, after: datetime) -> Iterator[Occurrence]:
        """Yield the occurrences that end later than `after` and have not been lifted."""
        if self.lifted_at:
            return
        for occurrence in self.schedule.iter_occurrences(after):
            if occurrence.starts_at not in self.lifted_occurrences:
                yield occurrence

    def get_occurrence(self, now: datetime) -> Occurrence | None:
        """Return the current occurrence or else the next one, or None if the freeze is over."""
        return next(self.iter_occurrences(now), None)

    def get_state(self, now: datetime) -> FreezeState:
        if self.lifted_at:
            return FreezeState.CANCELLED if self.is_cancelled else FreezeState.LIFTED
        if self.starts_at is None:
            return FreezeState.ACTIVE
        occurrence = self.get_occurrence(now)
        if occurrence is None:
            return FreezeState.ENDED
        return FreezeState.ACTIVE if occurrence.starts_at <= now else FreezeState.SCHEDULED

    def get_open_lift_request(self, now: datetime) -> ApprovalRequest | None:
        """Return the lift request that can still be approved."""
        request = self.approval_request
        if request and request.is_open_at(now):
            return request
        return None

    def covers(self, environment: EnvironmentKeys) -> bool:
        """Return True if the scope includes the environment. Mirrors `FreezeQuerySet.covering`."""
        if self.organisation_id != environment.organisation_id:
            return False
        if self.scope == "environment":
            return self.environment_id == environment.pk
        if self.scope == "service":
            return self.service_id == environment.service_id
        return True  # organisation-wide or global


class FreezeSwitch(OrganisationRow):
    """An environment's kill switch. The row always exists, so that each intent to act can lock it.

    Only freeze operations write it. `frozen_connections` lists the IDs of the connections that act on accounts frozen
    through another environment; nothing is sent through them.
    """

    environment = TenantOneToOneField(Environment, on_delete=models.CASCADE, related_name="freeze_switch")
    frozen = models.BooleanField(default=False)
    generation = models.BigIntegerField(default=0)
    frozen_connections = models.JSONField(default=list, db_default=Value([], models.JSONField()), db_column="held")
