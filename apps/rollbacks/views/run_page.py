"""The rollback page context shared by all viewers, used for the initial render, the stream and polling."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from django.db.models import QuerySet, prefetch_related_objects
from django.template.loader import render_to_string
from django.utils import timezone

from apps.accounts.permissions import Visibility
from apps.approvals.control_changes import describe_recent_changes
from apps.approvals.models import ApprovalState
from apps.approvals.views import CARD_PREFETCHES, build_card, build_vote_summary
from apps.deployments.events import MARKED_GOOD, MARKED_UNFIT
from apps.deployments.models import Freeze, Pin
from apps.deployments.scheduling import find_window
from apps.health.samples import Readings, exceeds_threshold
from apps.incidents.impact import focus_on_environment, get_recovery
from apps.incidents.page import get_label, get_recovery_deadline
from apps.incidents.timeline import get_audience_visibility
from apps.rollbacks import events
from apps.rollbacks.advice.fallback_playbook import find_fallback
from apps.rollbacks.advice.reproposal import find_reproposal
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups.views.membership import find_membership
from apps.rollbacks.interventions.failure_summary import build_summary, get_live_version
from apps.rollbacks.interventions.resume_point import find_current_step
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes import effectiveness
from apps.rollbacks.outcomes.changes import get_changes
from apps.rollbacks.outcomes.data_loss import get_loss_window_start, list_loss_statuses
from apps.rollbacks.outcomes.results import prefetch_conditions
from apps.rollbacks.outcomes.step_outcomes import get_uninterruptible_notice, summarise_outcomes
from apps.rollbacks.planning import formatting
from apps.rollbacks.planning.effect_types import EffectOutcome
from apps.rollbacks.planning.effects import list_switch_steps
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.planning.new_verdicts import describe_new_verdict
from apps.rollbacks.planning.next_actions import list_next_action_notes
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.recent_changes import find_suggestion_finding
from apps.rollbacks.planning.shared_freezes import list_frozen_steps
from apps.rollbacks.planning.title import build_run_title
from apps.rollbacks.presenters import LoadedRun, PlanReview
from apps.rollbacks.progress.chart import ChartData, build_chart
from apps.rollbacks.progress.forecast import (
    describe_blocker,
    estimate_recovery_at,
    find_step_awaiting_approval,
    has_overrunning_step,
)
from apps.rollbacks.progress.queue_position import find_run_ahead
from apps.rollbacks.progress.runner_jobs import list_awaited_runners, load_step_jobs
from apps.rollbacks.progress.stages import list_stage_rows
from apps.rollbacks.progress.step_approvers import list_step_cards
from apps.rollbacks.progress.steps import build_step_rows, count_verified, format_with_versions
from apps.rollbacks.states import (
    ACTIVE_STATES,
    FINAL_STATES,
    OPEN_ATTEMPT_STATES,
    STEP_IN_PROGRESS_STATES,
    RollbackState,
    StepKind,
    StepState,
)
from apps.rollbacks.views.run_repairs import has_run_repair_step, load_repairs
from apps.timeline.live import get_latest_seq, live_topic
from apps.timeline.models import Event

CHART_LEAD_IN = timedelta(minutes=5)
MAX_CHARTED_RELEASE_AGE = timedelta(hours=1)
MIN_CHART_POINTS = 5


def load_run(rollback: Rollback) -> LoadedRun:
    prefetch_conditions([rollback])
    return LoadedRun(rollback, list(rollback.steps.prefetch_related("attempts")))


def with_page_relations(rollbacks: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Join the related objects that the rollback page reads."""
    return rollbacks.select_related(
        "organisation",
        "incident__service",
        "incident__environment__service",
        "incident__organisation",
        "service",
        "environment__service",
        "environment__freeze_switch",
        "environment__live",
        "target",
        "previous",
        "requester",
        "approval_request__requester",
        "plan",
        "revision__playbook",
        "group",
    )


