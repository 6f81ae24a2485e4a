"""Reads event times as of the present clock, after it was set back. The events themselves are immutable."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from typing import Any, Literal

from django.db.models import (
    BigIntegerField,
    DateTimeField,
    DurationField,
    F,
    Func,
    OuterRef,
    QuerySet,
    Subquery,
    TextField,
)
from django.db.models.fields.json import KT
from django.db.models.functions import Cast, Coalesce

from apps.timeline.clock_state import select_set_back
from apps.timeline.events import CLOCK_CORRECTED
from apps.timeline.models import Event


def corrected_time(field: Literal["occurred_at", "recorded_at"] = "occurred_at") -> Func:
    """Return an expression for an event's time, less the clock corrections and the set-back that cover it.

    Use it wherever a decision compares an event's time with the clock, a column or another event.
    """
    error = _select_clock_error()
    return Func(F(field), error, template="(%(expressions)s)", arg_joiner=" - ", output_field=DateTimeField())


def list_corrected(events: QuerySet[Event]) -> list[Event]:
    """Load the events with corrected times. Use these for decisions only: they no longer match their hashes."""
    return apply_clock_errors(annotate_clock_errors(events))


def annotate_clock_errors(events: QuerySet[Event]) -> QuerySet[Any]:
    """Select each event's `clock_error`, for a compiled query whose rows go to `apply_clock_errors`."""
    return events.annotate(clock_error=_select_clock_error())


def apply_clock_errors(annotated_events: Iterable[Any]) -> list[Event]:
    """Subtract each event's `clock_error` from its times, in memory."""
    events = list(annotated_events)
    for event in events:
        event.occurred_at -= event.clock_error
        if event.recorded_at:
            event.recorded_at -= event.clock_error
    return events


def _select_clock_error() -> Func:
    corrections = Event.objects.alias(
        first_seq=Cast(KT("details__first_seq"), BigIntegerField()),
        last_seq=Cast(KT("details__last_seq"), BigIntegerField()),
    ).filter(
        organisation=OuterRef("organisation"),
        subject_kind="organisation",
        subject_id=Cast(OuterRef("organisation"), TextField()),
        kind=CLOCK_CORRECTED.name,
        first_seq__lte=OuterRef("seq"),
        last_seq__gte=OuterRef("seq"),
    )
    total = Func(
        KT("details__offset_seconds"),
        template="make_interval(secs => sum((%(expressions)s)::float8))",
        output_field=DurationField(),
    )
    return Coalesce(Subquery(corrections.values(total=total)), select_set_back("recorded_at"), timedelta())
