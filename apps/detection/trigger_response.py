"""Responds to a met trigger or a failed verification: raises the alarm, then proposes or starts a rollback.

A rollback is proposed once per release, and only for the release under which the problem began. A rollback that did not
help, or whose metrics lag, therefore never leads to a second one.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from django.db import IntegrityError, transaction
from django.db.models import Q

from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.deployments.events import VERIFICATION_REQUESTED
from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment
from apps.detection import conflict_of_interest, events, pre_approvals
from apps.detection.confirmation import confirm_failed_verification, confirm_trigger, record_unconfirmed
from apps.detection.correlation import exceeds_severity_gap
from apps.detection.detections import record_detection
from apps.detection.failed_verifications import (
    VerificationFailure,
    filter_events,
    find_first_live_failure,
    resolve_failure_target,
)
from apps.detection.measurement import get_signal_window, reads_synthetic_checks
from apps.detection.models import PreApproval, Proposal, Watch
from apps.detection.onset import estimate_onset
from apps.detection.target_trial import find_target_failure
from apps.detection.trigger import TriggerState
from apps.health.confirmation import Confirmation
from apps.health.edge_outages import check_edge, describe_runner_doubt
from apps.health.metrics import METRIC_ROLES
from apps.health.onset import find_failure_start
from apps.health.periods import Period, PeriodKind, get_current_period
from apps.health.samples import find_last_change
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident, Severity
from apps.playbooks.definition import EffectKind, Trigger
from apps.playbooks.library import get_definition
from apps.playbooks.views import describe_trigger
from apps.releases.dependencies import check_databases
from apps.releases.targets import resolve_target
from apps.releases.tracking import poll_host_now
from apps.releases.verification import began_during_outage, follows_failed_release
from apps.rollbacks import proposals
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning import (
    AUTO_START_FINDING_CODE,
    PlanDraft,
    ProposalInput,
    find_blocking_manual_step,
    find_edge_cause,
    find_suggestion_finding,
    needs_target,
    require_matching_default,
    suggest_for_edge,
)
from apps.rollbacks.states import ACTIVE_STATES, RollbackState
from apps.timeline.audit_log import SYSTEM, record_event

MAX_FAILURE_AGE = timedelta(hours=1)  # after this, a failed verification no longer starts a rollback


def _describe_breach(trigger: Trigger, trigger_state: TriggerState) -> str:
    """Return the trigger's condition, followed by the reading that met it."""
    duration_note = f" Sustained for {trigger.for_minutes} min." if trigger.for_minutes else ""
    condition = trigger.text or describe_trigger(trigger)
    return f"{condition}. {trigger_state.text}{duration_note}"


def handle_met_trigger(
    watch: Watch, trigger: Trigger, trigger_state: TriggerState, *, allow_auto_start: bool = True
) -> Proposal | None:
    """Open or escalate an incident for a breached threshold, and propose the playbook's rollback. Calls providers.

    `trigger` is the threshold, and `watch` links its playbook to an environment. Return None if nothing was proposed.
    If `allow_auto_start` is False, approval is requested even when the rollback was approved in advance.
    """
    environment = watch.environment
    measured_period = get_current_period(environment, trigger_state.at)
    breached_since = trigger_state.breach_started_at or trigger_state.at
    if _is_already_handled(watch, breached_since):
        return None

    description = _describe_breach(trigger, trigger_state)
    confirmation = confirm_trigger(watch, trigger, breached_since)
    if confirmation is not Confirmation.CONFIRMED:
        record_unconfirmed(watch, confirmation, description, breached_since)
        return None
    # The failures may be those of a deployment that the portal has not seen yet.
    watch.environment = poll_host_now(environment)
    if _has_deployment_begun(measured_period, watch.environment):
        return None
    incident = record_detection(
        environment,
        title=trigger.text or trigger_state.text,
        description=description,
        severity=watch.severity,
        began_at=estimate_onset(environment, trigger, breached_since),
    )

    if _has_pending_rollback(environment):
        return None
    if reason := _get_skip_reason(environment, breached_since):
        _record_failure(watch, reason)
        return None
    outage = None
    if not reads_synthetic_checks(environment, trigger):  # other signals cannot tell a bad certificate from a crash
        check_edge(watch.environment)
        focused = focus_on_environment(incident, watch.environment)
        outage = find_edge_cause(focused, database_now(), get_signal_window(trigger))
    suggestion = suggest_for_edge(outage)
    doubt = suggestion.text if suggestion else describe_runner_doubt(watch.environment)
    # Propose nothing, because a release gets one automatic proposal, and may turn out to need it after the repair.
    if outage and outage.is_certain_outage:
        _record_failure(watch, doubt, incident)
        return None
    try:
        # The default target is the latest eligible release from before the incident.
        resolve = partial(resolve_target, watch.environment, None, before=incident.started_at, allow_unverified=False)
        involved_people = conflict_of_interest.find_involved_people(watch, trigger, trigger_state)
        return _propose_rollback(
            watch, incident, resolve, description, involved_people, allow_auto_start=allow_auto_start, doubt=doubt
        )
    except ApplicationError as error:
        _record_failure(watch, error.message, incident)
        return None


