"""Who uses an environment at the moment: it is taken for a while, given back, or asked for."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from django.db import transaction
from django.db.models import F
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.rest_api.problems import TooOften
from apps.deployments import events, permissions, validation
from apps.deployments.models import Environment, Occupancy
from apps.timeline.audit_log import record
from apps.timeline.exceptions import YES, Answer, Refused, Unacceptable
from apps.timeline.models import Event

LONGEST = timedelta(days=30)
AGAIN_AFTER = timedelta(minutes=5)


def user_of(environment: Environment, now: datetime | None = None) -> Occupancy | None:
    """Return who uses an environment now, or None. Whoever is past their time does not any more."""
    return users_of([environment], now).get(environment.pk)


def users_of(environments: Iterable[Environment], now: datetime | None = None) -> dict[Any, Occupancy]:
    """Return who uses each of these environments, by its id. One query."""
    rows = Occupancy.objects.filter(environment__in=environments, released_at=None, until__gt=now or timezone.now())
    return {one.environment_id: one for one in rows.select_related("person", "environment__service")}


def may_give_back(by: Any, taken: Occupancy) -> Answer:
    """Answer whether `by` may end it: whoever took it, or an administrator."""
    return YES if taken.person_id == by.pk else may(by, ADMINISTER, taken)


@transaction.atomic
def take(environment: Environment, *, by: Person, reason: str, until: datetime) -> Occupancy:
    """Use an environment until then. Taking it again changes reason and time.

    Raises Forbidden, Unacceptable, or Refused with the name of who has it.
    """
    Environment.objects.select_for_update(no_key=True).get(pk=environment.pk)
    permissions.may_register(by, environment).or_refuse()
    if environment.is_production:
        raise Unacceptable("Production belongs to your customers: nobody can have it alone.", field="environment")
    now = timezone.now()
    if not now < until <= now + LONGEST:
        raise Unacceptable("Say until when: from now on, at most 30 days ahead.", field="until")
    reason = validation.text(reason, "reason", limit=200)
    open_ones = Occupancy.objects.filter(environment=environment, released_at=None)
    open_ones.filter(until__lte=now).update(released_at=F("until"))
    held = open_ones.select_related("person").first()
    if held and held.person_id != by.pk:
        raise Refused(
            f"{environment} is in use by {held.person.name} until {_clock(environment, held.until)}: {held.reason} "
            "Nothing was changed. Ask them for it.",
            code="in_use",
        )
    held = held or Occupancy(organisation_id=environment.organisation_id, environment=environment, person=by)
    held.reason, held.until = reason, until
    held.save()
    record(events.TAKEN, held, by=by, until=_clock(environment, until), reason=reason, **_names(environment))
    return held


@transaction.atomic
def give_back(taken: Occupancy, *, by: Any) -> Occupancy:
    """Let others use the environment. Twice changes nothing. Raises Forbidden."""
    taken = Occupancy.objects.select_for_update(of=("self",)).select_related("environment__service").get(pk=taken.pk)
    may_give_back(by, taken).or_refuse()
    if taken.released_at is None:
        taken.released_at = timezone.now()
        taken.save(update_fields=["released_at"])
        record(events.GIVEN_BACK, taken, by=by, **_names(taken.environment))
    return taken


@transaction.atomic
def ask_for(environment: Environment, *, by: Person, reason: str) -> Occupancy:
    """Ask whoever uses an environment for it: they hear of it by chat and mail.

    Raises Forbidden, Unacceptable, Refused where nobody has it, or TooOften.
    """
    may(by, SEE_INTERNAL, environment).or_refuse()
    taken = user_of(environment)
    if taken is None:
        raise Refused(f"{environment} is free. Nobody was asked.", code="free")
    reason = validation.text(reason, "reason", limit=300)
    lately = Event.objects.filter(organisation_id=environment.organisation_id, kind=events.WANTED.name, actor_id=by.pk)
    if lately.filter(subject_id=str(taken.pk), occurred_at__gt=timezone.now() - AGAIN_AFTER).exists():
        raise TooOften(f"{taken.person.name} was asked a moment ago.", retry_after=int(AGAIN_AFTER.total_seconds()))
    record(
        events.WANTED, taken, by=by, name=taken.person.name, person=str(taken.person_id), reason=reason,
        url=f"/services/{environment.service.slug}/#{environment.name}", **_names(environment),
    )  # fmt: skip
    return taken


def _names(environment: Environment) -> dict[str, Any]:
    return {"environment": environment.name, "service": environment.service.name}


def _clock(environment: Environment, moment: datetime) -> str:
    """Write a time as the organisation reads it."""
    return f"{moment.astimezone(ZoneInfo(environment.organisation.time_zone)):%-d %b, %H:%M %Z}"