def build_shared_context(run: LoadedRun, visibility: Visibility) -> dict[str, Any]:
    """Return the parts of the run page's context that are the same for all viewers with this visibility."""
    rollback = run.rollback
    rolled_back_release = rollback.previous if rollback.purpose.is_backward else None
    incident_in_environment = focus_on_environment(
        rollback.incident, rollback.environment
    )  # an incident can affect several
    # Approvers of a fix also compare the error rate with that before the live release.
    charted_release = rollback.previous if rollback.state == RollbackState.AWAITING_APPROVAL else rolled_back_release
    chart = build_chart(incident_in_environment, charted_release, run=rollback)
    status = build_status_context(run, visibility, chart.readings)
    approval_card = load_card(rollback)
    role_labels = approval_card["names"]
    is_awaiting_votes = rollback.approval_request.state == ApprovalState.OPEN
    step_rows = []
    if rollback.approved_at:
        step_rows = build_step_rows(rollback, run.steps, run.plan, role_labels, load_step_jobs(run.plan, run.steps))
    return {
        **status,
        "chart": _zoom_to_run(chart, rollback),
        "maintenance_window": find_window(rolled_back_release) if is_awaiting_votes else None,
        "steps": step_rows,
        "approval_card": approval_card,
        # Tell approvers about safeguards that were recently weakened.
        "control_changes": describe_recent_changes(rollback.organisation_id, visibility) if is_awaiting_votes else [],
        "plan_rows": [formatting.build_plan_row(spec, role_labels) for spec in run.plan["steps"]],
        "plan_stages": formatting.build_stage_rows(run.plan),
        "schema_verdict": formatting.find_schema_verdict(run.plan),
        "exit_options": formatting.list_exit_options(run.plan),
        **_build_rto_context(rollback),
    }


def build_status_context(run: LoadedRun, visibility: Visibility, readings: Readings) -> dict[str, Any]:
    """Return the facts in a rollback's panel and notices, which its page shares with the incident's page."""
    rollback = run.rollback
    now = timezone.now()
    blockers = _find_blockers(rollback, run.steps, visibility)
    recovery_at = estimate_recovery_at(rollback, run.steps, now, blocker=blockers.reason)
    reproposal = find_reproposal(rollback, run.plan)
    incident_label = get_label(rollback.incident, visibility)
    is_finished = rollback.state in FINAL_STATES
    step_cards = list_step_cards(rollback, run.plan, run.steps)
    open_cards = [card for card in step_cards if card.get("mark") == "open" and not is_finished]
    open_step_id = str(run.open_step.step.pk) if run.open_step else ""
    repairs = load_repairs(run)
    phase_context = (
        _build_progress_context(run, blockers.reason) if rollback.approved_at else _build_review_context(run)
    )
    return {
        "rollback": rollback,
        "incident": rollback.incident,
        "incident_label": incident_label,
        "incident_url": incident_label.url,
        "plan": run.plan,
        "next_action_notes": list_next_action_notes(run.plan["steps"]),
        "title": build_run_title(rollback, run.plan).full,
        "before_start": rollback.approved_at is None,
        "is_active": rollback.state in ACTIVE_STATES,
        "is_finished": is_finished,
        "effects": run.effects,
        "error_percent": None if readings.stale else readings.error_percent,
        "readings": readings,
        "is_failing": exceeds_threshold(readings, rollback.environment.error_threshold_percent),
        "healthy_at": recovery_at,
        "recovery_deadline": get_recovery_deadline(rollback.incident),
        "seconds_left": round((recovery_at - now).total_seconds()) if recovery_at and not is_finished else 0,
        "is_overrunning": recovery_at is not None and has_overrunning_step(run.steps, now),
        "precautions": () if is_finished or not rollback.purpose.affects_recovery else PlanReview([run]).precautions,
        "unavailable_runners": list_awaited_runners(rollback, run.plan, run.steps),
        "run_ahead": find_run_ahead(rollback, now),  # the run that this one is queued behind
        "repairs": repairs,
        "has_repaired_schema": bool(repairs.undos) if repairs else has_run_repair_step(run),
        "propose_again_url": reproposal.url if reproposal else "",
        "has_made_every_change": _has_made_every_change(run),
        "step_cards": step_cards,
        "step_approval_cards": open_cards,
        "is_open_step_awaiting_votes": any(card["approval_request"].subject_id == open_step_id for card in open_cards),
        "open_step_id": open_step_id,
        **blockers.context,
        **phase_context,
    }


def _has_made_every_change(run: LoadedRun) -> bool:
    """Return whether a run failed although its changes are in place, so that repeating it would add nothing."""
    outcomes = {effect.outcome for effect in run.effects}
    is_complete = bool(outcomes) and outcomes <= {EffectOutcome.DONE, EffectOutcome.ALREADY_DONE}
    return run.rollback.state == RollbackState.FAILED and is_complete


def _zoom_to_run(chart: ChartData, rollback: Rollback) -> ChartData:
    """Start the chart shortly before the run or a recent release, so that the effect is visible in a long incident."""
    if rollback.approved_at is None:
        return chart
    release_times = [mark["at"] for mark in chart.marks if mark["kind"] == "deployed"]
    recent_times = [at for at in release_times if rollback.approved_at - at <= MAX_CHARTED_RELEASE_AGE]
    start = min([rollback.approved_at, *recent_times]) - CHART_LEAD_IN
    points = [(at, percent) for at, percent in chart.points if at >= start]
    marks = [mark for mark in chart.marks if mark["at"] >= start]
    has_enough_points = len(points) >= MIN_CHART_POINTS
    return replace(chart, points=points, marks=marks) if has_enough_points else chart