def _has_deployment_begun(measured_period: Period, environment: Environment) -> bool:
    period = get_current_period(environment, database_now())
    return (period.kind, period.deployment_id) != (measured_period.kind, measured_period.deployment_id)


def find_pre_approved_failure(watch: Watch) -> VerificationFailure | None:
    """Return the live release's failed verification if it should start a rollback that was approved in advance.

    The failure must be recent, still relevant and not yet handled. Runs no query unless the live release has failed.
    """
    environment = watch.environment
    failure = find_first_live_failure(environment)
    if failure is None or database_now() - failure.failed_at > MAX_FAILURE_AGE:
        return None
    is_being_replaced = environment.desired_id is not None and environment.desired_id != environment.live_id
    if is_being_replaced:
        return None
    if not pre_approvals.covers_failure(watch, failure.failed_at):
        return None

    # Defer to any rollback proposed since, even a rejected or cancelled one, so that no one's decision is overridden.
    # An AI assistant's proposal counts only once a person has decided on it.
    proposals_since_failure = Rollback.objects.filter(previous=failure.deployment, proposed_at__gte=failure.failed_at)
    if proposals_since_failure.exclude_undecided_assistant_proposals().exists():
        return None
    if _is_already_handled(watch, failure.failed_at):  # by an earlier automatic proposal or a resolved incident
        return None
    return failure


def handle_failed_verification(watch: Watch, failure: VerificationFailure) -> Proposal | None:
    """Open or update an incident for a release that failed verification, and roll it back. Calls providers.

    The rollback starts at once if it was approved in advance and nothing suggests another cause. Otherwise it waits
    for approval. Return None if no rollback was proposed.
    """
    confirmation = confirm_failed_verification(watch, failure)
    watch.environment = poll_host_now(watch.environment)  # ask the provider which release is live now
    is_superseded = find_pre_approved_failure(watch) != failure
    if is_superseded:
        return None
    description = f"{failure.title}. {failure.summary}"
    if confirmation is not Confirmation.CONFIRMED:
        record_unconfirmed(watch, confirmation, description, failure.failed_at)
        return None
    incident = record_detection(
        watch.environment,
        title=failure.title,
        description=description,
        severity=watch.severity,
        began_at=find_failure_start(watch.environment, database_now()),
    )
    if _has_pending_rollback(watch.environment):
        return None

    involved_people = conflict_of_interest.find_involved_in_verification(watch)
    try:
        resolve = partial(resolve_failure_target, watch.environment, incident, allow_unverified=False)
        doubt = describe_runner_doubt(watch.environment) or _describe_doubt(watch.environment, failure)
        return _propose_rollback(watch, incident, resolve, description, involved_people, doubt=doubt)
    except ApplicationError as error:
        _record_failure(watch, error.message, incident)
        return None


def _describe_doubt(environment: Environment, failure: VerificationFailure) -> str:
    """Return a reason to doubt that the release caused its failed verification, or "" if there is none."""
    version = failure.deployment.version
    period = environment.live_periods.filter(deployment=failure.deployment, ended_at=None).first()
    if period is None:
        return f"It is unknown when {version} went live."
    replaced = environment.deployments.filter(rolled_back_to=failure.deployment).exclude(rolled_back_by="")
    if replaced.exists() or environment.pins.filter(deployment=failure.deployment, lifted_at=None).exists():
        return f"{version} was itself restored by a rollback."
    requests = filter_events(failure.deployment, VERIFICATION_REQUESTED)
    if requests.filter(occurred_at__range=(period.started_at, failure.failed_at)).exists():
        return f"{version} was already live when this verification was requested."
    changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE, *METRIC_ROLES], failure.failed_at)
    if changed_at and changed_at > period.started_at:
        return f"The public URL, the version endpoint or a monitoring connection changed after {version} went live."
    if not began_during_outage(period):
        return ""
    if follows_failed_release(period):  # the previous release also failed, so this one is a fix that did not work
        return ""
    return f"Synthetic checks were already failing before {version} went live."


