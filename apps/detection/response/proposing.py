"""Plans, proposes and starts a monitor's rollback."""

from __future__ import annotations

from dataclasses import replace

from django.db import transaction

from apps.core.exceptions import ApplicationError
from apps.detection import events, pre_approvals
from apps.detection.models import PreApproval, Proposal
from apps.detection.pre_approvals.status import PreApprovalStatus
from apps.detection.response.actions import Decision
from apps.detection.response.cases import Case
from apps.incidents.models import Incident
from apps.playbooks.definition import EffectKind
from apps.playbooks.library import get_definition
from apps.rollbacks import proposals
from apps.rollbacks.diagnosis import Action, Reason, diagnose
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning import (
    AUTO_START_FINDING_CODE,
    TargetPolicy,
    choose_target,
    describe_unhandled_risk,
    find_blocking_manual_step,
    find_suggestion_finding,
    needs_target,
)
from apps.rollbacks.proposals import PreparedProposal
from apps.timeline.audit_log import SYSTEM, record_event

MAX_DESCRIPTION_LENGTH = 500
CONFIGURATION_DOUBT = "It restores an earlier configuration, which may include a password that has been rotated."
SCHEMA_DOUBT = "A person must accept the schema risk."
RISK_DOUBT = "A person must accept the plan's risks."


def plan_rollback(case: Case, incident: Incident, status: PreApprovalStatus) -> PreparedProposal:
    """Plan the rollback, or raise `ApplicationError`. Calls providers."""
    watch, environment = case.watch, case.watch.environment
    revision = watch.playbook.published
    assert revision is not None  # only a published playbook has triggers or a pre-approval
    diagnosis, target = diagnose(environment, incident), environment.live
    definition = get_definition(revision)
    if target is None or needs_target(definition, environment):
        choice = choose_target(environment, diagnosis.failure, TargetPolicy.AUTOMATIC, query_host=True)
        target, caution = choice.require_fitting_deployment(definition), diagnosis.changes.caution
        if caution and caution.rules_out(target, environment.rollback_source(target)):
            raise ApplicationError(caution.text, code="unlikely_to_help")
    requester = status.requester or watch.person
    proposal_input, draft = proposals.prepare(
        incident, by=requester, revision=revision, target=target, inputs={}, environment=environment, automatic=True
    )
    # The plan can differ from the prediction, and a playbook can revert the code without a target.
    if draft.assessment.has_unhandled_schema_risk:
        raise ApplicationError(describe_unhandled_risk(draft.assessment.schema_risk), code="schema_incompatible")
    note: Finding = {"level": "ok", "text": f"Proposed automatically. {case.description}"}
    return PreparedProposal(proposal_input, replace(draft, findings=[note, *draft.findings]))


def describe_plan_doubt(plan: PreparedProposal) -> str:
    """Return why this plan, or the changes before the incident, do not justify an unattended start, or ""."""
    proposal_input, draft = plan
    suggestion = find_suggestion_finding(draft.findings)
    if suggestion and suggestion["level"] != "ok":
        return suggestion["text"]
    if draft.effects.release:
        restores_configuration = proposal_input.target.has_same_release(proposal_input.previous)
    else:
        restores_configuration = draft.effects.find(EffectKind.CONFIGURATION) is not None
    if restores_configuration:
        return CONFIGURATION_DOUBT
    if draft.assessment.schema_risk or draft.assessment.schema_verdict.breaking_migrations:  # even if it reverses them
        return SCHEMA_DOUBT
    if draft.risks:
        return RISK_DOUBT
    if step := find_blocking_manual_step(draft.steps):  # the pre-approval covers the automated step
        return f"Step {step['position']} is unavailable, so a person must perform it."
    return ""


def add_finding(plan: PreparedProposal, finding: Finding, *, unless_stated: str = "") -> PreparedProposal:
    """Add a finding for the approvers, unless one already has its text or `unless_stated`."""
    if any(row["text"] in (finding["text"], unless_stated) for row in plan.draft.findings):
        return plan
    return plan._replace(draft=replace(plan.draft, findings=[*plan.draft.findings, finding]))


def create_run(case: Case, plan: PreparedProposal, decision: Decision, pre_approval: PreApproval | None) -> None:
    """Propose the plan, and start it if that is the decision. Call it in a transaction."""
    was_start_promised = decision.reason not in (Reason.NOT_PRE_APPROVED, Reason.PROPOSE_ONLY)
    denial = decision.why_not_started if was_start_promised else ""
    if denial:
        text = f"The rollback did not start automatically. {denial}"
        finding: Finding = {"level": "warning", "code": AUTO_START_FINDING_CODE, "text": text}
        plan = add_finding(plan, finding, unless_stated=denial)
    rollback = proposals.propose(*plan, involvement_by_person=case.find_involved_people())
    if decision.action is Action.START:
        assert pre_approval is not None
        try:
            with transaction.atomic():
                _create_proposal(case, rollback, pre_approval)
                pre_approvals.grant_start(rollback, pre_approval)
        except ApplicationError as error:  # Postgres has the last word, and the run then waits for approval
            denial = error.message
        else:
            return
    if denial:
        details = {"because": denial, "rollback": str(rollback.pk)}
        record_event(events.AUTO_START_DENIED, case.watch, details, by=SYSTEM, incident=rollback.incident_id)
    _create_proposal(case, rollback, None)


def _create_proposal(case: Case, rollback: Rollback, pre_approval: PreApproval | None) -> None:
    assert rollback.previous is not None  # `decide` proposes nothing while the live release is unknown
    Proposal.objects.create(
        organisation_id=rollback.organisation_id,
        watch=case.watch,
        release=rollback.previous,
        rollback=rollback,
        pre_approval=pre_approval,
        description=case.description[:MAX_DESCRIPTION_LENGTH],
        is_repeat_proposal=case.watch.proposals.filter(release=rollback.previous).exists(),
    )
    # `told` is the event's legacy key for the description.
    details = {"name": rollback.requester.name, "told": case.description}
    record_event(events.PROPOSED, case.watch, details, by=SYSTEM, incident=rollback.incident_id)
