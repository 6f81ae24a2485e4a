"""Checks that someone could propose the default rollback, and that enough reachable people could approve it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from uuid import UUID

from django.db.models import Q
from django.urls import reverse

from apps.accounts.models import Person, Token
from apps.approvals.break_glass.rule import may_reach
from apps.approvals.permissions import get_role_names
from apps.approvals.requests import (
    list_unreviewed_approvers,
)
from apps.approvals.rules import (
    PolicyDecision,
    describe_requirement,
    explain_missing_self_approval,
    find_unfillable_slots,
    get_people_with_login,
    is_team_of_one,
)
from apps.communications.approvals import find_unreachable_approvers
from apps.notifications.audiences import REMEDY, explain_withholding
from apps.notifications.scoped_channels import CHAT_ROLE, list_connections
from apps.readiness.authorisation import MAX_LISTED_NAMES, Authorisation, Requirement, RollbackCase, find_unmet
from apps.readiness.checks.added_approvers import list_added_approver_notes
from apps.readiness.checks.assignments import list_backup_notes
from apps.readiness.checks.channels import build_channel_result
from apps.readiness.checks.connection_problems import build_role_fix
from apps.readiness.checks.emergency_notes import iter_notes
from apps.readiness.context import CheckContext, is_small_team
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, Note, NoteCode, ReadinessState
from apps.readiness.separated_credentials import iter_separation_notes
from apps.web import rest_api
from rollback_portal.text import format_count, join_names

UNREVIEWED_CHANGES_CAUSE = "unreviewed_changes"
ROLES_INSTRUCTION = "Give the required role to another user, or add a backup approver."


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Check that the default rollback could be proposed and authorised. Yield its worst problem, or a ready result.

    People cannot approve their own proposal, so at least one possible proposer must leave enough other approvers.
    """
    if context.definition is None:  # the environment has no default playbook
        return
    authorisation = Authorisation(context)
    result = _check_authorisation(context, authorisation)
    notes = [*iter_notes(authorisation), *list_backup_notes(authorisation), *iter_separation_notes(context.environment)]
    if not authorisation.cases["P0"].policy.is_self_approval:
        notes += list_added_approver_notes(context.environment)
    if reason := _explain_external_chat(context):
        notes.append(Note(NoteCode.EXTERNAL_CHAT, f"{reason} {REMEDY}"))
    yield replace(result, notes=tuple(notes))


def _explain_external_chat(context: CheckContext) -> str:
    """Return why the environment's chat gets no approval requests, or "" if it does or there is none."""
    chats = list_connections(CHAT_ROLE, context.environment, context.environment.organisation_id)
    return " ".join(filter(None, map(explain_withholding, chats)))


def _check_authorisation(context: CheckContext, authorisation: Authorisation) -> CheckResult:
    proposer_ids = authorisation.proposer_ids
    if not proposer_ids:
        message = "No one has permission to propose a rollback here."
        fix = Fix("Give someone a role that can propose rollbacks.", reverse("people:people"), FixAction.ASSIGN_ROLE)
        cause = _get_cause(context, "no_proposer")
        return CheckResult(CheckName.APPROVERS, ReadinessState.NOT_READY, message, cause, fix)

    planned, *other_cases = authorisation.cases.values()
    responders = (authorisation.people[person_id] for person_id in authorisation.responder_ids)
    if planned.policy.is_self_approval and not all(may_reach(person, planned.action.reach) for person in responders):
        message = "The rollback changes resources shared with a production environment in which no one may propose."
        fix = Fix("Give the responder a role that can propose there.", reverse("people:people"), FixAction.ASSIGN_ROLE)
        cause = _get_cause(context, "no_proposer")
        return CheckResult(CheckName.APPROVERS, ReadinessState.NOT_READY, message, cause, fix)
    if authorisation.is_covered(planned.action) and is_small_team(context.environment.organisation_id):
        # Such a team has chosen to rely on break-glass, so only what that does not cover is a problem.
        message = "A rollback needs approval, unless it is started with break-glass."
        if planned.policy.needs_no_approval:
            message = "A rollback can start without another approver."
        if unmet := authorisation.find_unmet(planned):
            message = f"A rollback could start only with break-glass. {unmet.gap}"
        value = "None needed" if planned.policy.needs_no_approval else "Break-glass available"
        ready = CheckResult(CheckName.APPROVERS, ReadinessState.READY, message, value=value)
        return _check_other_severities(authorisation, other_cases) or ready
    # Each check returns a problem or None. The most serious comes first.
    return (
        _check_eligibility(authorisation, planned)
        or _check_other_severities(authorisation, other_cases)
        or _check_sign_in(context, planned.requirements, proposer_ids)
        or _check_unreviewed_changes(authorisation)
        or _check_notifications(context, planned.requirements, proposer_ids)
        or _build_ready_result(context, planned.policy, planned.requirements, proposer_ids)
    )