def load_card(rollback: Rollback) -> dict[str, Any]:
    prefetch_related_objects([rollback.approval_request], *CARD_PREFETCHES)
    return build_card(rollback.approval_request)


def _build_progress_context(run: LoadedRun, blocker: str) -> dict[str, object]:
    """Return how far an approved run has got, and what it has changed."""
    rollback = run.rollback
    failure = None if run.awaits_manual_step else build_summary(rollback, run.plan, run.steps)
    losses = list_loss_statuses(run.steps, run.plan)
    context: dict[str, object] = {
        "active_toggles": run.active_toggles,
        "outcome_summary": summarise_outcomes(run.steps),
        "uninterruptible_notice": get_uninterruptible_notice(run.steps, run.plan),
        "notification_failure": _get_notification_failure(rollback),
        "current_step": find_current_step(rollback, run.steps, run.active_toggles),
        "done_step_count": sum(step.state == StepState.SUCCEEDED for step in run.steps),
        "skipped_step_count": sum(step.state == StepState.SKIPPED for step in run.steps),
        "live_version": get_live_version(rollback, run.plan, get_changes(run.steps, run.plan)),
        "failure": failure,
        "shows_progress": not (rollback.state == RollbackState.SUCCEEDED and rollback.is_still_worse),
        "open_step": run.open_step,
        "incurred_losses": [loss for loss in losses if loss.is_possible],
        # The outcome of a stopped run lists those that it has incurred.
        "accepted_losses": [loss for loss in losses if not (failure and loss.is_possible)],
        "stages": list_stage_rows(rollback),
        "fallback": find_fallback(rollback, run.plan, run.steps),
        "status_summary": _format_status_summary(run, blocker),
        "pin": _get_active_pin(rollback),
        "effect": effectiveness.find_effectiveness_event(rollback),
    }
    if failure:
        context["jobs"] = load_step_jobs(run.plan, [failure.step]).get(failure.step.position)
    return context


class Blockers(NamedTuple):
    """Why the run cannot advance, or "", and the context for the banners that explain it."""

    reason: str
    context: dict[str, object]


def _find_blockers(rollback: Rollback, steps: list[Step], visibility: Visibility) -> Blockers:
    """Return why the run cannot advance, such as a freeze or no worker, with the page context that shows it."""
    freezes = _list_freezes(rollback)
    worker_count = count_live_workers()
    frozen_steps = []
    if rollback.state not in FINAL_STATES:
        frozen_steps = list_frozen_steps(rollback, steps, rollback.environment.freeze_switch, visibility)
    # In a coordinated rollback, the run also waits for its stage, and for a freeze on any other member.
    membership = find_membership(rollback)
    is_sibling_frozen = membership is not None and membership.is_sibling_frozen
    is_frozen = bool(freezes or frozen_steps or is_sibling_frozen)
    blocker = describe_blocker(steps, frozen=is_frozen, worker_count=worker_count)
    if membership and not blocker:
        blocker = membership.wait_reason
    context = {"freezes": freezes, "frozen_steps": frozen_steps, "worker_count": worker_count, "membership": membership}
    return Blockers(blocker, context)


def _build_review_context(run: LoadedRun) -> dict[str, object]:
    """Return what approvers must know about the plan, including whether it is out of date."""
    rollback = run.rollback
    is_pending = rollback.state == RollbackState.AWAITING_APPROVAL
    # A plan is out of date if its target release was found to be faulty after planning.
    faulty_target_message = describe_new_verdict(rollback) if is_pending else ""
    review = PlanReview([run])
    # Show since when data would be lost, unless the preview of a destructive step already does.
    has_loss_window = bool(run.plan["losses"] and list_switch_steps(run.plan)) and not review.destructive_previews
    prefetch_related_objects([rollback.approval_request], "slots", "votes__person")
    return {
        "approval_card": build_vote_summary(rollback.approval_request),
        "loss_window_start": get_loss_window_start(rollback) if has_loss_window else None,
        "findings": review.findings,
        "recent_changes": _load_recent_changes(rollback),
        "new_verdict": faulty_target_message,
        "new_risk": describe_new_risk(rollback) if is_pending else "",
        "is_stale": bool(faulty_target_message) or run.is_stale,
    }


