"""Says who could roll back and deploy the fix in a P0 incident declared now, and what would stop them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from uuid import UUID

from apps.accounts.permission_codes import APPROVE_RESTORES, REGISTER_DEPLOYMENTS
from apps.approvals.break_glass.rule import EmergencyAction, may_reach
from apps.approvals.rules import ChangeTarget, evaluate_situation, requires_redeployment_approval, satisfies
from apps.deployments.models import Freeze
from apps.deployments.production import Reach
from apps.readiness.authorisation import Authorisation, RollbackCase, find_unmet
from apps.readiness.checks.freezes import describe_lifting
from apps.readiness.results import Note, NoteCode
from apps.releases.gate import evaluate_redeployment_policy


def iter_notes(authorisation: Authorisation) -> Iterator[Note]:
    case = authorisation.cases["P0"]
    if authorisation.responder_ids:
        yield from _iter_start_notes(authorisation, case)
        yield from _iter_coverage_notes(authorisation, case)
        yield from _iter_refusal_notes(authorisation)
        if not case.policy.is_self_approval and _lacks_restore_approver(authorisation):
            message = "No one could approve a database restore. Give a user a role that can, such as CTO."
            yield Note(NoteCode.NO_RESTORE_APPROVER, message)
    if authorisation.waiting_period_notice:
        yield Note(NoteCode.WAITING_PERIOD, authorisation.waiting_period_notice)
    for freeze in Freeze.objects.covering(authorisation.environment).filter(stops="deployments").list_in_effect():
        message = f"A deployment freeze would block the fix. {describe_lifting(authorisation, freeze)}"
        yield Note(NoteCode.DEPLOYMENT_FREEZE, message)


def explain_fix_refusal(authorisation: Authorisation) -> str:
    """Return why no one could get a fix through the deploy gate after a rollback, or "" if someone could."""
    environment = authorisation.environment
    if authorisation.is_covered(EmergencyAction(environment, deploys_fix=True)):
        return ""
    if not requires_redeployment_approval(environment):
        return ""
    requirement = authorisation.load_requirement(evaluate_redeployment_policy(environment).as_plan())
    requester_ids = authorisation.list_permitted_ids(REGISTER_DEPLOYMENTS, environment)
    if find_unmet([requirement], requester_ids) is None:
        return ""
    gap = replace(requirement, requester_ids=requester_ids).gap
    return f"No one could approve deploying the fix after a rollback. {gap}"


def _lacks_restore_approver(authorisation: Authorisation) -> bool:
    environment = authorisation.environment
    targets = tuple(ChangeTarget(role) for role in ("database", "backend") if role in environment.connected_roles)
    return (
        environment.is_production
        and bool(targets)
        and not authorisation.is_covered(
            EmergencyAction(environment, loses_data=True, reach=Reach(environment, targets))
        )
        and not authorisation.list_permitted_ids(APPROVE_RESTORES, environment)
    )


def _iter_start_notes(authorisation: Authorisation, case: RollbackCase) -> Iterator[Note]:
    responder_ids, people = authorisation.responder_ids, authorisation.people
    needs_approval = any(requirement.slot_roles for requirement in case.requirements)
    starter_ids = authorisation.list_break_glass_ids(case.action) if needs_approval else responder_ids
    if case.policy.is_self_approval:
        starter_ids = {person_id for person_id in starter_ids if may_reach(people[person_id], case.action.reach)}
    if starter_ids:
        method = "alone, with break-glass" if needs_approval else "without approval"
        names = authorisation.format_names(starter_ids, "or")
        yield Note(NoteCode.STARTS_ALONE, f"{names} can start a P0 rollback {method}.")
        essential_ids = starter_ids if len(starter_ids) == 1 else set()
        if essential_ids and not find_unmet(
            case.requirements, responder_ids - starter_ids, people.keys() - starter_ids
        ):
            essential_ids = set()  # the other responders could get approval instead
    elif find_unmet(case.requirements, responder_ids, people) is None:
        blocked_ids = (requirement.find_blocked(responder_ids, people) for requirement in case.requirements)
        requester_ids = responder_ids.difference(*blocked_ids)
        names = authorisation.format_names(requester_ids, "or")
        yield Note(NoteCode.NEEDS_SECOND_USER, f"{names} can propose a P0 rollback, but no one can authorise it alone.")
        essential_ids = _find_essential_ids(authorisation, case, requester_ids)
    else:
        essential_ids = set()
    if essential_ids:
        names = authorisation.format_names(essential_ids, "and")
        yield Note(NoteCode.DEPENDS_ON_ONE_USER, f"It depends on {names} being available.")

    if needs_approval and case.policy.situation.assessments:
        situation = replace(case.policy.situation, assessments=())
        usual = evaluate_situation(authorisation.environment.organisation_id, situation, case.policy.subject_policy)
        if not satisfies(usual.required_approvers, case.policy.required_approvers):
            yield Note(NoteCode.OTHER_INCIDENT, f"Another incident adds approvers. {case.policy.explanation}")


def _find_essential_ids(authorisation: Authorisation, case: RollbackCase, requester_ids: set[UUID]) -> set[UUID]:
    """Return the users whose absence alone would leave the rollback without a requester or an approver."""
    slots = [
        authorisation.people.keys() & slot_ids
        for requirement in case.requirements
        for slot_ids in requirement.eligible_ids
    ]
    # A group with more members than the rollback needs users always has one to spare.
    small_groups = [group for group in (requester_ids, *slots) if len(group) <= len(slots) + 1]
    return {
        absent_id
        for absent_id in set(chain(*small_groups))
        if find_unmet(case.requirements, requester_ids - {absent_id}, authorisation.people.keys() - {absent_id})
    }


def _iter_coverage_notes(authorisation: Authorisation, case: RollbackCase) -> Iterator[Note]:
    """Say what break-glass covers. A team of one needs no approval for anything, whatever the rule's options."""
    works_alone = case.policy.is_self_approval
    action = EmergencyAction(authorisation.environment, reach=case.action.reach)
    if not authorisation.rule.enabled:
        yield Note(
            NoteCode.BREAK_GLASS_OFF, "Break-glass is off, so no approval of a rollback or a fix can be skipped."
        )
        return
    if any(other.action.loses_data for other in authorisation.cases.values()):
        if works_alone or authorisation.is_covered(replace(action, loses_data=True)):
            yield Note(NoteCode.DATA_LOSS_COVERED, "This rollback can lose data, which break-glass covers.")
        else:
            yield Note(NoteCode.DATA_LOSS_NOT_COVERED, "This rollback can lose data, which break-glass does not cover.")
    if works_alone or authorisation.is_covered(replace(action, deploys_fix=True)):
        yield Note(NoteCode.FIX_COVERED, "Break-glass covers deploying the fix.")
    else:
        yield Note(NoteCode.FIX_NOT_COVERED, "Break-glass does not cover the approvals for deploying the fix.")


def _iter_refusal_notes(authorisation: Authorisation) -> Iterator[Note]:
    """Name each missing approver once, since the check's result has only the worst problem."""
    # The waiting period's own note has the only remedies that work during it.
    remedy = "" if authorisation.waiting_period_notice else " Assign the role, change the rule or extend break-glass."
    reported_gaps: set[str] = set()
    for case in (*authorisation.cases.values(), *authorisation.impact_cases):
        unmet = authorisation.find_unmet(case)
        if unmet and authorisation.is_refused(case) and unmet.gap not in reported_gaps:
            if reported_gaps or case.impact:  # otherwise it is the result itself
                yield Note(case.refusal_code, f"No one could approve a rollback {case.condition}. {unmet.gap}{remedy}")
            reported_gaps.add(unmet.gap)
    if message := explain_fix_refusal(authorisation):
        yield Note(NoteCode.NO_FIX_APPROVER, message + remedy)