def _check_eligibility(authorisation: Authorisation, case: RollbackCase) -> CheckResult | None:
    """Return a problem if no proposer could get all the required approvals, otherwise None."""
    if authorisation.is_covered(case.action):
        return _check_case(authorisation, case, ReadinessState.AT_RISK, "A rollback could start only with break-glass.")
    return _check_case(authorisation, case, ReadinessState.NOT_READY, "No one could approve a rollback.")


def _check_other_severities(authorisation: Authorisation, cases: Sequence[RollbackCase]) -> CheckResult | None:
    """Return a problem if a rollback would be refused at another severity."""
    for case in cases:
        if authorisation.is_refused(case):
            summary = f"No one could approve a rollback {case.condition}."
            return _check_case(authorisation, case, ReadinessState.AT_RISK, summary)
    return None


def _check_case(
    authorisation: Authorisation, case: RollbackCase, state: ReadinessState, summary: str
) -> CheckResult | None:
    context = authorisation.context
    unmet = authorisation.find_unmet(case)
    if unmet is None:
        return None
    if problem := _check_blocked_by_review(authorisation, case.policy, unmet, state, summary):
        return problem
    if unmet.duplicates_note:
        fix = Fix("Review the possible duplicate accounts.", reverse("people:people"), FixAction.VIEW_DETAILS)
    elif notice := authorisation.waiting_period_notice or explain_missing_self_approval(context.environment):
        fix = Fix(notice, reverse("people:people"), FixAction.VIEW_DETAILS)
    elif is_team_of_one(context.environment.organisation_id):
        fix = Fix(
            "Add a second approver or, if you work alone, choose “Any responder, alone”.",
            reverse("rules:emergency_rule", fragment="allow-break-glass"),
            FixAction.EDIT_EMERGENCY_RULE,
        )
    else:
        fix = _build_backup_fix(context, unmet) or _build_roles_fix(context, case.severity)
    cause = _get_cause(context, case.refusal_code)
    return CheckResult(CheckName.APPROVERS, state, f"{summary} {unmet.gap}", cause, fix)


def _check_sign_in(
    context: CheckContext, requirements: Sequence[Requirement], proposer_ids: set[UUID]
) -> CheckResult | None:
    """Return a problem if proposing and approving the rollback needs users who were invited but cannot sign in yet."""
    joined_voter_ids = _get_ids_with_access(context, rest_api.APPROVE)
    joined_proposer_ids = proposer_ids & _get_ids_with_access(context, rest_api.WRITE)
    if find_unmet(requirements, joined_proposer_ids, joined_voter_ids) is None:
        return None

    eligible_voter_ids: set[UUID] = set()
    for requirement in requirements:
        for candidate_ids in requirement.eligible_ids:  # one list of people per required vote
            eligible_voter_ids.update(candidate_ids)
    invited_voter_ids = eligible_voter_ids - joined_voter_ids
    invited_proposer_ids = proposer_ids - joined_proposer_ids
    invited_ids = invited_voter_ids | invited_proposer_ids
    invited_names = _format_names(invited_ids)
    message = f"Too few users can sign in to propose and approve it. Not joined yet: {invited_names}."
    url = reverse("people:person", args=list(invited_ids)) if len(invited_ids) == 1 else reverse("people:people")
    fix = Fix("Send their invitations again, or give the role to someone else.", url, FixAction.OPEN_INVITATION)
    return CheckResult(
        CheckName.APPROVERS, ReadinessState.AT_RISK, message, _get_cause(context, "approver_invited"), fix
    )


def _get_ids_with_access(context: CheckContext, scope: str) -> set[UUID]:
    """Return the people who can sign in, or have an API token with this scope."""
    organisation_id = context.environment.organisation_id
    is_unexpired = Q(expires_at=None) | Q(expires_at__gt=context.now)
    tokens = Token.objects.filter(
        is_unexpired, organisation_id=organisation_id, revoked_at=None, scopes__contains=[scope]
    )
    return {
        *get_people_with_login(organisation_id).values_list("pk", flat=True),
        *tokens.values_list("person_id", flat=True),
    }


def _check_blocked_by_review(
    authorisation: Authorisation, policy: PolicyDecision, unmet: Requirement, state: ReadinessState, summary: str
) -> CheckResult | None:
    """Return a problem if the requirement is unmet because of unreviewed changes or an approver's unreviewed role."""
    context, proposer_ids = authorisation.context, authorisation.proposer_ids
    is_start_affected = policy.awaits_review and unmet.position is None
    if is_start_affected and not find_unmet([_load_reviewed_requirement(authorisation, policy)], proposer_ids):
        return _build_review_result(context, state, f"{summary} The only cause is changes that await review.")
    for index in find_unfillable_slots(unmet.eligible_ids) or range(len(unmet.slot_roles)):
        if names := list_unreviewed_approvers(unmet.approval_request, unmet.slot_roles[index]):
            people = join_names(names, "and", limit=MAX_LISTED_NAMES)
            return _build_review_result(
                context, state, f"{summary} {people} cannot approve until their role is reviewed."
            )
    return None


