"""The rollback page context shared by all viewers, used for the initial render, the stream and polling."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, NamedTuple

from django.db.models import Q, QuerySet
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils import timezone

from apps.approvals.control_changes import describe_recent_changes
from apps.approvals.models import ApprovalRequest
from apps.approvals.request_card import CARD_PREFETCHES, build_card
from apps.approvals.states import ApprovalState
from apps.checklists.models import Checklist
from apps.deployments.events import MARKED_GOOD, MARKED_UNFIT
from apps.deployments.models import Freeze, Pin
from apps.deployments.releases.windows import find_window
from apps.incidents.labels import get_label
from apps.incidents.page.situation import get_recovered_at, get_recovery_deadline
from apps.incidents.scope import focus_on
from apps.incidents.streams import get_audience_visibility
from apps.playbooks.library import get_definition
from apps.rollbacks import events
from apps.rollbacks.advice.comparison import list_alternatives
from apps.rollbacks.advice.fallback_playbook import find_fallback
from apps.rollbacks.advice.reproposal import find_reproposal
from apps.rollbacks.changes import Change, Effect, get_changes, group_by_effect
from apps.rollbacks.effects import get_uninterruptible_notice, summarise_effects
from apps.rollbacks.engine.run_end import makes_target_live
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups.views.membership import find_membership
from apps.rollbacks.interventions.failure_summary import build_summary
from apps.rollbacks.interventions.resume_point import find_current_step
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning import formatting, schema_compatibility
from apps.rollbacks.planning.new_verdicts import describe_new_verdict
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.planning.shared_freezes import list_frozen_steps
from apps.rollbacks.planning.title import build_run_title, can_change_release
from apps.rollbacks.progress.chart import ChartData, build_chart
from apps.rollbacks.progress.forecast import (
    describe_blocker,
    estimate_duration,
    estimate_recovery_at,
    find_step_awaiting_approval,
    get_recovery_target_at,
)
from apps.rollbacks.progress.pending_cleanup import annotate_cleanup, list_active_toggles
from apps.rollbacks.progress.queue_position import find_run_ahead
from apps.rollbacks.progress.runner_jobs import list_awaited_runners, load_step_jobs
from apps.rollbacks.progress.stages import list_stage_rows
from apps.rollbacks.progress.steps import build_step_rows, count_verified, format_with_versions
from apps.rollbacks.progress.timeline import list_run_entries
from apps.rollbacks.states import (
    ACTIVE_STATES,
    FINAL_STATES,
    OPEN_ATTEMPT_STATES,
    STEP_IN_PROGRESS_STATES,
    RollbackState,
    StepState,
)
from apps.timeline.live import stream
from apps.timeline.models import Event


def with_page_relations(rollbacks: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Preload the related objects that the rollback page reads."""
    return rollbacks.select_related(
        "organisation",
        "incident__service",
        "incident__environment__service",
        "incident__organisation",
        "service",
        "environment__service",
        "environment__freeze_switch",
        "target",
        "previous",
        "requester",
        "approval_request__requester",
        "plan",
        "revision__playbook",
        "group",
    ).prefetch_related(*(f"approval_request__{name}" for name in CARD_PREFETCHES))


