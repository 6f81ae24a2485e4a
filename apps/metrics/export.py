"""How the figures read in a file, to programs, and case by case."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date
from typing import Any

from django.conf import settings
from django.urls import reverse

from apps.incidents.models import Incident
from apps.metrics.counts import SOURCES, incidents_of
from apps.metrics.goals import Aim
from apps.metrics.measures import Measure
from apps.metrics.report import Figure, Report, Row
from apps.rollbacks.models import Rollback
from apps.timeline.entries import moment

COLUMNS = ("group", "figure", "unit", "cases", "value", "nine_of_ten", "target", "state")
WHOLE = "whole period"


@dataclass(frozen=True)
class Case:
    """One incident or rollback behind a figure: what it took, and whether that met the target."""

    pk: Any
    incident: Incident
    rollback: Rollback | None
    value: float | None
    words: str
    met: bool
    url: str


def order_of(measure: Measure) -> str:
    """Return by what the rows behind a figure are ordered, newest first."""
    return "-declared_at" if SOURCES[measure.name].rows is incidents_of else "-approved_at"


def case(row: Any, measure: Measure, aim: Aim) -> Case:
    """Return a row of `counting.cases` as people and programs read it."""
    run = row if isinstance(row, Rollback) else None
    url = reverse("rollbacks:detail", args=[run.pk]) if run else row.get_absolute_url()
    incident = run.incident if run else row
    if not measure.is_share and not measure.is_time:
        return Case(row.pk, incident, run, None, measure.said(row.took), measure.met(row.took, aim.value), url)
    if measure.is_share:
        words = run.get_state_display() if run else "A false alarm" if row.good else "Rightly"
        return Case(row.pk, incident, run, None, words, row.good is measure.rising, url)
    value = round(row.took.total_seconds() / 60, 2)
    return Case(row.pk, incident, run, value, measure.said(value), measure.met(value, aim.value), url)


def case_as_json(one: Case) -> dict[str, Any]:
    """Return a case for programs."""
    return {
        "incident": str(one.incident.pk),
        "rollback": str(one.rollback.pk) if one.rollback else None,
        "reference": one.rollback.reference if one.rollback else one.incident.reference,
        "title": one.incident.title,
        "severity": one.incident.severity,
        "declared_at": moment(one.incident.declared_at),
        "minutes": one.value,
        "met": one.met,
        "html_url": settings.BASE_URL + one.url,
    }


def lines(found: Report) -> Iterator[dict[str, str]]:
    """Yield the rows of the file: a line for each group and figure, the whole period first."""
    for row in [Row("", WHOLE, found.whole), *found.rows]:
        for figure in row.figures:
            yield {
                "group": row.label,
                "figure": figure.measure.title,
                "unit": figure.measure.unit,
                "cases": str(figure.counted.cases),
                "value": _number(figure.value),
                "nine_of_ten": _number(figure.most),
                "target": _number(figure.aim.value),
                "state": figure.state,
            }


def as_json(found: Report, by: str) -> dict[str, Any]:
    """Return the figures for programs."""
    chosen = found.chosen
    return {
        "since": chosen.since.isoformat(),
        "until": chosen.until.isoformat(),
        "practice": chosen.practice,
        "verdict": found.verdict,
        "figures": [{**_figure(one), "counted": one.measure.counted} for one in found.whole],
        "by": by,
        "groups": [{"group": _group(row), "figures": list(map(_figure, row.figures))} for row in found.rows],
        "html_url": settings.BASE_URL + reverse("figures:figures"),
    }


def _figure(figure: Figure) -> dict[str, Any]:
    return {
        "name": figure.measure.name,
        "title": figure.measure.title,
        "unit": figure.measure.unit,
        "cases": figure.counted.cases,
        "value": figure.value,
        "nine_of_ten": figure.most,
        "target": figure.aim.value,
        "state": figure.state,
    }


def _group(row: Row) -> str | None:
    return f"{row.group:%Y-%m}" if isinstance(row.group, date) else row.group or None


def _number(value: float | None) -> str:
    return "" if value is None else f"{value:g}"
