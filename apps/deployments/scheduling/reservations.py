"""Environment reservations: reserve an environment temporarily, release it, or request it from its holder."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from uuid import UUID
from zoneinfo import ZoneInfo

from django.db import transaction
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.api.problems import RateLimitError
from apps.core.exceptions import ALLOWED, ApplicationError, InvalidInputError, PermissionResult
from apps.core.parsing.text import clean_text
from apps.deployments import events, permissions
from apps.deployments.models import Environment, Reservation
from apps.deployments.services.archive_guard import require_locked_active
from apps.deployments.services.event_names import get_environment_names
from apps.timeline.audit_log import get_events_about, record_event
from apps.timeline.clock_corrections import corrected_time

MAX_DURATION = timedelta(days=30)
REQUEST_COOLDOWN = timedelta(minutes=5)


def get_active_reservation(environment: Environment, now: datetime | None = None) -> Reservation | None:
    """Return the environment's current reservation, or None. Expired reservations are ignored."""
    return get_active_reservations([environment], now).get(environment.pk)


def get_active_reservations(
    environments: Iterable[Environment], now: datetime | None = None
) -> dict[UUID, Reservation]:
    """Map environment ids to their current reservations. One query."""
    active = Reservation.objects.filter(environment__in=environments, released_at=None, until__gt=now or timezone.now())
    return {
        reservation.environment_id: reservation
        for reservation in active.select_related("person", "environment__service")
    }


def may_release(by: Person, reservation: Reservation) -> PermissionResult:
    """Check whether `by` may release the reservation: its holder or an administrator."""
    return ALLOWED if reservation.person_id == by.pk else may(by, ADMINISTER, reservation)


@transaction.atomic
def reserve(environment: Environment, *, by: Person, reason: str, until: datetime) -> Reservation:
    """Reserve a non-production environment. Reserving it again updates the reason and the end time.

    Raises ForbiddenError, InvalidInputError, or ApplicationError naming the current holder.
    """
    locked_environment = Environment.objects.select_for_update(no_key=True).get(pk=environment.pk)
    permissions.may_register(by, environment).raise_if_denied()
    require_locked_active(locked_environment)
    if environment.is_production:
        raise InvalidInputError("Production environments cannot be reserved.", field="environment")
    now = timezone.now()
    if not now < until <= now + MAX_DURATION:
        raise InvalidInputError("Enter an end time within the next 30 days.", field="until")
    reason = clean_text(reason, "reason", limit=200)

    unreleased = Reservation.objects.filter(environment=environment, released_at=None)
    unreleased.filter(until__lte=now).update(released_at=F("until"))  # close expired reservations
    reservation = unreleased.select_related("person").first()
    if reservation and reservation.person_id != by.pk:
        raise ApplicationError(
            f"{environment} is reserved by {reservation.person.name} until "
            f"{_format_local_time(environment, reservation.until)} ({reservation.reason}). Nothing was "
            "changed. You can request the environment from them.",
            code="in_use",
        )

    if reservation is None:
        reservation = Reservation(organisation_id=environment.organisation_id, environment=environment, person=by)
    reservation.reason = reason
    reservation.until = until
    reservation.save()
    details = {"until": _format_local_time(environment, until), "reason": reason}
    record_event(events.ENVIRONMENT_RESERVED, reservation, details, by=by, **get_environment_names(environment))
    return reservation


@transaction.atomic
def release(reservation: Reservation, *, by: Person) -> Reservation:
    """Release a reservation. Idempotent. Raises ForbiddenError."""
    reservation = (
        Reservation.objects.select_for_update(of=("self",))
        .select_related("environment__service")
        .get(pk=reservation.pk)
    )
    may_release(by, reservation).raise_if_denied()
    if reservation.released_at is None:
        reservation.released_at = timezone.now()
        reservation.save(update_fields=["released_at"])
        record_event(events.RESERVATION_RELEASED, reservation, by=by, **get_environment_names(reservation.environment))
    return reservation


@transaction.atomic
def request_from_holder(environment: Environment, *, by: Person, reason: str) -> Reservation:
    """Ask the current holder to release the environment. They are notified by chat and email.

    Raises ForbiddenError, InvalidInputError, ApplicationError if it is not reserved, or a rate limit error.
    """
    may(by, SEE_INTERNAL, environment).raise_if_denied()
    reservation = get_active_reservation(environment)
    if reservation is None:
        raise ApplicationError(f"{environment} is not reserved. No request was sent.", code="free")
    reason = clean_text(reason, "reason", limit=300)
    own_requests = get_events_about(reservation).filter(kind=events.RESERVATION_REQUESTED.name, actor_id=by.pk)
    if own_requests.alias(time=corrected_time()).filter(time__gt=timezone.now() - REQUEST_COOLDOWN).exists():
        raise RateLimitError(
            f"You recently sent {reservation.person.name} a request. Try again in a few minutes.",
            retry_after=int(REQUEST_COOLDOWN.total_seconds()),
        )
    record_event(
        events.RESERVATION_REQUESTED,
        reservation,
        by=by,
        name=reservation.person.name,
        person=str(reservation.person_id),
        reason=reason,
        url=reverse("releases:service", args=[environment.service.slug], fragment=environment.name),
        **get_environment_names(environment),
    )
    return reservation


def _format_local_time(environment: Environment, timestamp: datetime) -> str:
    return f"{timestamp.astimezone(ZoneInfo(environment.organisation.time_zone)):%-d %b %Y, %H:%M %Z}"
