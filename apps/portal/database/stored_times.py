"""Moves stored times back after a clock jump, by the rules in `time_columns`."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from django.apps import apps
from django.conf import settings
from django.db import connection
from django.db.models import Case, Expression, F, Min, Model, OuterRef, Q, QuerySet, Subquery, When
from django.db.models.functions import Coalesce, Greatest

from apps.core.clock import database_now
from apps.deployments.models import Deployment, LivePeriod, Release
from apps.health.models import ProbeRound
from apps.incidents.models import Incident
from apps.portal.database.time_columns import MONITORING_COLUMNS, TIME_COLUMNS, TimeColumns
from apps.timeline.models import JsonValue

MIN_LEASE = timedelta(seconds=30)
MIN_STORED_TIME = datetime(1970, 1, 1, tzinfo=UTC)  # Postgres rejects earlier ones in some columns
WRITE_TOLERANCE = timedelta(seconds=2)  # other processes keep writing the present time during a correction


@dataclass(frozen=True)
class ClockJump:
    """The clock was ahead by `offset`.

    Every future time is from the wrong clock. If that ran for longer than `offset`, so are the times in `overlap`,
    which already look past. Without `corrects_history`, only what monitoring needs is corrected.
    """

    offset: timedelta
    overlap: tuple[datetime, datetime] | None = None
    corrects_history: bool = True

    def match_wrong_times(self, field: str, now: datetime) -> Q:
        is_future = Q((f"{field}__gt", now + WRITE_TOLERANCE))
        return is_future | Q((f"{field}__range", self.overlap)) if self.overlap else is_future

    def is_wrong(self, time: datetime, now: datetime) -> bool:
        return time > now + WRITE_TOLERANCE or bool(self.overlap and self.overlap[0] <= time <= self.overlap[1])


def correct_stored_times(jump: ClockJump, now: datetime) -> None:
    """Apply each column's rule. Call it once for a jump, in a transaction: a second call would shorten timers again."""
    _delete_overtaken_rounds(jump, now)
    for label, columns in TIME_COLUMNS.items():
        rows = apps.get_model(label)._base_manager.all()
        if rows.model is Incident:
            rows = rows.filter(merged_into=None)  # a merged incident is immutable
        if jump.corrects_history or label in MONITORING_COLUMNS:
            _move_past_times(rows, columns, jump)
            _move_json_times(rows, columns, jump)
        _move_timers(rows, columns, jump, now)
    if jump.corrects_history:
        first_times = Deployment.objects.filter(release=OuterRef("pk")).order_by("deployed_at").values("deployed_at")
        releases = Release.objects.filter(jump.match_wrong_times("first_deployed_at", now))
        releases.update(first_deployed_at=Coalesce(Subquery(first_times[:1]), "first_deployed_at"))
    # The cache has no model. Its entries, such as sign-in limits, follow the rule for leases.
    table = connection.ops.quote_name(str(settings.CACHES["default"]["LOCATION"]))
    params: list[Any] = [jump.offset, now + MIN_LEASE, now + MIN_LEASE]  # django-stubs does not allow a timedelta
    with connection.cursor() as cursor:
        cursor.execute(
            f"UPDATE {table} SET expires = GREATEST(expires - %s, %s) WHERE expires > %s",  # noqa: S608 # a setting
            params,
        )


def _delete_overtaken_rounds(jump: ClockJump, now: datetime) -> None:
    """Delete the rounds among which the moved ones would land, so that an old failure does not look current."""
    is_wrong = jump.match_wrong_times("at", now)
    if first_at := ProbeRound.objects.filter(is_wrong).aggregate(at=Min("at"))["at"]:
        ProbeRound.objects.filter(at__range=(first_at - jump.offset, now + WRITE_TOLERANCE)).exclude(is_wrong).delete()


def _move_past_times(rows: QuerySet[Model], columns: TimeColumns, jump: ClockJump) -> None:
    """Use one statement for the table, so that its constraints between columns hold."""
    if not columns.past:
        return
    now = database_now()
    conditions = {name: jump.match_wrong_times(name, now) for name in columns.past.split()}
    for name, issue_field in columns.expiries.items():
        conditions[name] = conditions[issue_field] & Q((f"{name}__isnull", False))
    if rows.model is Deployment:
        # A time that a provider or a pipeline reported is already right, and so lies well before the row's creation.
        conditions["deployed_at"] &= ~(conditions["created_at"] & Q(deployed_at__lt=F("created_at") - jump.offset / 2))
    values: dict[str, Expression] = {
        name: Case(When(condition, then=Greatest(F(name) - jump.offset, MIN_STORED_TIME)), default=name)
        for name, condition in conditions.items()
    }
    if rows.model is LivePeriod:
        # A start in the seconds before the jump was noticed stays, and Postgres rejects an earlier end.
        values["ended_at"] = Case(When(ended_at__isnull=False, then=Greatest(values["ended_at"], values["started_at"])))
    rows.filter(Q(*conditions.values(), _connector=Q.OR)).update(**values)


def _move_timers(rows: QuerySet[Model], columns: TimeColumns, jump: ClockJump, now: datetime) -> None:
    for name in columns.polls.split():
        rows.filter(Q((f"{name}__gt", now))).update(**{name: now})
    for names, earliest in ((columns.timers, now), (columns.leases, now + MIN_LEASE)):
        for name in names.split():
            rows.filter(Q((f"{name}__gt", earliest))).update(**{name: Greatest(F(name) - jump.offset, earliest)})


def _move_json_times(rows: QuerySet[Model], columns: TimeColumns, jump: ClockJump) -> None:
    for name in columns.json.split():
        stored_values = list(rows.select_for_update(no_key=True).order_by("pk").values_list("pk", name))
        now = database_now()
        for pk, stored in stored_values:
            corrected = _correct_json(stored, jump, now)
            if corrected != stored:
                rows.filter(pk=pk).update(**{name: corrected})


def _correct_json(value: JsonValue, jump: ClockJump, now: datetime) -> JsonValue:
    if isinstance(value, dict):
        return {key: _correct_json(item, jump, now) for key, item in value.items()}
    if isinstance(value, list):
        return [_correct_json(item, jump, now) for item in value]
    if isinstance(value, str):
        with suppress(ValueError):  # any other text
            time = datetime.fromisoformat(value)
            # A release can be named after a time, so accept only the format that the portal writes.
            if time.tzinfo and time.isoformat() == value and jump.is_wrong(time, now):
                return (time - jump.offset).isoformat()
    return value
