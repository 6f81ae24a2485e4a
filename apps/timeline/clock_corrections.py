"""Reads event times as the corrected clock would have recorded them. The events themselves are immutable."""

from __future__ import annotations

from datetime import timedelta
from typing import Literal

from django.db.models import BigIntegerField, DateTimeField, DurationField, F, Func, OuterRef, Subquery, TextField
from django.db.models.fields.json import KT
from django.db.models.functions import Cast, Coalesce

from apps.timeline.events import CLOCK_CORRECTED
from apps.timeline.models import Event


def corrected_time(field: Literal["occurred_at", "recorded_at"] = "occurred_at") -> Func:
    """Return an expression for an event's time, less the clock corrections that cover it.

    Use it wherever a decision compares an event's time with the clock, a column or another event.
    """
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
    offset = Coalesce(Subquery(corrections.values(total=total)), timedelta())
    return Func(F(field), offset, template="(%(expressions)s)", arg_joiner=" - ", output_field=DateTimeField())
