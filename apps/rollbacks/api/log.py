"""The rollback log, shared by the API and the exports."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import batched
from typing import Any

from django.db.models import Prefetch, QuerySet, Value
from django.http import HttpResponse
from pydantic import Field

from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY, Visibility, parse_visibility_key
from apps.approvals.requests import join_request_reasons
from apps.deployments.models import PURPOSE_FIELDS
from apps.incidents.page import get_label
from apps.rollbacks.models import Plan, Rollback, RollbackQuerySet
from apps.rollbacks.outcomes.approvals import list_first_votes, load_approvals
from apps.rollbacks.outcomes.data_loss import get_losses, prefetch_loss_data
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.progress.forecast import get_duration
from apps.web.rest_api import ResponseSchema, csv_response

BATCH_SIZE = 1000
LOG_FIELDS = (
    "organisation", "state", "proposed_at", "approved_at", "finished_at", "service__slug", "environment__name",
    "incident__number", "incident__title", "incident__service", "incident__environment", "requester__name",
    "approval_request__organisation", "approval_request__title", "approval_request__losses",
    "approval_request__is_automatic", "approval_request__pre_approval", "approval_request__request_reason",
    "effects", "stored_outcome", "plan", "environment__service__name", "organisation__time_zone", *PURPOSE_FIELDS,
    "group__number", "group__state", "group__approved_at", "group__finished_at", "group__joint_approval__title",
)  # fmt: skip


class RollbackLogRow(ResponseSchema):
    """An approved rollback or coordinated rollback, with the columns of a typical paper log."""

    date: str = Field(description="When it was proposed, in RFC 3339 format.")
    environment: str
    reason: str = Field(description="The incident's title.")
    method: str = Field(description="What the run was to do, and its state. Only a release switch names a target.")
    duration: str = Field(description="Seconds from approval to end, or empty.")
    data_loss: str
    deployed_by: str = Field(description="The requester's name.")
    approved_by: str = Field(description="Everyone who approved or pre-approved its start, or approved a step.")
    request_reason: str = Field(description="The requester's reason, or empty.")


def get_log_queryset(rollbacks: RollbackQuerySet, visibility: Visibility = FULL_VISIBILITY) -> QuerySet[Rollback]:
    """Return the approved rollbacks with the data that `serialize_log_rows` needs.

    Pass only those whose internal details the viewer may see, because a row has the requester's reason.
    A rollback of several environments (a group) appears once, with its parts in `group.log_members`.
    """
    # `serialize_log_rows` receives only the rows, so attach what the viewer may see, for redacting incident titles.
    approved = rollbacks.filter(approved_at__isnull=False).annotate(viewer_key=Value(visibility.key))
    members = _with_log_data(approved).order_by("group_stage", "number")
    return _with_log_data(approved.first_per_group()).prefetch_related(
        Prefetch("group__members", members, to_attr="log_members")
    )


def _with_log_data(rollbacks: QuerySet[Rollback]) -> QuerySet[Rollback]:
    rollbacks = rollbacks.only(*LOG_FIELDS).select_related(
        "service", "environment__service", "incident", "requester", "approval_request", "group__joint_approval"
    )
    unstored_plans = Plan.objects.filter(pk__in=Rollback.objects.filter(effects__isnull=True).values("plan"))
    rollbacks = rollbacks.select_related("organisation").prefetch_related(Prefetch("plan", unstored_plans))
    return prefetch_loss_data(rollbacks)


def serialize_log_rows(rollbacks: Sequence[Any]) -> list[RollbackLogRow]:
    """Return the log rows of rollbacks from `get_log_queryset`."""
    runs_by_row = [rollback.group.log_members if rollback.group else [rollback] for rollback in rollbacks]
    approvals = load_approvals([run for runs in runs_by_row for run in runs])
    rows = [_serialize_log_row(rollback) for rollback in rollbacks]
    for row, runs in zip(rows, runs_by_row, strict=True):
        votes = list_first_votes(approval for run in runs for approval in approvals[run.pk])
        row.approved_by = ", ".join(vote.person.name for vote in votes)
        row.request_reason = join_request_reasons([run.approval_request for run in runs])
    return rows


def _serialize_log_row(rollback: Any) -> RollbackLogRow:
    """Return the log row of a rollback, or one combined row if it is part of a group that ran together."""
    row = _serialize_run_row(rollback)
    group = rollback.group
    if group is None:
        return row

    environments = []
    losses = []
    for member in group.log_members:
        member_row = _serialize_run_row(member)
        if member.finished_at and member.state != group.state:  # it ended differently from the group
            environments.append(f"{member_row.environment} ({member.get_state_display().lower()})")
        else:
            environments.append(member_row.environment)
        if member.approval_request.losses:
            losses.append(f"{member_row.environment}: {member_row.data_loss}")

    row.environment = ", ".join(environments)
    row.method = f"{group.reference} {group.title} ({group.get_state_display().lower()})"
    if losses:
        row.data_loss = _join_losses(losses)
    return row


def _join_losses(losses: list[str]) -> str:
    """Return a single loss as it is, and several as one sentence each."""
    return losses[0] if len(losses) == 1 else " ".join(map(as_sentence, losses))


def _serialize_run_row(rollback: Any) -> RollbackLogRow:
    """Return the log row for one rollback from `get_log_queryset`."""
    # Rollbacks that ran together as a group all report the duration of the whole group.
    duration = get_duration(rollback.group_or_self)
    seconds = duration.total_seconds() if duration is not None else -1  # a clock change can also make it negative

    viewer_visibility = parse_visibility_key(rollback.viewer_key)  # annotated by `get_log_queryset`
    incident_label = get_label(rollback.incident, viewer_visibility)  # redacted if the viewer may not see it
    data_loss = _join_losses(get_losses(rollback))
    if not data_loss:  # distinguish a predicted loss that did not happen from a plan that predicted none
        predicted_losses = rollback.approval_request.losses
        data_loss = "none" if predicted_losses else "none declared"
    effects = get_planned_effects(rollback)
    # A title from an earlier version may name a target that the run never made live.
    method = rollback.approval_request.title if effects.release else effects.summary
    return RollbackLogRow(
        date=rollback.proposed_at.isoformat(),
        environment=f"{rollback.service.slug} {rollback.environment.name}",
        reason=incident_label.title,
        method=f"{method} ({rollback.get_state_display().lower()})",
        duration=str(round(seconds)) if seconds >= 0 else "",
        data_loss=data_loss,
        deployed_by=rollback.requester.name,
        approved_by="",
        request_reason="",
    )


def iter_log_rows(rollbacks: QuerySet[Rollback]) -> Iterator[dict[str, str]]:
    """Yield every row of the log, latest first."""
    latest_first = rollbacks.order_by("-proposed_at").iterator(chunk_size=BATCH_SIZE)
    for batch in batched(latest_first, BATCH_SIZE, strict=False):
        yield from (row.model_dump() for row in serialize_log_rows(batch))


def build_log_csv_response(rollbacks: QuerySet[Rollback], *, exported_by: Person | None = None) -> HttpResponse:
    """Return the whole log as a CSV download. If `exported_by` is given, the export is recorded in the audit log."""
    columns = list(RollbackLogRow.model_fields)
    return csv_response("rollback-log.csv", columns, iter_log_rows(rollbacks), downloaded_by=exported_by)