def _is_already_handled(watch: Watch, since: datetime) -> bool:
    """Return True if `watch` already proposed this rollback, or a matching incident was resolved after `since`."""
    if watch.proposals.filter(release=watch.environment.rollback_source()).exists():
        return True
    # An incident covers this problem if it is not much less severe, or if a breached threshold was recorded on it.
    comparable_severities = [
        severity for severity in Severity.values if not exceeds_severity_gap(watch.severity, severity)
    ]
    is_severe_enough = Q(severity__in=comparable_severities) | Q(detection__severity__in=comparable_severities)
    has_recorded_breach = Q(detection__last_triggered_at__gte=since)
    resolved_incidents = Incident.objects.unmerged().affecting(watch.environment).filter(resolved_at__gte=since)
    return resolved_incidents.filter(is_severe_enough | has_recorded_breach).exists()


def _has_pending_rollback(environment: Environment) -> bool:
    """Return True if a rollback is active or awaiting approval. Runs that are only monitoring do not count."""
    states = [*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL]
    runs = Rollback.objects.filter(environment=environment, state__in=states).exclude_undecided_assistant_proposals()
    return any(not run.is_only_monitoring() for run in runs)


def _get_skip_reason(environment: Environment, since: datetime) -> str:
    """Return why no rollback should be proposed for a breach that started at `since`, or an empty string."""
    if environment.live is None:
        return "The live release is unknown."
    period = get_current_period(environment, database_now())
    if period.kind is PeriodKind.DEPLOYING and not period.is_stalled:
        return f"{environment.live.version} is still being deployed."
    if environment.live_since and since < environment.live_since:
        return f"The problem started before {environment.live.version} went live, so a rollback would not help."
    return ""


def _propose_rollback(
    watch: Watch,
    incident: Incident,
    resolve_default_target: Callable[[], Deployment],
    description: str,
    involved_people: Mapping[str, str],
    *,
    allow_auto_start: bool = True,
    doubt: str = "",
) -> Proposal | None:
    """Plan and propose a rollback, and start it if it was approved in advance. Call it outside a transaction.

    `involved_people` maps the IDs of users who may have caused this proposal to what they did, such as "reported it".
    They cannot be its only approver. `doubt` is a reason to wait for a person. Return None if another worker proposed
    the rollback first, or is still reading the database; the next poll then tries again.
    """
    revision = watch.playbook.published
    assert revision is not None  # only a published playbook has triggers
    target = watch.environment.live
    if target is None or needs_target(get_definition(revision), watch.environment):
        target = resolve_default_target()
        require_matching_default(focus_on_environment(incident, watch.environment), target)
    if not check_databases(watch.environment):
        return None
    pre_approval = pre_approvals.find_in_force(watch) if allow_auto_start else None
    # An automatic proposal is made on behalf of a user: whoever requested the pre-approval, or else the watch's owner.
    requester = pre_approval.approval_request.requester if pre_approval else watch.person
    proposal_input, draft = proposals.prepare(
        incident,
        by=requester,
        revision=revision,
        target=target,
        inputs={},
        environment=watch.environment,
        automatic=True,
    )
    note_for_approvers: Finding = {"level": "ok", "text": f"Proposed automatically. {description}"}
    draft = replace(draft, findings=[note_for_approvers, *draft.findings])
    other_cause = _describe_other_cause(proposal_input, draft)
    if doubt and (other_cause or not pre_approval):  # approvers need it even if it is not why the rollback waits
        draft = _add_warning(draft, doubt)
    doubt = other_cause or doubt
    if pre_approval and not doubt and draft.effects.release and watch.environment.tries_target:
        if warning := find_target_failure(target):
            doubt = warning["text"]
            draft = replace(draft, findings=[*draft.findings, warning])
        if _has_pending_rollback(watch.environment):  # proposed by someone else during the trial
            return None
    if pre_approval and doubt:
        draft = _add_reason_to_wait(draft, doubt)

    try:
        with transaction.atomic():
            rollback = proposals.propose(proposal_input, draft, involvement_by_person=involved_people)
            if pre_approval and doubt:
                record_event(events.AUTO_START_DENIED, watch, by=SYSTEM, incident=incident, because=doubt)
            elif pre_approval:
                started_proposal = _try_auto_start(watch, rollback, description, pre_approval)
                if started_proposal:
                    return started_proposal
            return _create_proposal(watch, rollback, description)
    except IntegrityError:  # a concurrent proposal violated a unique constraint
        return None


