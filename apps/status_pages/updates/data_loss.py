"""Finds the data loss that stakeholders have not been told about, and drafts the update that tells them."""

from __future__ import annotations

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
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_effects, get_loss_window_start, get_planned_effects, list_loss_statuses
from apps.rollbacks.planning import EffectOutcome, format_moment, list_step_losses, load_plan
from apps.status_pages import events
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates.posting import get_updates, lock_incident
from apps.status_pages.updates.run_status import with_plans
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event, Visibility

TEMPLATE_NAME = "Data loss in this incident"
SUBJECT = "Some recent changes may be missing"


@dataclass(frozen=True)
class DataLoss:
    """Changes up to `until` that a run discarded, or may have. `since` is None if it is unknown."""

    since: datetime | None
    until: datetime
    is_verified_restore: bool


def draft_data_loss_update(incident: Incident, *, include_announced: bool = False) -> str:
    """Return a draft about the losses that stakeholders have not been told about, or "" if there are none."""
    runs = with_plans(get_runs_with_duplicates(incident)).select_related("environment").exclude(approved_at=None)
    losses = [loss for run in runs if run.environment.is_production and (loss := _find_loss(run))]
    if losses and not include_announced and (announced_at := _find_last_announcement(incident)):
        losses = [loss for loss in losses if announced_at < loss.until]
    return " ".join(dict.fromkeys(_describe(loss, incident) for loss in losses))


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


def _find_loss(run: Rollback) -> DataLoss | None:
    plan = load_plan(run)
    if not plan["losses"] and not get_planned_effects(run).find(EffectKind.DATA):
        return None
    steps = list(run.steps.prefetch_related("attempts"))
    effects = get_effects(run, steps)
    specs = {spec["position"]: spec for spec in plan["steps"]}
    data_effect = effects.find(EffectKind.DATA)
    if data_effect and data_effect.may_have_happened:
        positions = set(data_effect.positions)
        previews = [preview for position in positions for preview in specs[position].get("airlock", {}).values()]
        starts = [datetime.fromisoformat(preview["lost_from"]) for preview in previews if preview["lost_from"]]
        since = min(starts, default=None)
    else:
        builds = [
            specs[position] for effect in effects if effect.kind == EffectKind.BUILD for position in effect.positions
        ]
        lost_commits = {loss for spec in builds for loss in list_step_losses(spec)}  # not users' data
        if not any(loss.is_possible and loss.text not in lost_commits for loss in list_loss_statuses(steps, plan)):
            return None
        positions = {position for effect in effects for position in effect.positions} or set(specs)
        since = get_loss_window_start(run) if effects.release else None
    times = [time for step in steps if step.position in positions and (time := step.finished_at or step.started_at)]
    is_verified_restore = any(
        effect.operation == Operation.RESTORE_DATA and effect.outcome == EffectOutcome.DONE for effect in effects
    )
    return DataLoss(since, max(times), is_verified_restore) if times else None


def _describe(loss: DataLoss, incident: Incident) -> str:
    zone = get_organisation_time_zone(incident.organisation)
    until = format_moment(loss.until, zone)
    period = f"between {format_moment(loss.since, zone)} and {until}" if loss.since else f"before {until}"
    if not loss.is_verified_restore:
        return f"Some changes made {period} may be missing."
    if loss.since:
        return f"We restored data from a backup. Changes made {period} are missing."
    return f"We restored data from a backup. Changes made after that backup and {period} are missing."
