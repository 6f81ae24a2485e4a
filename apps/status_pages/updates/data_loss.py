"""Finds the data loss that stakeholders have not been told about, and drafts the update that tells them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from django.db import transaction
from django.db.models import Q

from apps.accounts.models import get_organisation_time_zone
from apps.accounts.permissions import Principal
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.playbooks.definition import EffectKind, Operation
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes import get_effects, get_planned_effects, list_loss_statuses, list_planned_losses
from apps.rollbacks.planning import EffectOutcome, as_sentence, format_moment, list_step_losses, load_plan
from apps.status_pages import events
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates.posting import get_updates, lock_incident
from apps.status_pages.updates.run_status import with_plans
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event, Visibility

TEMPLATE_NAME = "Data loss in this incident"


@dataclass(frozen=True)
class DataLoss:
    """A loss that a run caused, or may have, in the words of the draft."""

    text: str
    service_name: str
    occurred_at: datetime


def draft_data_loss_update(incident: Incident, *, include_announced: bool = False) -> str:
    """Return a draft about the losses that stakeholders have not been told about, or "" if there are none."""
    runs = with_plans(get_runs_with_duplicates(incident)).select_related("environment__service")
    production_runs = [run for run in runs.exclude(approved_at=None) if run.environment.is_production]
    losses = [loss for run in production_runs for loss in _iter_losses(run, incident)]
    if losses and not include_announced and (announced_at := _find_last_announcement(incident)):
        losses = [loss for loss in losses if announced_at < loss.occurred_at]
    has_several_services = len({run.environment.service_id for run in production_runs}) > 1
    paragraphs = [f"{loss.service_name}: {loss.text}" if has_several_services else loss.text for loss in losses]
    return "\n\n".join(dict.fromkeys(paragraphs))


def has_accepted_data_loss(incident: Incident) -> bool:
    """Return whether a run of the incident or of a duplicate was approved with data loss, even one that is hidden."""
    runs = with_plans(Rollback.objects.filter(build_incident_filter(incident.pk)).exclude(approved_at=None))
    return any(list_planned_losses(load_plan(run)) or get_planned_effects(run).find(EffectKind.DATA) for run in runs)


@transaction.atomic
def mark_announced(incident: Incident, *, by: Principal) -> None:
    """Record that stakeholders were told about the losses so far in another way. Idempotent. Raises ForbiddenError."""
    lock_incident(incident.pk, incident.organisation_id)
    may_post_update(by, incident).raise_if_denied()
    if draft_data_loss_update(incident):
        record_event(events.DATA_LOSS_ANNOUNCED, incident, by=by, incident=incident)


def _find_last_announcement(incident: Incident) -> datetime | None:
    """An update from the draft counts once it is published. Its event names the update or its approval request."""
    published = get_updates(incident).exclude(audience=Visibility.INTERNAL).values_list("pk", "approval_request")
    subject_ids = [str(pk) for ids in published for pk in ids if pk]
    is_published = Q(kind=events.DATA_LOSS_UPDATE_WRITTEN.name, subject_id__in=subject_ids)
    announcements = Event.objects.filter(is_published | Q(kind=events.DATA_LOSS_ANNOUNCED.name))
    times = announcements.filter(build_incident_filter(incident.pk)).values_list("occurred_at", flat=True)
    return max(times, default=None)


def _iter_losses(run: Rollback, incident: Incident) -> Iterator[DataLoss]:
    """Yield the time window of each restore, then the other accepted losses of the steps that ran or may have."""
    plan = load_plan(run)
    if not plan["losses"] and not get_planned_effects(run).find(EffectKind.DATA):
        return
    steps = list(run.steps.prefetch_related("attempts"))
    effects = get_effects(run, steps)
    specs = {spec["position"]: spec for spec in plan["steps"]}
    service_name = run.environment.service.name

    omitted: set[str] = set()
    for effect in effects:
        effect_specs = [specs[position] for position in effect.positions]
        until = _find_last_activity(steps, effect.positions)
        if effect.kind == EffectKind.BUILD:  # lost commits are not users' data
            omitted.update(loss for spec in effect_specs for loss in list_step_losses(spec))
        elif effect.operation == Operation.RESTORE_DATA and effect.may_have_happened and until:
            previews = [preview for spec in effect_specs for preview in spec.get("airlock", {}).values()]
            starts = [datetime.fromisoformat(preview["lost_from"]) for preview in previews if preview["lost_from"]]
            # The provider describes the same window, but only up to the proposal and with internal names.
            omitted.update(preview["loses"] for preview in previews)
            text = _describe_restore(incident, effect.outcome, min(starts, default=None), until)
            yield DataLoss(text, service_name, until)

    effect_positions = {position for effect in effects for position in effect.positions}
    for loss in list_loss_statuses(steps, plan):
        if not loss.is_possible or loss.text in omitted:
            continue
        positions = {position for position, spec in specs.items() if loss.text in list_step_losses(spec)}
        if occurred_at := _find_last_activity(steps, positions or effect_positions or set(specs)):
            text = loss.text if loss.is_confirmed else f"Not yet confirmed: {loss.text}"
            yield DataLoss(as_sentence(text), service_name, occurred_at)


def _find_last_activity(steps: Sequence[Step], positions: Collection[int]) -> datetime | None:
    times = [time for step in steps if step.position in positions and (time := step.finished_at or step.started_at)]
    return max(times, default=None)


def _describe_restore(
    incident: Incident, outcome: EffectOutcome | None, since: datetime | None, until: datetime
) -> str:
    zone = get_organisation_time_zone(incident.organisation)
    start = format_moment(since, zone) if since else "the backup"
    changes = f"Changes made between {start} and {format_moment(until, zone)}"
    if outcome == EffectOutcome.DONE:
        return f"We restored data from a backup. {changes} are missing."
    return f"Recovery involves restoring data from a backup. {changes} may be missing."
