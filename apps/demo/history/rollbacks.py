"""Replays a past rollback without sending any change to a provider.

The plan, approval request and votes are real. The run is scripted, but uses the engine's state transitions and passes
the same triggers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from hashlib import sha256

from django.db import connection, transaction

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.demo.history.clock import backdated, django_clock_at
from apps.demo.history.data import RollbackResult
from apps.deployments.models import Environment
from apps.incidents.impact import scope
from apps.incidents.models import Incident
from apps.playbooks.models import Playbook
from apps.rollbacks import causes, checklists, commands, events, proposals, recovery
from apps.rollbacks.engine import attempts, served_release
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups import proposals as group_proposals
from apps.rollbacks.models import Attempt, Rollback, RollbackGroup, Step
from apps.rollbacks.outcomes.changes import describe_failure, get_changes
from apps.rollbacks.outcomes.effects import store_effects
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.states import RollbackState, StepKind, StepState
from apps.rollbacks.transitions import transition_run, transition_step
from apps.timeline.audit_log import SYSTEM, DetailValue, record_event
from apps.timeline.event_kinds import EventKind
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.results import ErrorCategory

PLAYBOOK = "instant-rollback"
REJECTION_STATUS, REJECTION_MESSAGE = 409, "Another promotion is in progress for this project"


def replay_rollback(
    incident: Incident, people: Mapping[str, Person], timestamp: datetime, result: RollbackResult
) -> None:
    """Propose and approve a rollback to the last good release, and record a run that ends with `result`."""
    proposal_input, plan_draft = _prepare(incident, incident.environment, people, timestamp)
    approval_seconds = 50 + 37 * (incident.number % 5)  # arbitrary, so that approval times vary between incidents
    approved_at = timestamp + timedelta(seconds=approval_seconds)
    with transaction.atomic():  # no worker may see the run before it has ended
        # Backdate only Django's clock here: Postgres compares the request's expiry with the real time.
        with django_clock_at(timestamp):
            run = proposals.propose(proposal_input, plan_draft)
        _backdate_proposal(run, timestamp)
        with backdated(approved_at):
            for approver in _list_approvers(run, people):
                commands.submit_ballot(run, Ballot("approve", run.plan_hash), by=approver)
        _replay_run(Rollback.objects.get(pk=run.pk), approved_at, result)


def replay_group(
    incident: Incident, people: Mapping[str, Person], timestamp: datetime, stages: Sequence[Sequence[Environment]]
) -> None:
    """Propose and approve a coordinated rollback, and record a successful run for each member, stage by stage."""
    drafts = []
    for number, stage in enumerate(stages, start=1):
        for environment in stage:
            proposal_input, plan_draft = _prepare(incident, environment, people, timestamp)
            drafts.append(group_proposals.MemberDraft(number, proposal_input, plan_draft))

    with transaction.atomic():  # no worker may see the runs before they have ended
        # Backdate only Django's clock here: Postgres compares the request's expiry with the real time.
        with django_clock_at(timestamp):
            group = group_proposals.propose(drafts)
        RollbackGroup.objects.filter(pk=group.pk).update(proposed_at=timestamp)
        members = list(group.members.all())
        for member in members:
            _backdate_proposal(member, timestamp)

        approved_at = timestamp + timedelta(seconds=70)
        with backdated(approved_at):
            for approver in _list_approvers(members[0], people):  # one ballot covers every member
                commands.submit_ballot(group, Ballot("approve", group.plan_hash), by=approver)

        stage_start = approved_at
        for number in range(1, len(stages) + 1):
            stage_start = _replay_stage(group, number, stage_start)


def _replay_stage(group: RollbackGroup, number: int, started_at: datetime) -> datetime:
    """Record a successful run for each member of the stage, advance the group, and return when the stage ended."""
    members = group.members.filter(group_stage=number).order_by("number")
    end_times = [_replay_run(member, started_at, "succeeded") for member in members]
    ended_at = max(end_times)
    with backdated(ended_at):
        coordinator.coordinate(group.pk)
    return ended_at


def _prepare(
    incident: Incident, environment: Environment, people: Mapping[str, Person], timestamp: datetime
) -> tuple[ProposalInput, PlanDraft]:
    """Plan the on-call engineer's rollback of the environment, as of `timestamp`."""
    revision = Playbook.objects.get(organisation=incident.organisation, slug=PLAYBOOK).published
    assert revision is not None
    with backdated(timestamp):
        target = proposals.select_target(
            scope.focus_on_environment(incident, environment), revision, None
        )  # the default release
        return proposals.prepare(
            incident,
            by=people["on-call-engineer"],
            revision=revision,
            target=target,
            inputs={},
            environment=environment,
        )


def _backdate_proposal(run: Rollback, timestamp: datetime) -> None:
    approval_request = run.approval_request
    due_at = None
    if approval_request.due_at:
        time_limit = approval_request.due_at - approval_request.requested_at
        due_at = timestamp + time_limit
    ApprovalRequest.objects.filter(pk=approval_request.pk).update(requested_at=timestamp, due_at=due_at)
    Rollback.objects.filter(pk=run.pk).update(proposed_at=timestamp)


def _list_approvers(run: Rollback, people: Mapping[str, Person]) -> list[Person]:
    """Pick a different person for each vote that the run requires. `people` is keyed by role."""
    available = dict(people)
    # Start with the votes that the fewest roles may cast, while those people are still available.
    required_votes = sorted(run.approval_request.slots.all(), key=lambda vote: len(vote.roles))
    approvers = []
    for vote in required_votes:
        role = next(role for role in vote.roles if role in available)
        approver = available.pop(role)
        approvers.append(approver)
    return approvers