def build_shared_context(rollback: Rollback) -> dict[str, Any]:
    """Return the parts of the run page's context that are the same for every viewer with internal access."""
    now = timezone.now()
    plan = load_plan(rollback)
    steps = list(rollback.steps.prefetch_related("attempts"))
    suspect = rollback.previous if rollback.kind == "rollback" else None  # the release that is being rolled back
    approval_card = build_card(rollback.approval_request)
    role_labels = approval_card["names"]
    health = build_chart(focus_on(rollback.incident, rollback.environment), suspect, now)
    active_toggles = list_active_toggles(rollback, plan, steps)  # such as a maintenance page that is still on
    changes_release = makes_target_live(rollback)
    traffic_steps = _list_traffic_steps(steps, plan)
    blockers = _find_blockers(rollback, steps)
    recovery_at = estimate_recovery_at(rollback, steps, now, blocker=blockers.reason)
    is_awaiting_votes = rollback.approval_request.state == ApprovalState.OPEN
    step_rows = build_step_rows(rollback, steps, plan, role_labels, load_step_jobs(plan, steps))
    reproposal = find_reproposal(rollback, plan)
    return {
        "rollback": rollback,
        "incident": rollback.incident,
        "plan": plan,
        "chart": health,
        "maintenance_window": find_window(suspect),
        "before_start": rollback.approved_at is None,
        "is_active": rollback.state in ACTIVE_STATES,
        "is_finished": rollback.state in FINAL_STATES,
        "steps": annotate_cleanup(step_rows, active_toggles),
        "unavailable_runners": list_awaited_runners(rollback, plan, steps),
        "active_toggles": active_toggles,
        "effect_summary": summarise_effects(steps),
        "uninterruptible_notice": get_uninterruptible_notice(steps, plan),
        "notification_failure": _get_notification_failure(rollback),
        "run_ahead": find_run_ahead(rollback, now),
        "current_step": find_current_step(rollback, steps, active_toggles),
        "done_step_count": sum(step.is_done for step in steps),
        "change_count": _format_change_counts(get_changes(steps, plan)),
        "failure": build_summary(rollback, plan, steps),
        "stages": list_stage_rows(rollback),
        "propose_again_url": reproposal.url if reproposal else "",
        "fallback": find_fallback(rollback, plan, steps),
        "title": build_run_title(rollback, plan).full,
        "status_summary": _format_status_summary(rollback, steps, traffic_steps, health, blockers.reason),
        "rollout_progress": _get_rollout_progress(traffic_steps),
        "pin": _get_active_pin(rollback),
        **blockers.context,
        "forward_url": reverse("rollbacks:roll_forward", args=[rollback.environment_id]),
        "entries": list_run_entries(rollback, plan),
        "approval_card": approval_card,
        # Tell approvers about safeguards that were recently weakened.
        "control_changes": describe_recent_changes(rollback.organisation_id) if is_awaiting_votes else [],
        "step_approval_cards": _list_step_approval_cards(rollback, steps),
        "checklists": _get_checklists(rollback),
        "now": now,
        **_build_plan_context(rollback, plan, steps, role_labels, changes_release=changes_release),
        "alternatives": list_alternatives(
            rollback, plan, health, estimate_duration(steps), recovery_at, changes_release=changes_release
        ),
        **_build_source_context(rollback, plan, health, changes_release=changes_release),
        "healthy_at": recovery_at,
        **_build_rto_context(rollback, now),
    }


class Blockers(NamedTuple):
    """Why the run cannot advance, or "", and the context for the banners that explain it."""

    reason: str
    context: dict[str, object]


def _find_blockers(rollback: Rollback, steps: list[Step]) -> Blockers:
    """Return why the run cannot advance, such as a freeze or no worker, with the page context that shows it."""
    freezes = _list_freezes(rollback)
    worker_count = count_live_workers()
    frozen_steps = []
    if rollback.state not in FINAL_STATES:
        frozen_steps = list_frozen_steps(rollback, steps, rollback.environment.freeze_switch)
    # In a coordinated rollback, the run also waits for its stage, and for a freeze on any other member.
    membership = find_membership(rollback)
    is_sibling_frozen = membership is not None and membership.is_sibling_frozen
    is_frozen = bool(freezes or frozen_steps or is_sibling_frozen)
    blocker = describe_blocker(steps, frozen=is_frozen, worker_count=worker_count)
    if membership and not blocker:
        blocker = membership.wait_reason
    context = {"freezes": freezes, "frozen_steps": frozen_steps, "worker_count": worker_count, "membership": membership}
    return Blockers(blocker, context)


def _get_checklists(rollback: Rollback) -> QuerySet[Checklist]:
    """Return the checklists to show on the rollback's page: those of its incident's runs in the same environment."""
    survivor = rollback.incident.merged_into
    if survivor:  # a merge moved the checklists to the surviving incident, so show only this run's
        checklists = survivor.checklists.filter(rollback_id=rollback.pk)
    else:
        runs = Rollback.objects.filter(incident=rollback.incident_id, environment=rollback.environment_id)
        condition = Q(rollback_id__in=runs.values("pk"))
        is_primary_environment = rollback.environment_id == rollback.incident.environment_id
        if is_primary_environment:  # also show the checklists that belong to no run
            condition |= Q(rollback_id=None)
        checklists = rollback.incident.checklists.filter(condition)
    return checklists.prefetch_related("items__completions__person")


