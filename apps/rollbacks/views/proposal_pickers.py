"""The pickers for a proposal's inputs. Each list has its own request, so a slow provider cannot delay the form."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.forms import BoundField, Form
from django.http import HttpResponse
from django.shortcuts import render
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.exceptions import NotFoundError
from apps.deployments.models import Environment
from apps.playbooks.definition import Definition, Input, InputKind
from apps.rollbacks.planning.flag_states import STATE_LABELS, TURN_OFF_ACTION, TURN_ON_ACTION, format_flag_change
from apps.rollbacks.planning.input_choices import ChoiceSource, fetch_choices, find_choice_sources
from apps.rollbacks.views.proposal_origin import build_proposal_url
from apps.rollbacks.views.proposal_submission import Submission
from apps.web.requests import Request
from rollback_portal.sdk.capabilities.choices import MAX_CHOICES, Choice
from rollback_portal.sdk.contract import ResourceKind

MAX_VISIBLE_ROWS = 4
AXIS_MARGIN = 0.08  # of the time span, before the earliest point
RESTORE_KINDS = frozenset({ResourceKind.BACKUP, ResourceKind.RESTORE_TIME})
FLAG_STATE_BY_ACTION = {TURN_OFF_ACTION: False, TURN_ON_ACTION: True}
HEADINGS = {
    ResourceKind.BACKUP: "Choose a snapshot",
    ResourceKind.RESTORE_TIME: "Choose a restore point",
    ResourceKind.FLAG: "Choose feature flags",
    ResourceKind.MERGED_PULL_REQUEST: "Choose a merged change",
    ResourceKind.OPEN_PULL_REQUEST: "Choose a change to merge",
    ResourceKind.BRANCH: "Choose a branch",
    ResourceKind.COMMIT: "Choose a release's commit",
    ResourceKind.DEPLOYMENT: "Choose a deployment",
    ResourceKind.MIGRATION: "Choose a migration",
    ResourceKind.VARIABLE: "Choose a variable",
    ResourceKind.INCIDENT: "Choose an incident",
    ResourceKind.SERVICE: "Choose a service",
}


@dataclass(frozen=True)
class Picker:
    spec: Input
    source: ChoiceSource
    environment: Environment
    form_url: str

    @property
    def url(self) -> str:
        return f"{self.form_url}&choices={self.spec.name}"

    @property
    def heading(self) -> str:
        return HEADINGS[self.source.kind]

    @property
    def is_multiple(self) -> bool:
        return self.spec.kind is InputKind.LIST


@dataclass(frozen=True)
class ChoiceRow:
    """A choice as it is listed. `loss` is set for a restore point, and `flag_change` for a flag."""

    choice: Choice
    is_in_release: bool
    flag_change: str
    loss: timedelta | None


@dataclass(frozen=True)
class TimeAxis:
    """The axis that is shown while `row` is selected. Positions are percentages, and negative before `start`."""

    row: ChoiceRow | None
    start: datetime
    points: list[float]
    selection: float | None
    incident: float | None
    release: float | None


def build_pickers(person: Person, environment: Environment, definition: Definition, form_url: str) -> dict[str, Picker]:
    """Return the pickers by input name. Everything but restore points is internal detail."""
    sources = find_choice_sources(environment, definition)
    return {
        spec.name: Picker(spec, source, environment, form_url)
        for spec in definition.inputs
        if (source := sources.get(spec.name))
        and not spec.choices
        and (source.kind in RESTORE_KINDS or may(person, SEE_INTERNAL, environment))
    }


def build_proposal_pickers(
    submission: Submission, environment: Environment, definition: Definition
) -> dict[str, Picker]:
    """Return pickers whose lists are served by the environment's own proposal form."""
    url = build_proposal_url([environment], kind=definition.kind, playbook=definition.slug, **submission.origin_params)
    return build_pickers(submission.person, environment, definition, url)


def attach_pickers(form: Form, pickers: Mapping[str, Picker]) -> list[tuple[BoundField, Picker | None]]:
    """Return each of the form's playbook input fields with its picker, if it has one."""
    return [
        (field, pickers.get(field.name.removeprefix("input-"))) for field in form if field.name.startswith("input-")
    ]


def render_choices(request: Request, picker: Picker | None, started_at: datetime | None) -> HttpResponse:
    """Render a picker's list, with the live release's items first. Without JavaScript, it is a page of links."""
    if picker is None:
        raise NotFoundError("Not found.")
    source = picker.source
    live = picker.environment.live
    listing = fetch_choices(source, picker.environment, by=request.person, incident_started_at=started_at)
    now = timezone.now()
    rows = [
        ChoiceRow(
            choice,
            is_in_release=choice.value in listing.release_values,
            flag_change=_describe_flag_change(choice, source.action) if source.kind is ResourceKind.FLAG else "",
            loss=now - min(choice.timestamp, now) if choice.timestamp and source.kind in RESTORE_KINDS else None,
        )
        for choice in listing.choices
    ]
    rows = sorted(rows, key=lambda row: not row.is_in_release)[:MAX_CHOICES]
    context: dict[str, object] = {
        "picker": picker,
        "rows": rows,
        "first_rows": rows[:MAX_VISIBLE_ROWS],
        "more_rows": rows[MAX_VISIBLE_ROWS:],
        "is_truncated": len(rows) == MAX_CHOICES,
        "problem": listing.problem,
        "schema_history": listing.schema_history,
        "is_rolled_back": listing.is_rolled_back,
        "live": live,
        "started_at": started_at,
    }
    if rows and source.kind in RESTORE_KINDS:
        released_at = live.released_at if live else None
        context["axes"] = [_build_axis(row, rows, started_at, released_at, now) for row in (None, *rows)]
    if started_at and source.kind is ResourceKind.BACKUP:
        earlier_rows = (row for row in rows if row.choice.timestamp and row.choice.timestamp < started_at)
        context["last_before_incident"] = next(earlier_rows, None)
    if request.headers.get("HX-Request"):
        return render(request, "rollbacks/proposal/_choices.html", context)
    return render(request, "rollbacks/proposal/choices.html", context)


def _describe_flag_change(flag: Choice, action: str) -> str:
    desired = FLAG_STATE_BY_ACTION.get(action)
    return STATE_LABELS[flag.is_on] if desired is None else format_flag_change(flag.is_on, desired)


def _build_axis(
    selected: ChoiceRow | None,
    rows: Sequence[ChoiceRow],
    started_at: datetime | None,
    released_at: datetime | None,
    now: datetime,
) -> TimeAxis:
    """Return an axis that ends now, and covers the visible rows, the selected one and the incident's start."""
    times = [row.choice.timestamp for row in rows[:MAX_VISIBLE_ROWS] if row.choice.timestamp]
    selected_at = selected.choice.timestamp if selected else None
    earliest = min([*times, selected_at or now, started_at or now, now - timedelta(minutes=1)])
    start = earliest - (now - earliest) * AXIS_MARGIN

    def locate(time: datetime) -> float:
        return round(100 * (min(time, now) - start) / (now - start), 2)

    return TimeAxis(
        row=selected,
        start=start,
        points=[locate(time) for time in times],
        selection=locate(selected_at) if selected_at else None,
        incident=locate(started_at) if started_at else None,
        release=locate(released_at) if released_at else None,
    )
