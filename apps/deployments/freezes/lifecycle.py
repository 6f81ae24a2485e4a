"""Freezes rollbacks (the kill switch) or deployments (a release freeze), on commit or on a schedule."""

from __future__ import annotations

from dataclasses import asdict
from uuid import UUID

from django.db import transaction
from django.db.models import F

from apps.accounts.models import Organisation, Person
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.ids import new_id
from apps.core.parsing.text import clean_text
from apps.deployments import events, permissions
from apps.deployments.freezes.kill_switch import format_scope, get_switches, lock_organisation, lock_switches
from apps.deployments.freezes.shared_accounts import sync_blocked_connections
from apps.deployments.models import Environment, Freeze, FreezeOrigin, Schedule, ScheduleInput, Service
from apps.timeline.audit_log import SYSTEM, System, record_event
from apps.timeline.isolation.row_security import unrestricted

FREEZE_TARGETS = ("rollbacks", "deployments")
SCOPES = ("environment", "service", "organisation", "all")


def start_freeze(
    organisation: Organisation,
    *,
    by: Person,
    stops: str,
    scope: str,
    service: Service | None = None,
    environment: Environment | None = None,
    reason: str,
    schedule: ScheduleInput | None = None,
) -> Freeze:
    """Freeze rollbacks or deployments in an environment, a service, the organisation or all organisations.

    `stops` is "rollbacks" or "deployments". Takes effect immediately, unless `schedule` has a later start.
    Raises ForbiddenError or InvalidInputError.
    """
    _validate_scope(stops, scope, service, environment)
    subject_by_scope = {"environment": environment, "service": service}
    permissions.may_freeze(by, scope, subject_by_scope.get(scope)).raise_if_denied()
    reason = clean_text(reason, "reason", limit=2000)
    cleaned_schedule = clean_schedule(organisation, schedule, stops=stops, scope=scope) if schedule else None
    if scope == "all":
        return freeze_all(organisation, by=by, stops=stops, reason=reason)
    return _create_freeze(
        organisation,
        by=by,
        stops=stops,
        scope=scope,
        reason=reason,
        origin=FreezeOrigin.USER,
        service=service if scope == "service" else None,
        environment=environment if scope == "environment" else None,
        schedule=cleaned_schedule,
    )


def freeze_all(
    organisation: Organisation,
    *,
    by: Person | System,
    stops: str,
    reason: str,
    origin: FreezeOrigin = FreezeOrigin.OPERATOR,
) -> Freeze:
    """Freeze every organisation in turn, and return the freeze of `organisation`.

    Each gets a separate row and audit event. Not atomic: after a crash, run it again to freeze the rest.
    """
    group_id = new_id()
    freezes_by_organisation = {}
    with unrestricted():  # spans all tenants
        for tenant in Organisation.objects.order_by("pk"):  # a fixed order prevents deadlocks
            actor = by if tenant == organisation else SYSTEM
            freezes_by_organisation[tenant.pk] = _create_freeze(
                tenant, by=actor, stops=stops, scope="all", reason=reason, origin=origin, group_id=group_id
            )
    return freezes_by_organisation[organisation.pk]


def clean_schedule(organisation: Organisation, submitted: ScheduleInput, *, stops: str, scope: str) -> Schedule | None:
    """Return the validated schedule, or None if it has no times. Raises InvalidInputError."""
    schedule = submitted.clean(default_zone=organisation.time_zone, now=database_now())
    if schedule and stops != "deployments":
        raise InvalidInputError(
            "Only deployment freezes can be scheduled. A rollback freeze starts immediately and lasts until lifted.",
            field="stops",
        )
    if schedule and scope == "all":
        raise InvalidInputError(
            "A freeze of all organisations cannot be scheduled. Schedule one in each organisation.", field="scope"
        )
    return schedule


def _validate_scope(stops: str, scope: str, service: Service | None, environment: Environment | None) -> None:
    if stops not in FREEZE_TARGETS:
        raise InvalidInputError("Invalid freeze type: expected rollbacks or deployments.", field="stops")
    if scope not in SCOPES:
        raise InvalidInputError("Invalid scope: expected environment, service, organisation or all.", field="scope")
    if scope == "environment" and environment is None:
        raise InvalidInputError("Select an environment.", field="environment")
    if scope == "service" and service is None:
        raise InvalidInputError("Select a service.", field="service")


@transaction.atomic
def _create_freeze(
    organisation: Organisation,
    *,
    by: Person | System,
    stops: str,
    scope: str,
    reason: str,
    origin: FreezeOrigin,
    service: Service | None = None,
    environment: Environment | None = None,
    group_id: UUID | None = None,
    schedule: Schedule | None = None,
) -> Freeze:
    """Save a freeze in one organisation and write the audit event.

    `stops` is "rollbacks" or "deployments". A rollback freeze also sets the kill switch of each environment in scope.
    """
    lock_organisation(organisation.pk)
    schedule_fields = asdict(schedule) if schedule else {}
    new_freeze = Freeze(
        organisation=organisation,
        stops=stops,
        scope=scope,
        service=service,
        environment=environment,
        reason=reason,
        origin=origin,
        created_by_id=by.pk,
        group_id=group_id,
        **schedule_fields,
    )
    if stops == "rollbacks":
        lock_switches(get_switches(new_freeze), organisation.pk)
        get_switches(new_freeze).update(frozen=True, generation=F("generation") + 1)
    new_freeze.save(force_insert=True)
    if stops == "rollbacks":
        sync_blocked_connections(organisation.pk)  # reads the active freezes, so it must follow the save
    scope_label = format_scope(new_freeze)
    if schedule:
        record_event(events.FREEZE_SCHEDULED, new_freeze, by=by, scope=scope_label, period=str(schedule), reason=reason)
    else:
        record_event(events.FREEZE_CREATED, new_freeze, by=by, stops=stops, scope=scope_label, reason=reason)
    return new_freeze