def _build_plan_context(
    rollback: Rollback,
    plan: PlanDocument,
    steps: list[Step],
    role_labels: Mapping[str, str],
    *,
    changes_release: bool,
) -> dict[str, object]:
    """Return the context that presents the plan to approvers, including whether it is out of date."""
    is_pending = rollback.state == RollbackState.AWAITING_APPROVAL
    # Set if the target was rolled back or marked bad after planning, so that the plan can no longer be approved.
    new_verdict = describe_new_verdict(rollback) if is_pending else ""
    return {
        "plan_rows": [formatting.build_plan_row(spec, role_labels) for spec in plan["steps"]],
        "target_box": formatting.build_version_box(rollback.target, "To", is_target=True) if changes_release else None,
        "impact_cells": formatting.build_impact_cells(plan, rollback),
        "schema_verdict": schema_compatibility.get_plan_verdict(plan),
        "destructive_previews": formatting.list_destructive_previews(plan),
        "exit_options": formatting.list_exit_options(plan),
        "precautions": () if rollback.state in FINAL_STATES else get_definition(rollback.revision).safeguards,
        "has_manual_steps": any(spec["kind"] == "human" for spec in plan["steps"]),
        "plan_stages": formatting.build_stage_rows(plan),
        "estimated_duration": estimate_duration(steps),
        "findings": [
            {**finding, "level": FINDING_MARKS.get(finding["level"], "unknown")} for finding in rollback.plan.findings
        ],
        "new_verdict": new_verdict,
        "is_stale": bool(new_verdict) or (is_pending and rollback.is_stale_in(rollback.environment)),
    }


def _build_source_context(
    rollback: Rollback, plan: PlanDocument, health: ChartData, *, changes_release: bool
) -> dict[str, object]:
    """Return the context for the release that was live when the rollback was planned."""
    # `changes_release` means that the run certainly replaces it. A build or a manual step only might.
    may_change_release = changes_release or any(can_change_release(spec) for spec in plan["steps"])
    keeps_release = not may_change_release
    label = _get_source_label(rollback, changes_release=changes_release, keeps_release=keeps_release)
    version_box = formatting.build_version_box(rollback.previous, label)
    is_before_start = rollback.approved_at is None
    error_note = _build_error_note(health) if is_before_start else {}
    return {"keeps_release": keeps_release, "source_box": {**version_box, **error_note}}


def _get_source_label(rollback: Rollback, *, changes_release: bool, keeps_release: bool) -> str:
    """Return the label of the release that was live when the run was planned.

    `changes_release` and `keeps_release` are both False if the effect is uncertain, as with a manual step.
    """
    if not changes_release:
        return "Stays live" if keeps_release else "Live at planning time"
    if rollback.approved_at is not None:
        return "From"
    environment = rollback.environment
    # The run may roll back from a release that is still being rolled out (`desired`), and not from the live one.
    is_rolling_out = environment.desired_id and environment.desired_id == rollback.previous_id
    if is_rolling_out:
        return "From (rollout stuck)" if environment.stuck_reason else "From (rolling out)"
    return "From (live now)"


def _build_error_note(health: ChartData) -> dict[str, str]:
    """Return a note for the live version while its requests are failing."""
    if not health.is_failing:
        return {}
    return {"note": "Error rate above threshold", "note_tone": "danger"}


FINDING_MARKS = {"ok": "ok", "warning": "warn", "error": "stop"}