def _replay_run(run: Rollback, timestamp: datetime, result: RollbackResult) -> datetime:
    """Run every step from `timestamp`, and return when the run ended."""
    # Present the run's fencing token to the database triggers, as a worker would.
    with connection.cursor() as cursor:
        cursor.execute("SELECT set_config('app.fence', %s, true)", [str(run.fence)])
    with backdated(timestamp):
        transition_run(run, RollbackState.RUNNING)
        _record(events.RUN_STARTED, run, title=run.title)
    for step in run.steps.all():
        timestamp = _replay_step(run, step, timestamp + timedelta(seconds=1), result)
        if step.state == StepState.FAILED:
            break
    with backdated(timestamp):
        _finish(run, succeeded=result == "succeeded")
    return timestamp


def _replay_step(run: Rollback, step: Step, timestamp: datetime, result: RollbackResult) -> datetime:
    """Simulate one step from `timestamp`, and return when it ended. It fails if the run's scripted `result` says so."""
    rejection = _build_rejection(run, step) if result == "request_rejected" else None
    with backdated(timestamp):
        transition_step(step, StepState.RUNNING)
        _record(events.STEP_STARTED, run, position=step.position, name=step.name, provider=step.provider)
        if step.kind == StepKind.ACTION:
            _replay_attempt(run, step, timestamp, rejection)

    if rejection:
        failure_message = causes.describe(rejection)
        duration_seconds = 1.0
    elif step.kind == StepKind.CHECK and result == "check_failed":
        failure_message = "GET / returned 503, expected 200."
        duration_seconds = step.timeout_seconds
    else:
        failure_message = ""
        variation = 0.8 + 0.15 * (run.number % 4)  # 80% to 125%, so that durations differ between runs
        duration_seconds = step.typical_seconds * variation + 1

    ended_at = timestamp + timedelta(seconds=duration_seconds)
    with backdated(ended_at):
        if failure_message:
            transition_step(step, StepState.FAILED, message=failure_message, cause=rejection)
        else:
            _complete_step(run, step, ended_at)
        event_kind = events.STEP_FAILED if failure_message else events.STEP_SUCCEEDED
        _record(event_kind, run, position=step.position, name=step.name, message=step.message, state=step.state)
    return ended_at


def _build_rejection(run: Rollback, step: Step) -> causes.Cause:
    hosting = run.environment.connections.get(role=step.role).connection
    return {
        "category": ErrorCategory.REJECTED,
        "status": REJECTION_STATUS,
        "provider_message": REJECTION_MESSAGE,
        "provider": "Vercel",
        "connection": {"id": str(hosting.pk), "name": hosting.name},
        "phase": "request",
    }


def _replay_attempt(run: Rollback, step: Step, timestamp: datetime, cause: causes.Cause | None) -> None:
    """Record one provider request for the step: rejected if there is a failure `cause`, otherwise accepted."""
    placeholder_hash = sha256(str(step.pk).encode()).hexdigest()  # no real request is sent
    attempt = Attempt.objects.create(
        organisation_id=run.organisation_id,
        rollback=run,
        step=step,
        position=step.position,
        number=1,
        fence=run.fence,
        idempotency_key=placeholder_hash,
        request_digest=placeholder_hash,
        intended_at=timestamp,
        send_before=timestamp,
        cause=cause,
    )
    _record(events.ATTEMPT_INTENDED, run, position=step.position, name=step.name, provider="Vercel", number=1)
    if cause:
        outcome = Outcome(OutcomeKind.REJECTED, causes.describe(cause), status=cause["status"])
        attempts.close_attempt(run, step, attempt, outcome)
    else:
        outcome = Outcome(OutcomeKind.SUCCEEDED, "Vercel accepted the request.", status=200)
        attempts.close_attempt(run, step, attempt, outcome)
        transition_step(step, StepState.VERIFYING)


def _complete_step(run: Rollback, step: Step, timestamp: datetime) -> None:
    """Mark the step as succeeded, with scripted evidence for its kind of check or action."""
    if step.kind == StepKind.CHECK:
        message = "GET / returned 200."
    elif step.action == "rollback":
        message = f"The public URL serves {run.target.version}."
        served_release.record_target_live(run)
    else:  # the action that moves sessions off the bad release
        message = f"{run.previous} no longer serves active sessions."
    if step.kind == StepKind.ACTION:
        # An action's progress is shown in three stages: "requested", "accepted" and "serving". Complete the last one.
        step.indicators = {
            **step.indicators,
            "serving": {"state": "done", "text": message, "at": timestamp.isoformat()},
        }
    step.readings = [{"mark": "done", "text": message}]
    transition_step(step, StepState.SUCCEEDED, message=message)


def _finish(run: Rollback, *, succeeded: bool) -> None:
    """Move the run to its final state, and unschedule it so that no worker picks it up."""
    title = run.title
    if succeeded:
        transition_run(run, RollbackState.SUCCEEDED)
        _record(events.SUCCEEDED, run, title=title)
        recovery.end_after_run(run)
    else:
        steps = list(run.steps.prefetch_related("attempts"))
        reason = describe_failure(steps, get_changes(steps, load_plan(run)))
        transition_run(run, RollbackState.FAILED, reason=reason)
        _record(events.FAILED, run, title=title, reason=reason)
        recovery.end_after_run(run, reason=reason)
    store_effects(run)
    checklists.record_playbook_use(run)
    Rollback.objects.filter(pk=run.pk).update(wake_at=None)


def _record(event_kind: EventKind, run: Rollback, **details: DetailValue) -> None:
    record_event(event_kind, run, by=SYSTEM, incident=run.incident_id, **details)  # type: ignore[arg-type]
