"""Proposing and replanning a rollback: read provider state, store the plan and request approval.

`prepare` calls providers and must run outside a transaction; `propose` and `replan` only write to the database.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import replace
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person, get_organisation_time_zone
from apps.approvals.break_glass.rule import may_use
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.outdated_requests import require_current_decision
from apps.approvals.requests import request_approval, translate_vote_errors, void_request
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.ids import new_id
from apps.deployments.models import Deployment, Environment, RunPurpose
from apps.deployments.services import require_active, resolve_deployment_id
from apps.incidents.causes import get_present_failure
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.impact import add_environments, focus_on_environment, lock_incident
from apps.incidents.models import Incident
from apps.playbooks.definition import can_run_in, restores_release
from apps.playbooks.file_format import validate_inputs
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.releases.tracking import poll_host_now
from apps.rollbacks import checklists, emergency, events, paused_runs, permissions
from apps.rollbacks.lifecycle import START_APPROVAL_KIND, begin_or_enqueue, cancel, lock_with_approval_request
from apps.rollbacks.models import Finding, Plan, Rollback, RollbackGroup
from apps.rollbacks.outcomes.run_changes import add_run_changes
from apps.rollbacks.outcomes.worse import describe_undo
from apps.rollbacks.planning.approval_rules import (
    build_approval_warning,
    explain_break_glass_need,
    get_approval_blockers,
)
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.effects import names_own_release, needs_target
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.planning.plan_types import load_plan, parse_plan
from apps.rollbacks.planning.planner import build_plan
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.recent_changes import list_recent_changes
from apps.rollbacks.planning.reviewed_steps import RETAINED_GATE_CODE
from apps.rollbacks.planning.runner_availability import FINDING_CODE as RUNNER_FINDING_CODE
from apps.rollbacks.planning.switches import follow_switches
from apps.rollbacks.planning.target_check import require_open_incident, require_reason_for_verdict, require_same_change
from apps.rollbacks.planning.title import build_title
from apps.rollbacks.planning.undo import build_undo_definition, describe_repeated_mistake, require_undoable
from apps.rollbacks.proposals.flag_restoration import build_restoration_input
from apps.rollbacks.proposals.request_reason import add_reason_to_timeline, clean_request_reason, get_reusable_reason
from apps.rollbacks.proposals.storage import allocate_number, create_steps, store_plan
from apps.rollbacks.states import RollbackState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, record_event


class PreparedProposal(NamedTuple):
    """A proposal and the plan that was built for it, neither of them stored yet."""

    proposal_input: ProposalInput
    draft: PlanDraft


def prepare(
    incident: Incident,
    *,
    by: Person,
    revision: Revision,
    target: Deployment,
    inputs: Mapping[str, object],
    environment: Environment | None = None,
    rollback_id: UUID | None = None,
    automatic: bool = False,
    is_unattended_drill: bool = False,
    runs_custom_reads: bool = True,
    repair_schema: bool = False,
    restore_database: bool = False,
    skip_hooks: bool = False,
    reason: str = "",
    request_reason: str = "",
    undoes_id: UUID | None = None,
) -> PreparedProposal:
    """Build the plan for a proposal. Calls providers (read-only), so it must run outside a transaction.

    `reason` justifies a target that was rolled back or is known bad, and `request_reason` tells approvers why the run
    is needed. `runs_custom_reads` lets planning run queries and requests that a user wrote. Raises `ForbiddenError`,
    `ApplicationError` or `InvalidInputError`.
    """
    environment = environment or incident.environment
    permissions.may_propose(by, environment).raise_if_denied()
    undone = Rollback.objects.get(pk=undoes_id) if undoes_id else None
    proposal_input = build_input(
        incident,
        by=by,
        revision=revision,
        target=target,
        environment=environment,
        reason=reason,
        undone=undone,
        restore_database=restore_database,
    )
    proposal_input = replace(
        proposal_input,
        inputs=validate_inputs(get_definition(revision), inputs),
        rollback_id=rollback_id or proposal_input.rollback_id,
        request_reason=clean_request_reason(request_reason),
        automatic=automatic,
        is_unattended_drill=is_unattended_drill,
        runs_custom_reads=runs_custom_reads,
        repair_schema=repair_schema,
        skip_hooks=skip_hooks,
    )
    if undone:
        return _prepare_undo(proposal_input, undone)
    proposal_input = follow_switches(proposal_input)
    require_open_incident(incident, proposal_input.definition.kind)
    if proposal_input.target not in (target, proposal_input.previous):  # a step names it
        require_reason_for_verdict(proposal_input.target, proposal_input.reason, by=by)
    is_unattended_switch = automatic and proposal_input.target != proposal_input.previous  # by a monitor or a drill
    if is_unattended_switch and (mistake := describe_repeated_mistake(environment, proposal_input.target)):
        raise ApplicationError(mistake, code="made_worse")
    draft = require_approvable(proposal_input, build_plan(proposal_input).require_draft())
    if proposal_input.purpose is RunPurpose.ROLL_BACK and not is_unattended_drill:
        draft = _add_recent_changes(proposal_input, draft)
    return PreparedProposal(proposal_input, draft)


def _add_recent_changes(proposal_input: ProposalInput, draft: PlanDraft) -> PlanDraft:
    incident, environment = proposal_input.incident, proposal_input.environment
    changes = list_recent_changes(environment, get_present_failure(incident, environment.pk))
    if not proposal_input.automatic:  # the response loop has its own rules against a second rollback
        changes = changes.with_replacement(environment)
    recent_changes = add_run_changes(changes, focus_on_environment(incident, environment))
    suggestion = recent_changes.as_finding(draft.effective_target, proposal_input.previous)
    # An unavailable runner comes first, because it stops any plan.
    findings = sorted([suggestion, *draft.findings], key=lambda finding: finding.get("code") != RUNNER_FINDING_CODE)
    return replace(draft, findings=findings)


def _prepare_undo(proposal_input: ProposalInput, run: Rollback) -> PreparedProposal:
    proposal_input = replace(proposal_input, undoes_id=run.pk)
    draft = require_approvable(proposal_input, build_plan(proposal_input).require_draft())
    note = Finding(level="warning", code="target_undo", text=describe_undo(run))
    return PreparedProposal(proposal_input, replace(draft, findings=[note, *draft.findings]))


def prepare_flag_restoration(
    run: Rollback, *, by: Person, replaces: Rollback | None = None, incident_id: UUID | None = None
) -> PreparedProposal:
    """Plan to turn on the flags that `run` left off. Calls providers, so it must run outside a transaction."""
    permissions.may_propose(by, run).raise_if_denied()
    proposal_input = build_restoration_input(run, by=by, replaces=replaces, incident_id=incident_id)
    draft = require_approvable(proposal_input, build_plan(proposal_input).require_draft())
    return PreparedProposal(proposal_input, draft)


def build_input(
    incident: Incident,
    *,
    by: Person,
    revision: Revision,
    target: Deployment,
    environment: Environment,
    reason: str = "",
    undone: Rollback | None = None,
    restore_database: bool = False,
) -> ProposalInput:
    """Check that the playbook and target can be used, and return what the planner needs except the playbook's inputs.

    Does not check permissions. Raises `ApplicationError`.
    """
    require_active(environment)
    if undone:
        require_undoable(undone)
    definition = build_undo_definition(undone) if undone else get_definition(revision)
    require_open_incident(incident, definition.kind)
    if not can_run_in(definition, environment.kind):
        raise ApplicationError(
            f"“{definition.name}” is for drills only and cannot run in {environment}, a production "
            "environment. Nothing was changed."
        )
    if target.environment_id != environment.pk:
        raise InvalidInputError(
            "The target release belongs to a different environment.", field="target", code="unknown_reference"
        )

    # The run replaces the live release, except that a rollback may instead replace one that is still rolling out.
    replaced_release = environment.rollback_source(target) if definition.kind == "rollback" else environment.live
    has_target = needs_target(definition, environment)
    if environment.live and (not has_target or (target == environment.live and names_own_release(definition))):
        target = environment.live
        replaced_release = environment.live
    elif replaced_release == target and not (restore_database or restores_release(definition)):
        raise InvalidInputError(f"{target.version} is already live. Select another target.", field="target")
    reason = " ".join(reason.split())[:500]
    if target != replaced_release:
        require_reason_for_verdict(target, reason, by=by)  # a target that was rolled back or is known bad needs one
    return ProposalInput(
        incident,
        environment,
        target,
        replaced_release,
        revision,
        definition,
        inputs={},
        requester=by,
        rollback_id=new_id(),
        reason=reason,
        restore_database=restore_database,
    )


def require_approvable(proposal_input: ProposalInput, draft: PlanDraft) -> PlanDraft:
    """Raise `ApplicationError` if too few people can approve the run's start or one of its steps. Return the draft.

    If the requester could use break-glass instead, the draft only gets a note. If unreviewed changes decide the start's
    approvers, it gets a warning, because those must never prevent a proposal.
    """
    environment, requester = proposal_input.environment, proposal_input.requester
    blockers = get_approval_blockers(environment, requester, draft.policy_decision, draft.steps)
    if any(blockers) and may_use(requester, emergency.describe_assessment(draft.assessment)):
        cause = explain_break_glass_need(environment, requester, draft.policy_decision, draft.steps)
        note = Finding(
            level="warning",
            text=f"Too few other users can approve this plan, so it needs break-glass. {cause}".rstrip(),
            code="needs_break_glass",
        )
        return replace(draft, findings=[*draft.findings, note])
    start_blocker = "" if draft.policy_decision.awaits_review else blockers.start
    if reason := blockers.step or start_blocker:
        if requester.organisation.break_glass_allowed:
            reason = f"{may_use(requester, emergency.describe_assessment(draft.assessment)).reason} {reason}"
        if draft.policy_decision.situation.assessments:  # another incident or an unconfirmed change may be the cause
            reason = f"{reason} {draft.policy_decision.explanation}"
        gate_causes = [finding["text"] for finding in draft.findings if finding.get("code") == RETAINED_GATE_CODE]
        reason = " ".join([reason, *gate_causes])
        raise ApplicationError(
            f"The rollback was not proposed because no one could approve it. {reason}", code="nobody_can_approve"
        )
    warning = build_approval_warning(draft.policy_decision, blockers.start)
    return replace(draft, findings=[*draft.findings, warning]) if warning else draft


@transaction.atomic
def propose(
    proposal_input: ProposalInput,
    draft: PlanDraft,
    *,
    review_first: bool = False,
    involvement_by_person: Mapping[str, str] | None = None,
    group: RollbackGroup | None = None,
    group_stage: int = 0,
) -> Rollback:
    """Store the plan, create its run and request approval. The run is queued if the request is granted immediately.

    - `review_first` prevents that immediate start, so that the proposer can read the plan first.
    - `involvement_by_person` says what each person did to trigger an automatic proposal, such as "reported it".
    - `group` is the coordinated rollback that the run joins at `group_stage`. Its runs are approved together.
    """
    incident, requester = proposal_input.incident, proposal_input.requester
    require_active(proposal_input.environment)
    require_current_decision(draft.policy_decision, requester.organisation)
    add_environments(incident, [proposal_input.environment], by=SYSTEM if proposal_input.automatic else requester)

    stored_plan = store_plan(proposal_input, draft)
    approval_request = _request_approval(
        proposal_input,
        draft,
        stored_plan,
        _build_title(proposal_input, draft),
        wait_for_start=review_first or _requires_explicit_start(proposal_input, draft),
        involvement_by_person=involvement_by_person,
        group=group,
    )

    now = database_now()
    auto_start = approval_request.state == ApprovalState.GRANTED
    rollback = Rollback(
        id=proposal_input.rollback_id,
        organisation_id=requester.organisation_id,
        number=allocate_number(requester.organisation_id),
        kind=str(proposal_input.definition.kind),
        incident=incident,
        service_id=proposal_input.environment.service_id,
        environment=proposal_input.environment,
        revision=proposal_input.revision,
        target=proposal_input.target,
        previous=proposal_input.previous,
        inputs=dict(proposal_input.inputs),
        requester=requester,
        plan=stored_plan,
        plan_hash=stored_plan.hash,
        approval_request=approval_request,
        group=group,
        group_stage=group_stage,
        is_unattended_drill=proposal_input.is_unattended_drill,
        undoes_id=proposal_input.undoes_id,
        restores_flags_of=proposal_input.restores_flags_of,
        state=RollbackState.QUEUED if auto_start else RollbackState.AWAITING_APPROVAL,
        proposed_at=now,
        approved_at=now if auto_start else None,
        wake_at=now,
    )
    _insert(rollback)
    create_steps(rollback, draft)
    checklists.open_checklists(rollback, "before")  # those to complete before the run
    _record_proposal(rollback, proposal_input, draft)
    if auto_start:
        begin_or_enqueue(rollback, requester)
    return rollback


def _insert(rollback: Rollback) -> None:
    """Insert the run. Postgres checks one that is queued at once against the baseline, which may have just changed."""
    with translate_vote_errors(rollback.approval_request) if rollback.approved_at else nullcontext():
        rollback.save(force_insert=True)


def _record_proposal(rollback: Rollback, proposal_input: ProposalInput, draft: PlanDraft) -> None:
    incident = proposal_input.incident
    requester = proposal_input.requester
    title = rollback.title
    actor = SYSTEM if proposal_input.automatic else requester
    record_event(events.PROPOSED, rollback, by=actor, incident=incident, title=title, plan_hash=rollback.plan_hash)
    add_reason_to_timeline(rollback)
    if rollback.approved_at:  # the approval rule required no votes
        rule = f"“{draft.policy_decision.name}”"
        record_event(events.AUTHORISED, rollback, by=requester, incident=incident, title=title, rule=rule)


@transaction.atomic
def replan(
    rollback: Rollback, proposal_input: ProposalInput, draft: PlanDraft, *, group: RollbackGroup | None = None
) -> Rollback:
    """Replace the plan with a new one. Creates a new approval request and voids the existing votes.

    A member of a coordinated rollback can be replanned only with the others. The caller then passes `group`.
    """
    if rollback.group_id and group is None:
        raise ApplicationError(
            f"{rollback.reference} is part of a coordinated rollback. Update all of its plans together.",
            code="group_member",
            group=str(rollback.group_id),
        )
    if proposal_input.requester.pk == rollback.requester_id:  # keep the record that their AI assistant proposed it
        proposal_input = replace(proposal_input, via_assistant=rollback.approval_request.via_assistant)
    proposal_input = replace(proposal_input, request_reason=get_reusable_reason(rollback, proposal_input.requester))
    has_approval_expired = proposal_input.rollback_id != rollback.pk  # `prepare_replan` then plans a new run
    if has_approval_expired:
        return _cancel_and_repropose(rollback, proposal_input, draft)

    require_active(proposal_input.environment)
    rollback = lock_with_approval_request(rollback)
    requester = proposal_input.requester
    require_current_decision(draft.policy_decision, requester.organisation)
    _require_can_replan(rollback, requester)
    # While the plan was outdated, its incident could be merged or lose this environment.
    raise_if_merged(lock_incident(rollback.incident), requester)
    add_environments(rollback.incident, [proposal_input.environment], by=requester)

    title = _build_title(proposal_input, draft)
    void_request(rollback.approval_request, by=requester, reason="the plan was updated")
    stored_plan = store_plan(proposal_input, draft)
    # No involvement is passed, so the people who triggered an automatic proposal may approve the new plan.
    rollback.approval_request = _request_approval(
        proposal_input, draft, stored_plan, title, wait_for_start=True, group=group
    )
    rollback.plan = stored_plan
    rollback.plan_hash = stored_plan.hash
    rollback.previous = proposal_input.previous
    rollback.inputs = dict(proposal_input.inputs)
    rollback.save(update_fields=["plan", "plan_hash", "approval_request", "previous", "inputs"])
    rollback.steps.all().delete()
    create_steps(rollback, draft)
    record_run_event(events.REPLANNED, rollback, by=requester, title=title, plan_hash=stored_plan.hash)
    return rollback


def _cancel_and_repropose(rollback: Rollback, proposal_input: ProposalInput, draft: PlanDraft) -> Rollback:
    """Cancel a run whose approval expired before it changed anything, and propose it again."""
    locked_run = lock_with_approval_request(rollback)
    if not paused_runs.is_approval_expired(locked_run):
        raise ApplicationError(
            f"The state of {rollback.reference} has changed, so the plan was not updated. Reload the page."
        )
    cancel(rollback, by=proposal_input.requester, reason="The approval expired. Replaced by a new rollback.")
    return propose(proposal_input, draft, review_first=True)  # never start before the requester has read the new plan


def prepare_replan(rollback: Rollback, *, by: Person) -> PreparedProposal:
    """Build a new plan from the same inputs. Calls providers, so it must run outside a transaction."""
    permissions.may_propose(by, rollback).raise_if_denied()
    approval_expired = paused_runs.is_approval_expired(rollback)
    if not approval_expired:  # an expired run is replaced by a new one, so its state and requester do not matter
        _require_can_replan(rollback, by)
    if bad_target_warning := describe_new_verdict(rollback):  # the target was found to be faulty after planning
        raise ApplicationError(
            f"{bad_target_warning} The plan was not updated. {REPROPOSAL_ADVICE}", state=rollback.state
        )
    if rollback.restores_flags_of:
        original = Rollback.objects.get(pk=rollback.restores_flags_of)
        return prepare_flag_restoration(
            original, by=by, replaces=None if approval_expired else rollback, incident_id=rollback.incident_id
        )
    environment = poll_host_now(rollback.environment)  # refreshes which release is live
    plan = load_plan(rollback)
    selected_id = plan.get("selected_target")
    proposal = prepare(
        rollback.incident,
        by=by,
        revision=rollback.revision,
        target=Deployment.objects.get(pk=resolve_deployment_id(selected_id)) if selected_id else rollback.target,
        inputs=rollback.inputs,
        environment=environment,
        reason=plan.get("chosen_because", ""),
        repair_schema=plan.get("repair_schema", False),
        restore_database=plan.get("restore_database", False),
        skip_hooks=plan.get("skip_hooks", False),
        undoes_id=rollback.undoes_id,
        rollback_id=None if approval_expired else rollback.pk,
    )
    require_same_change(rollback, proposal.proposal_input)
    return proposal


def _build_title(proposal_input: ProposalInput, draft: PlanDraft) -> str:
    zone = get_organisation_time_zone(proposal_input.requester.organisation)
    plan = parse_plan(draft.canonical)
    return build_title(plan, proposal_input.definition.name, zone, str(proposal_input.environment)).full


def _require_can_replan(rollback: Rollback, by: Person) -> None:
    """Raise `ForbiddenError`, or `ApplicationError` if the run is already decided or `by` is not its requester."""
    permissions.may_propose(by, rollback).raise_if_denied()
    if rollback.state != RollbackState.AWAITING_APPROVAL:
        raise ApplicationError(
            f"The plan for {rollback.reference} cannot be updated in state “{rollback.get_state_display()}”.",
            state=rollback.state,
        )
    if by.pk != rollback.requester_id:
        raise ApplicationError(
            "Only the requester can update this plan. Propose a new rollback instead.",
            code="not_requester",
            state=rollback.state,
        )


def _requires_explicit_start(proposal_input: ProposalInput, draft: PlanDraft) -> bool:
    """Return True if starting the run counts as an approval, even when no other approver is required."""
    needs_acceptance = bool(draft.losses or draft.risks or draft.confirm)
    return proposal_input.automatic or draft.policy_decision.situation.changes_production or needs_acceptance


def _request_approval(
    proposal_input: ProposalInput,
    draft: PlanDraft,
    stored_plan: Plan,
    title: str,
    *,
    wait_for_start: bool,
    involvement_by_person: Mapping[str, str] | None = None,
    group: RollbackGroup | None = None,
) -> ApprovalRequest:
    """Request approval to start the plan.

    The people in `involvement_by_person` triggered an automatic proposal, so they cannot be its only approvers.
    """
    return request_approval(
        organisation=proposal_input.requester.organisation,
        kind=START_APPROVAL_KIND,
        title=title,
        url=group.get_absolute_url() if group else reverse("rollbacks:detail", args=[proposal_input.rollback_id]),
        subject=stored_plan,
        requester=proposal_input.requester,
        content=draft.canonical,
        incident=proposal_input.incident,
        environment=proposal_input.environment,
        losses=draft.losses,
        risks=draft.risks,
        confirmation_text=draft.confirm,
        rule_reason=draft.policy_decision.explanation[:300],
        request_reason=proposal_input.request_reason,
        by=SYSTEM if proposal_input.automatic else None,  # the audit log's actor; None means the requester
        waits=wait_for_start or group is not None,  # stay open until someone starts it, even if no votes are needed
        joint=group.joint_approval if group else None,
        via_assistant=proposal_input.via_assistant,
        involvement_by_person=involvement_by_person,
        **draft.policy_decision.as_request_kwargs(),
    )