def _build_rto_context(rollback: Rollback, now: datetime) -> dict[str, object]:
    """Return the context of the bar ("rail") that shows elapsed time against the recovery time objective (RTO)."""
    recovered_at = get_recovered_at(rollback.incident)
    deadline = get_recovery_deadline(rollback.incident)  # when the service's RTO expires
    ended_at = recovered_at or rollback.incident.resolved_at
    marks = [{"at": rollback.approved_at, "label": "approved"}] if rollback.approved_at else []
    if recovered_at:
        label = "recovered"
    elif ended_at:
        label = "merged" if rollback.incident.merged_into_id else "resolved"
    else:
        label = "now"
    return {
        "recovery_deadline": deadline,
        "rail_now": min(ended_at or now, deadline),
        "rail_label": label,
        "is_counting_down": ended_at is None and now < deadline,
        "rail_marks": marks,
        "target_at": get_recovery_target_at(rollback),  # the playbook's own recovery target
    }


def is_relevant_event(event: Event, key: str) -> bool:
    """Return True if the event affects the page of the rollback whose ID is `key`.

    That is any event of its incident, any freeze, and any release being marked good or bad.
    """
    if event.subject_kind == "freeze" or event.kind in (MARKED_GOOD.name, MARKED_UNFIT.name):
        return True
    return event.incident_id is not None and _get_incident_id(key) == str(event.incident_id)


def render_fragments(key: str, audience: str) -> str:
    """Render the partials of the rollback whose ID is `key`, for the viewers who share the visibility `audience`."""
    # Read the latest event's sequence number first, so that the content includes every event up to that cursor.
    cursor = stream.get_latest_seq(Rollback.objects.values_list("organisation_id", flat=True).get(pk=key))
    rollback = with_page_relations(Rollback.objects.all()).get(pk=key)
    incident_url = get_label(rollback.incident, get_audience_visibility(audience)).url
    context = {**build_shared_context(rollback), "incident_url": incident_url, "stream_cursor": cursor}
    return render_to_string("rollbacks/_partials.html", context)


_incident_id_cache: dict[str, str] = {}


def _get_incident_id(rollback_id: str) -> str:
    """Return the ID of the rollback's incident. It never changes, so it is cached."""
    if rollback_id not in _incident_id_cache:
        _incident_id_cache[rollback_id] = str(
            Rollback.objects.values_list("incident_id", flat=True).get(pk=rollback_id)
        )
    return _incident_id_cache[rollback_id]


def _list_step_approval_cards(rollback: Rollback, steps: list[Step]) -> list[dict[str, object]]:
    """Return cards for open requests about unfinished steps, such as skipping one or marking it as done."""
    step_ids = [str(step.pk) for step in steps if not step.is_done]
    if rollback.state in FINAL_STATES or rollback.approved_at is None or not step_ids:
        return []
    approval_requests = ApprovalRequest.objects.filter(
        organisation_id=rollback.organisation_id, subject_kind="step", subject_id__in=step_ids, state=ApprovalState.OPEN
    )
    return [
        build_card(approval_request)
        for approval_request in approval_requests.select_related("requester").prefetch_related(*CARD_PREFETCHES)
    ]


def _get_notification_failure(rollback: Rollback) -> str:
    """Return why no operator was notified of the pending decision, or "". One query while the run waits."""
    if rollback.state != RollbackState.NEEDS_OPERATOR:
        return ""
    notification_events = Event.objects.filter(
        organisation_id=rollback.organisation_id,
        subject_kind="rollback",
        subject_id=str(rollback.pk),
        kind__in=[events.OPERATORS_NOTIFIED.name, events.NO_OPERATOR_NOTIFIED.name],
    ).order_by("-pk")
    latest_event = notification_events.first()
    return events.OperatorNotificationDetails.parse(latest_event.details).failure_reason if latest_event else ""


def _list_freezes(rollback: Rollback) -> list[Freeze]:
    """Return the freezes that block the run, or would after approval. One query, or none once it has ended."""
    if rollback.state in FINAL_STATES:
        return []
    active_freezes = Freeze.objects.active().covering(rollback.environment).filter(stops="rollbacks")
    return list(active_freezes.select_related("created_by", "service").order_by("created_at"))