def _check_unreviewed_changes(authorisation: Authorisation) -> CheckResult | None:
    """Return a problem if unreviewed changes require an additional approval, or rule out someone who could approve."""
    for severity, case in sorted(authorisation.cases.items()):
        if not case.policy.awaits_review:
            continue
        current = case.start.eligible_ids
        reviewed = _load_reviewed_requirement(authorisation, case.policy).eligible_ids
        if len(current) > len(reviewed) or set(chain(*reviewed)) - set(chain(*current)):
            need = "different approvers" if reviewed else "an approval that it otherwise would not"
            message = f"Because of changes that await review, a rollback in a {severity} incident needs {need}."
            return _build_review_result(authorisation.context, ReadinessState.AT_RISK, message)
    return None


def _load_reviewed_requirement(authorisation: Authorisation, policy: PolicyDecision) -> Requirement:
    return authorisation.load_requirement(replace(policy, required_approvers=policy.reviewed_approvers).as_plan())


def _build_review_result(context: CheckContext, state: ReadinessState, message: str) -> CheckResult:
    fix = Fix(
        "Request a review of the unreviewed changes.", reverse("rules:unreviewed_changes"), FixAction.REVIEW_CHANGES
    )
    return CheckResult(CheckName.APPROVERS, state, message, _get_cause(context, UNREVIEWED_CHANGES_CAUSE), fix)


def _check_notifications(
    context: CheckContext, requirements: Sequence[Requirement], proposer_ids: set[UUID]
) -> CheckResult | None:
    """Return a problem if the approvers that any proposer needs could not be notified, otherwise None."""
    viable_ids = proposer_ids.difference(*(requirement.find_blocked(proposer_ids) for requirement in requirements))
    for requirement in requirements:
        if not requirement.slot_roles:  # no approvals are required
            continue
        warning = find_unreachable_approvers(
            requirement.approval_request, requirement.slot_roles, proposer_ids=viable_ids
        )
        if warning and warning.failure:
            return build_channel_result(CheckName.APPROVERS, warning.fact, warning.failure)
        if warning:
            instruction = (
                "Add a chat or mail connection to the environment, or have the approvers enable notifications."
            )
            fix = build_role_fix(context, CHAT_ROLE, REMEDY if _explain_external_chat(context) else instruction)
            cause = _get_cause(context, "approver_unreachable")
            return CheckResult(CheckName.APPROVERS, ReadinessState.AT_RISK, warning.fact, cause, fix)
    return None


def _build_ready_result(
    context: CheckContext, start_policy: PolicyDecision, requirements: Sequence[Requirement], proposer_ids: set[UUID]
) -> CheckResult:
    if start_policy.needs_no_approval:
        message = "A rollback can start without another approver."
    else:
        role_names = get_role_names(context.environment.organisation_id)
        message = (
            f"Enough approvers are available. {describe_requirement(start_policy.required_approvers, role_names)}."
        )

    blocked_ids: set[UUID] = set()  # people who cannot propose because their own approval is needed
    for requirement in requirements:
        blocked_ids.update(requirement.find_blocked(proposer_ids))
    if blocked_ids:
        message += f" {_format_names(blocked_ids)} must approve it, so someone else has to propose it."
    approver_ids = {pk for requirement in requirements for slot_ids in requirement.eligible_ids for pk in slot_ids}
    value = format_count(len(approver_ids), "person", "people") if approver_ids else "None needed"
    return CheckResult(CheckName.APPROVERS, ReadinessState.READY, message, value=value)


def _build_backup_fix(context: CheckContext, unmet: Requirement) -> Fix | None:
    """Lead to a role's backup approvers, if only that role lacks people."""
    if unmet.approval_request.rule["due_minutes"] is None:  # backup approvers vote only once a request is overdue
        return None
    indexes = find_unfillable_slots(unmet.eligible_ids) or range(len(unmet.slot_roles))
    slugs = {slug for index in indexes for slug in unmet.slot_roles[index]}
    if len(slugs) != 1 or not slugs.issubset(get_role_names(context.environment.organisation_id)):
        return None
    url = reverse("people:role", args=list(slugs), fragment="edit-backups")
    return Fix(ROLES_INSTRUCTION, url, FixAction.ADD_BACKUP_APPROVER)


def _build_roles_fix(context: CheckContext, severity: str) -> Fix:
    assert context.definition is not None
    query = {
        "severity": severity,
        "procedure": context.definition.slug,
        "environment": str(context.environment.pk),
    }
    return Fix(ROLES_INSTRUCTION, reverse("rules:eligible_approvers", query=query), FixAction.REVIEW_APPROVERS)


def _get_cause(context: CheckContext, code: str) -> str:
    """Return the key that deduplicates notifications: one per organisation, as its environments share their roles."""
    return f"{code}:{context.environment.organisation_id}"


def _format_names(person_ids: Collection[UUID]) -> str:
    names = Person.objects.filter(pk__in=person_ids).order_by("name").values_list("name", flat=True)
    return join_names(names, limit=MAX_LISTED_NAMES)