def _add_warning(draft: PlanDraft, text: str) -> PlanDraft:
    if any(finding["text"] == text for finding in draft.findings):
        return draft
    warning: Finding = {"level": "warning", "text": text}
    return replace(draft, findings=[*draft.findings, warning])


def _add_reason_to_wait(draft: PlanDraft, reason: str) -> PlanDraft:
    """Tell approvers why a pre-approved rollback waits for them, unless a finding already does."""
    if any(finding["text"] == reason for finding in draft.findings):
        return draft
    text = f"It did not start automatically. {reason}"
    warning: Finding = {"level": "warning", "code": AUTO_START_FINDING_CODE, "text": text}
    return replace(draft, findings=[*draft.findings, warning])


def _describe_other_cause(proposal_input: ProposalInput, draft: PlanDraft) -> str:
    """Return why this plan, or the changes before the incident, do not justify an unattended start, or ""."""
    suggestion = find_suggestion_finding(draft.findings)
    if suggestion and suggestion["level"] != "ok":
        return suggestion["text"]
    if draft.effects.release:
        restores_configuration = proposal_input.target.has_same_release(proposal_input.previous)
    else:
        restores_configuration = draft.effects.find(EffectKind.CONFIGURATION) is not None
    if restores_configuration:
        return "It restores an earlier configuration, which may include a password that has been rotated."
    if "schema_risk" in json.loads(draft.canonical):
        return "A person must accept the schema risk."
    if step := find_blocking_manual_step(draft.steps):  # the pre-approval covers the automated step
        return f"Step {step['position']} is unavailable, so a person must perform it."
    return ""


def _try_auto_start(watch: Watch, rollback: Rollback, description: str, pre_approval: PreApproval) -> Proposal | None:
    """Start the run under the pre-approval. If it does not apply, log why and fall back to normal approval."""
    try:
        with transaction.atomic():
            proposal = _create_proposal(watch, rollback, description, pre_approval)
            pre_approvals.start_rollback(proposal)
            return proposal
    except ApplicationError as error:
        reason = error.message
    except IntegrityError:  # a unique constraint allows one automatic start per release
        reason = "This release has already been rolled back automatically."
    record_event(events.AUTO_START_DENIED, watch, by=SYSTEM, incident=rollback.incident_id, because=reason)
    return None


def _create_proposal(
    watch: Watch, rollback: Rollback, description: str, pre_approval: PreApproval | None = None
) -> Proposal:
    """Store the proposal, clear the watch's last error and write the audit event."""
    assert rollback.previous is not None  # the deployment being rolled back; checked by _get_skip_reason
    proposal = Proposal.objects.create(
        organisation_id=watch.organisation_id,
        watch=watch,
        release=rollback.previous,
        rollback=rollback,
        pre_approval=pre_approval,
        description=description[:500],
    )
    Watch.objects.filter(pk=watch.pk).update(problem="")
    # `told` is the event's legacy key for the description.
    record_event(
        events.PROPOSED, watch, by=SYSTEM, incident=rollback.incident_id, name=rollback.requester.name, told=description
    )
    return proposal


@transaction.atomic
def _record_failure(watch: Watch, reason: str, incident: Incident | None = None) -> None:
    """Store why no rollback was proposed, and log it on the incident. A retry with the same reason changes nothing."""
    locked_watch = Watch.objects.select_for_update().get(pk=watch.pk)
    if locked_watch.problem == reason[:500]:
        return
    locked_watch.problem = reason[:500]
    locked_watch.save(update_fields=["problem"])
    if incident:
        record_event(
            events.PROPOSAL_FAILED, watch, by=SYSTEM, incident=incident, playbook=watch.playbook.name, because=reason
        )