def _get_active_pin(rollback: Rollback) -> Pin | None:
    """Return the pin that still keeps production on this rollback's target, or None."""
    if rollback.state != RollbackState.SUCCEEDED or rollback.kind != "rollback":
        return None
    pins = Pin.objects.filter(environment_id=rollback.environment_id, rollback_id=rollback.pk, lifted_at=None)
    return pins.select_related("deployment").first()


def _format_change_counts(changes: list[Change]) -> str:
    """Return a count of the steps for each kind of effect, leaving out those that changed nothing."""
    groups = group_by_effect(changes)
    counts = [f"{len(group)} {effect.label.lower()}" for effect, group in groups if effect != Effect.UNCHANGED]
    return " · ".join(counts) or "no changes made"


def _format_status_summary(
    rollback: Rollback, steps: list[Step], traffic_steps: list[Step], health: ChartData, blocker: str
) -> str:
    """Return one or two sentences on what the run is doing and whether it is having an effect."""
    if rollback.state == RollbackState.SUCCEEDED and rollback.is_unattended_drill:
        return "All required steps completed. This was an unattended drill, so the changes were then undone."
    if rollback.state == RollbackState.SUCCEEDED:
        return f"All required steps completed. {_describe_error_rate(health)}"
    if rollback.state not in {RollbackState.QUEUED, RollbackState.RUNNING}:
        return format_with_versions(rollback.reason, rollback)  # the stored reason for its current state

    if waiting_step := find_step_awaiting_approval(steps):
        return f"Step {waiting_step.position} is waiting for approval: {waiting_step.name}."
    current_step = next((step for step in steps if step.state in STEP_IN_PROGRESS_STATES), None)
    is_progressing = current_step is not None and _is_progressing(current_step)
    if blocker and not is_progressing:  # while a step is still progressing, report that instead
        return blocker
    activity = f"{current_step.name}." if current_step else "Starting the next step."
    progress = _describe_rollout(rollback, current_step, traffic_steps) or activity
    error_trend = _describe_error_trend(health)
    return f"{progress} {error_trend}" if error_trend else progress


def _describe_error_rate(health: ChartData) -> str:
    """Describe the service's current error rate, since completed steps do not prove that it is healthy."""
    if health.readings.error_percent is None or health.readings.stale:
        return "No current error rate data. Verify the service manually."
    if health.is_failing:
        return "However, the error rate is still above the threshold."
    return "The error rate is within the threshold."


def _is_progressing(step: Step) -> bool:
    """Return True if a started step is active. A freeze can block it before its next request."""
    is_sending = step.kind == "action" and step.state == StepState.RUNNING
    return not is_sending or any(attempt.state in OPEN_ATTEMPT_STATES for attempt in step.attempts.all())


def _describe_rollout(rollback: Rollback, current_step: Step | None, traffic_steps: list[Step]) -> str:
    """Describe how many locations already serve the target, while the run waits for that."""
    verified, total = count_verified(current_step)
    if current_step not in traffic_steps or not verified:
        return ""
    return f"{verified} of {total} endpoints are serving {rollback.target.version}."


def _describe_error_trend(health: ChartData) -> str:
    """Report falling errors once the rate is at most half its peak. Smaller changes may be noise."""
    current_percent = health.readings.error_percent
    peak_percent = max((percent or 0.0 for _, percent in health.points), default=0.0)
    if current_percent is None or health.readings.stale:
        return ""
    was_failing = peak_percent > health.limit
    has_halved = current_percent <= peak_percent / 2
    if not (was_failing and has_halved):
        return ""
    if current_percent <= health.limit:
        return "The error rate is back below the threshold."
    return "The error rate is falling."


def _get_rollout_progress(traffic_steps: list[Step]) -> dict[str, int] | None:
    """Return how many of the checked endpoints serve the target, or None if no traffic step has checked any yet."""
    for step in traffic_steps:
        verified, total = count_verified(step)
        if total:
            return {"done": verified, "places": total}
    return None


def _list_traffic_steps(steps: list[Step], plan: PlanDocument) -> list[Step]:
    """Return the steps that switch traffic to the target. Not every hosting step does."""
    positions = {spec["position"] for spec in plan["steps"] if spec.get("serves_traffic")}
    return [step for step in steps if step.position in positions]
