"""The figures for programs: the same numbers, the cases behind them, and the targets."""

from __future__ import annotations

from datetime import date
from typing import Annotated, Any, Literal

from ninja import Field, Query, Router

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.visibility import inside_of
from apps.incidents.models import Severity
from apps.metrics import export
from apps.metrics.counts import cases
from apps.metrics.goals import aims_of, set_targets
from apps.metrics.measures import BY_NAME, MEASURES, Measure
from apps.metrics.report import report
from apps.metrics.selection import Chosen, choose
from apps.timeline.exceptions import Missing

router = Router(tags=["figures"])


class Choice(rest_api.Body):
    """What to count. Without a period the last twelve months."""

    since: date | None = None
    until: date | None = Field(None, description="This day is counted too")
    of: Literal["production", "practice"] = Field(
        "production", description="What happened there, or as practice elsewhere"
    )
    service: str | None = None
    severity: Annotated[str, rest_api.OneOf(Severity, filter=True)] | None = None
    playbook: str | None = None


class Grouped(Choice):
    """The same, in groups."""

    by: Literal["month", "service", "severity", "playbook"] = "month"


class Cases(Choice):
    """The same, with pages of cases."""

    after: str | None = Field(None, description="The cursor `next` of the page before.")
    limit: int = Field(50, ge=1, le=200, description="How many items, 1 to 200.")
    missing: bool = Field(False, description="Only the cases that miss the target")


class NewTargets(rest_api.Body):
    """Minutes or percent; null is what is usual, and what is not named stays as it is."""

    notice: float | None = None
    decide: float | None = None
    recover: float | None = None
    close: float | None = None
    success: float | None = None
    false: float | None = None


@router.get("/figures", response=dict, summary="How quickly you notice, decide and go back, and how often it works")
def get_figures(request: Request, choice: Query[Grouped]) -> dict[str, Any]:
    """Times are in minutes: `value` is that of half of the cases, `nine_of_ten` that of nine in ten."""
    return export.as_json(report(_chosen(request, choice), choice.by), choice.by)


@router.get("/figures/{name}/cases", response=dict, summary="The incidents and rollbacks behind a figure")
def list_cases(request: Request, name: str, choice: Query[Cases]) -> dict[str, Any]:
    """Newest first."""
    measure = _measure(name)
    chosen = _chosen(request, choice)
    aim = aims_of(request.organisation, chosen.playbook)[measure.name]
    rows = cases(chosen, measure, aim.value if choice.missing else None)
    return rest_api.page(
        request, rows, order=export.order_of(measure),
        render=lambda row: export.case_as_json(export.case(row, measure, aim)),
    )  # fmt: skip


@router.get("/targets", response=dict, summary="What you aim at")
def get_targets(request: Request) -> dict[str, Any]:
    """In minutes and percent; `whose` is `yours`, or `usual` where you have said nothing."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return {name: {"value": aim.value, "whose": aim.whose} for name, aim in aims_of(request.organisation).items()}


@router.put("/targets", response=dict, summary="Say what you aim at")
def set_own_targets(request: Request, body: NewTargets) -> dict[str, Any]:
    """The figures stand beside these from now on, except where a playbook that is chosen has its own."""
    rest_api.require_scope(request, rest_api.ADMIN)
    set_targets(request.organisation, by=request.actor, targets=body.model_dump(exclude_unset=True))
    return get_targets(request)


def _chosen(request: Request, choice: Choice) -> Chosen:
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return choose(request.organisation, inside_of(request.actor), choice.model_dump())


def _measure(name: str) -> Measure:
    if name not in BY_NAME:
        raise Missing(f"There is no such figure. There are: {', '.join(one.name for one in MEASURES)}.")
    return BY_NAME[name]