def _load_recent_changes(rollback: Rollback) -> list[dict[str, object]]:
    """Return the changes that the plan stores, for `rollbacks/_recent_changes.html`."""
    finding = find_suggestion_finding(rollback.plan.findings)
    changes = finding["recent_changes"]["changes"] if finding else []
    return [{**change, "at": datetime.fromisoformat(change["at"])} for change in changes]


def _build_rto_context(rollback: Rollback) -> dict[str, object]:
    """Return the incident's progress against its recovery time objective (RTO)."""
    prefetch_related_objects([rollback.incident], "affected_environments")
    recovery = get_recovery(rollback.incident)
    return {"recovered_at": recovery.recovered_at, "is_rto_exceeded": recovery.is_exceeded}


def is_relevant_event(event: Event, key: str) -> bool:
    """Return True if the event affects the page of the rollback whose ID is `key`.

    That is any event of its incident, any freeze, and any release being marked good or bad.
    """
    if event.subject_kind == "freeze" or event.kind in (MARKED_GOOD.name, MARKED_UNFIT.name):
        return True
    return event.incident_id is not None and _get_incident_id(key) == str(event.incident_id)


@live_topic("rollback", concerns=is_relevant_event)
def render_fragments(key: str, audience: str) -> str:
    """Render the partials of the rollback whose ID is `key`, for the viewers who share the visibility `audience`."""
    # Read the latest event's sequence number first, so that the content includes every event up to that cursor.
    cursor = get_latest_seq(Rollback.objects.values_list("organisation_id", flat=True).get(pk=key))
    rollback = with_page_relations(Rollback.objects.all()).get(pk=key)
    context = build_shared_context(load_run(rollback), get_audience_visibility(audience))
    context["stream_cursor"] = cursor
    return render_to_string("rollbacks/_partials.html", context)


_incident_id_cache: dict[str, str] = {}


def _get_incident_id(rollback_id: str) -> str:
    """Return the ID of the rollback's incident. It never changes, so it is cached."""
    if rollback_id not in _incident_id_cache:
        _incident_id_cache[rollback_id] = str(
            Rollback.objects.values_list("incident_id", flat=True).get(pk=rollback_id)
        )
    return _incident_id_cache[rollback_id]


def _get_notification_failure(rollback: Rollback) -> str:
    """Return why no operator could be notified that the run is waiting for a decision, or ""."""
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
    if rollback.state != RollbackState.SUCCEEDED or not rollback.purpose.is_backward:
        return None
    pins = Pin.objects.filter(environment_id=rollback.environment_id, rollback_id=rollback.pk, lifted_at=None)
    return pins.select_related("deployment").first()


def _format_status_summary(run: LoadedRun, blocker: str) -> str:
    """Return a sentence on what the run is doing, or the stored reason why it is not running."""
    rollback = run.rollback
    if rollback.state not in {RollbackState.QUEUED, RollbackState.RUNNING}:
        return format_with_versions(rollback.reason, rollback) if rollback.reason else ""
    if waiting_step := find_step_awaiting_approval(run.steps):
        return f"Step {waiting_step.position} is waiting for approval: {waiting_step.name}."
    current_step = next((step for step in run.steps if step.state in STEP_IN_PROGRESS_STATES), None)
    is_progressing = current_step is not None and _is_progressing(current_step)
    if blocker and not is_progressing:  # while a step is still progressing, report that instead
        return blocker
    activity = f"{current_step.name}." if current_step else "Starting the next step."
    return _describe_rollout(rollback, current_step, _list_traffic_steps(run.steps, run.plan)) or activity


def _is_progressing(step: Step) -> bool:
    """Return False if a started action has no request in flight, so that a freeze can block it. Otherwise True."""
    is_sending = step.kind == StepKind.ACTION and step.state == StepState.RUNNING
    return not is_sending or any(attempt.state in OPEN_ATTEMPT_STATES for attempt in step.attempts.all())


def _describe_rollout(rollback: Rollback, current_step: Step | None, traffic_steps: list[Step]) -> str:
    """Describe how many locations already serve the target, while the run waits for that."""
    verified, total = count_verified(current_step)
    if current_step not in traffic_steps or not verified:
        return ""
    return f"{verified} of {total} endpoints are serving {rollback.target.version}."


def _list_traffic_steps(steps: list[Step], plan: PlanDocument) -> list[Step]:
    """Return the steps that switch traffic to the target. Not every hosting step does."""
    positions = {spec["position"] for spec in plan["steps"] if spec.get("serves_traffic")}
    return [step for step in steps if step.position in positions]
