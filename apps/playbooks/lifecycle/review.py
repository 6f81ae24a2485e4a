"""Review before publishing: an approval request to the playbook's reviewers, or to those that a rule requires.

A draft that weakens the approval requirements also needs one person who could approve a rollback. The draft is in
review while the request is open. A rejection is a request for changes, described in its note.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from django.db.models import Count, Q, QuerySet
from django.urls import reverse

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import PUBLISH_PLAYBOOKS, SEE_INTERNAL
from apps.approvals.control_changes import store_change
from apps.approvals.models import ApprovalRequest, ApprovalState, ApproverSlot, Vote
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.permissions import get_role_names
from apps.approvals.requests import (
    Fact,
    StaleRequestError,
    hash_content,
    list_approval_blockers,
    request_approval,
    void_request,
)
from apps.approvals.rules import (
    OTHER_REQUESTER_ID,
    ApprovalRequirement,
    PolicyDecision,
    SubjectPolicy,
    enforce_removal_cooldown,
    evaluate_policy,
    evaluate_situation,
    has_other_approver,
    is_team_of_one,
    list_approver_roles,
    merge_roles,
    suggest_self_approval,
)
from apps.approvals.views import MAX_LISTED_ROLES, build_preview_card
from apps.approvals.voters import get_eligible_assignments, list_open_slots
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.playbooks.definition.approval_rule import find_weakened_severity, has_default_approvers
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.definition.step_comparison import list_missing_gates
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.reviewed_revisions import find_reviewed_definition
from apps.timeline.audit_log import System
from rollback_portal.text import join_names

APPROVAL_KIND = "playbook.publish"
DEFAULT_RULE_NAME = "Playbook reviewers"
DUE_MINUTES = 24 * 60
EXPIRES_MINUTES = 7 * 24 * 60


@dataclass(frozen=True)
class OpenReview:
    """A draft's open review request. `awaited` describes the roles whose approval is still missing."""

    approval_request: ApprovalRequest
    revision: Revision
    awaited: str

    @cached_property
    def reviewer_names(self) -> list[str]:
        """The names of the users who can give a missing approval. One query."""
        missing_approvals = list_open_slots(self.approval_request)
        accepts_any_role = any(not approval.roles for approval in missing_approvals)
        accepted_roles = [role for approval in missing_approvals for role in approval.roles]
        role_filter = [] if accepts_any_role else accepted_roles  # an empty list matches every role
        voter_ids = [vote.person_id for vote in self.approval_request.votes.all()]
        role_assignments = get_eligible_assignments(self.approval_request, role_filter).exclude(person__in=voter_ids)
        return sorted(set(role_assignments.values_list("person__name", flat=True)))


def request_review(revision: Revision, playbook: Playbook, *, by: Person | System) -> ApprovalRequest | None:
    """Request approval to publish a draft revision.

    Returns None if no approval is needed or SYSTEM publishes. The caller must hold the playbook's row lock. Raises
    `ApplicationError` if a request is already open, there is no other eligible approver, or the draft weakens the
    approval requirements and the other approvers were removed recently.
    """
    if isinstance(by, System):
        return None
    lock_rules_shared(playbook.organisation_id)
    weakening = describe_weakening(revision, playbook)
    policy_decision = _require_reviewable(revision, playbook, weakening, by)
    if policy_decision.needs_no_approval:
        return None
    if get_open_requests(revision).exists():
        raise ApplicationError("An approval request for this revision is already pending.", code="already_asked")
    approval_request = request_approval(
        organisation=playbook.organisation,
        kind=APPROVAL_KIND,
        title=f"Publish revision {revision.number} of {playbook.name}"[:300],  # the column's max_length
        url=reverse("playbooks:revision", args=[playbook.slug, revision.number]),
        subject=revision,
        requester=by,
        content=get_approval_content(revision),
        rule_reason=revision.comment[:300],
        **policy_decision.as_request_kwargs(),
    )
    if weakening:  # mark the request, so that the other approvers are notified of the weaker requirements
        store_change(approval_request, APPROVAL_KIND, arguments={})
    return approval_request


def may_submit(revision: Revision, *, by: Person) -> PermissionResult:
    """Check that `request_review` would not refuse the draft for lack of a reviewer."""
    try:
        _require_reviewable(revision, revision.playbook, describe_weakening(revision, revision.playbook), by)
    except ApplicationError as error:
        return deny(error.message)
    return ALLOWED


def _require_reviewable(revision: Revision, playbook: Playbook, weakening: str, by: Person) -> PolicyDecision:
    """Return who must approve the draft. Raises `ApplicationError` if too few users could do so."""
    if weakening and not has_other_approver(by):
        enforce_removal_cooldown(by)  # stops a user from removing the other approvers in order to publish alone
    policy_decision = _evaluate_policy(revision, playbook, weakening, by)
    if blocker := _get_blocker(_build_unsaved_request(policy_decision, by)):
        advice = suggest_self_approval(by) if is_team_of_one(by.organisation_id) else ""
        raise ApplicationError(f"{blocker} {advice}".strip(), code="nobody_else")
    return policy_decision


def preview_review(revision: Revision, *, by: Person) -> dict[str, object] | None:
    """Return the approval card that publishing the draft would need, or None if it needs no approval."""
    playbook = revision.playbook
    policy_decision = _evaluate_policy(revision, playbook, describe_weakening(revision, playbook), by)
    if policy_decision.needs_no_approval:
        return None
    unsaved_request = _build_unsaved_request(policy_decision, by)
    return build_preview_card(unsaved_request, _get_blocker(unsaved_request))


def _build_unsaved_request(policy_decision: PolicyDecision, by: Person) -> ApprovalRequest:
    return ApprovalRequest(
        organisation_id=by.organisation_id,
        requester=by,
        rule=policy_decision.as_plan(),
        required_permission=policy_decision.required_permission,
    )


def _get_blocker(unsaved_request: ApprovalRequest) -> str:
    return list_approval_blockers([unsaved_request], PUBLISH_PLAYBOOKS, "submit")[0]


def _evaluate_policy(revision: Revision, playbook: Playbook, weakening: str, by: Person) -> PolicyDecision:
    """Decide who must approve publishing the draft, from the playbook's reviewers and the organisation's rules.

    `weakening` describes how the draft relaxes the playbook's approval requirements. It is empty if it does not.
    """
    requirement: ApprovalRequirement = {"all_of": list_reviewer_roles(revision, playbook)}
    # Weakening needs an extra approver, but only if there is one other than the publisher.
    if weakening and has_other_approver(by):
        requirement |= {"any_of": list_approver_roles(playbook.organisation_id), "needed": 1}
    is_requirement_empty = not any(requirement.values())
    playbook_rule = SubjectPolicy(
        DEFAULT_RULE_NAME,
        requirement,
        DUE_MINUTES,
        EXPIRES_MINUTES,
        fallback=is_requirement_empty,  # if it requires no one, any matching organisation rule replaces it
        floor=True,  # it is a minimum, so a stricter organisation rule replaces it
    )
    policy_decision = evaluate_policy(
        playbook.organisation_id,
        kind=APPROVAL_KIND,
        procedure=playbook.slug,
        subject_policy=playbook_rule,
        required_permission=SEE_INTERNAL,
        requester_id=str(by.pk),
    )
    if not policy_decision.is_self_approval:
        return policy_decision
    # A reviewer needs no permission to propose or approve, so a team of one can have one.
    situation = replace(policy_decision.situation, requester_id=OTHER_REQUESTER_ID)
    review_decision = evaluate_situation(playbook.organisation_id, situation, playbook_rule)
    return policy_decision if _get_blocker(_build_unsaved_request(review_decision, by)) else review_decision


def describe_weakening(revision: Revision, playbook: Playbook) -> str:
    """Describe how the draft weakens the approval requirements of the last published revision, or return ""."""
    last_published = playbook.revisions.filter(state="published").order_by("-number").first()
    current_definition = get_definition(last_published) if last_published else None
    definition = get_definition(revision)
    approver_roles = list_approver_roles(playbook.organisation_id)
    if not playbook.organisation.has_legacy_approval_defaults:
        definition = _expand_default_approvers(definition, approver_roles)
        current_definition = current_definition and _expand_default_approvers(current_definition, approver_roles)
    if severity := find_weakened_severity(definition, current_definition, approver_roles):
        return f"{severity} runs require fewer or different approvers"
    if current_definition and any(step.approvals for step in current_definition.steps):
        # Also compare with the reviewed revision, or several harmless edits could add up to moving a gate.
        for earlier in (current_definition, find_reviewed_definition(revision)):
            if earlier and list_missing_gates(definition.steps, earlier.steps):
                return "a step requires fewer or different approvers"
    return ""


def _expand_default_approvers(definition: Definition, approver_roles: list[str]) -> Definition:
    if not approver_roles or not has_default_approvers(definition):
        return definition
    return replace(definition, approvals=replace(definition.approvals, any_of=tuple(approver_roles)))


def find_reviewed_revision(approval_request: ApprovalRequest) -> Revision | None:
    """Return the revision that the request is about, or None if it was edited or discarded since."""
    revision = Revision.objects.select_related("playbook").filter(pk=approval_request.subject_id).first()
    return revision if revision and is_unchanged(revision, approval_request) else None


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the facts shown to approvers."""
    revision = find_reviewed_revision(approval_request)
    weakening = describe_weakening(revision, revision.playbook) if revision else ""
    facts = []
    if reason := revision.comment if revision else approval_request.rule_reason:  # `rule_reason` may be truncated
        facts.append(Fact("Reason", reason))
    if weakening:
        warning = f"This revision weakens the approval requirements: {weakening}."
        facts.append(Fact("Approval requirements", warning))
    return facts


def list_reviewer_roles(revision: Revision, playbook: Playbook) -> list[str]:
    """Return one role per required review, of both the draft and the published revision, so that a draft drops none.

    A role that the published revision repeats counts at most once per member, or that could never be corrected.
    """
    roles = Role.objects.filter(organisation_id=playbook.organisation_id).annotate(
        member_count=Count("assignments", filter=Q(assignments__person__active=True))
    )
    limits = Counter({slug: max(count, 1) for slug, count in roles.values_list("slug", "member_count")})
    published = Counter(get_definition(playbook.published).reviewers if playbook.published else ())
    named_roles = merge_roles(get_definition(revision).reviewers, (published & limits).elements())
    return [role for role in named_roles if role in limits]


def get_approval_content(revision: Revision) -> dict[str, object]:
    """Return what approvers approve: this revision's content hash and comment."""
    return {"revision": str(revision.pk), "content": revision.content_hash, "comment": revision.comment}


def is_unchanged(revision: Revision, approval_request: ApprovalRequest) -> bool:
    """Return True if the revision is exactly what the approval request asks to approve."""
    return hash_content(get_approval_content(revision)) == approval_request.content_hash


def require_unchanged(revision: Revision, approval_request: ApprovalRequest) -> None:
    """Raise if the draft no longer matches the content hash of the approval request."""
    if not is_unchanged(revision, approval_request):
        raise StaleRequestError(
            "The draft changed after approval was requested. Nothing was published. Request approval again."
        )


def get_open_requests(revision: Revision) -> QuerySet[ApprovalRequest]:
    """Return the open approval request for a revision as a queryset, which may be empty."""
    open_requests = ApprovalRequest.objects.filter(
        organisation_id=revision.organisation_id, kind=APPROVAL_KIND, state=ApprovalState.OPEN
    )
    return open_requests.filter(subject_kind="revision", subject_id=str(revision.pk))


def list_open_reviews(playbooks: Collection[Playbook]) -> list[OpenReview]:
    """Return the open reviews of one organisation's playbooks, oldest revision first, in a fixed number of queries."""
    if not playbooks:
        return []
    organisation_id = next(iter(playbooks)).organisation_id
    open_requests = ApprovalRequest.objects.filter(
        organisation_id=organisation_id, kind=APPROVAL_KIND, state=ApprovalState.OPEN
    )
    requests_by_revision = {
        approval_request.subject_id: approval_request
        for approval_request in open_requests.select_related("requester").prefetch_related("slots", "votes")
    }
    if not requests_by_revision:
        return []
    role_names = get_role_names(organisation_id)
    revisions = Revision.objects.filter(pk__in=requests_by_revision, playbook__in=playbooks).order_by("number")
    reviews = []
    for revision in revisions.defer("content"):
        approval_request = requests_by_revision[str(revision.pk)]
        missing_approvals = list_open_slots(approval_request)
        unique_role_labels = dict.fromkeys(_describe_slot(approval, role_names) for approval in missing_approvals)
        awaited_roles = join_names(list(unique_role_labels), "and")
        reviews.append(OpenReview(approval_request, revision, awaited_roles))
    return reviews


def _describe_slot(slot: ApproverSlot, role_names: Mapping[str, str]) -> str:
    if len(slot.roles) > MAX_LISTED_ROLES:
        return f"one of {len(slot.roles)} roles"
    return join_names([role_names.get(role, role) for role in slot.roles], "or") or "any approver"


def find_open_review(revision: Revision) -> OpenReview | None:
    """Return the revision's open review, or None."""
    reviews = list_open_reviews([revision.playbook]) if revision.state == "draft" else []
    return next((review for review in reviews if review.revision.pk == revision.pk), None)


def find_latest_request(revision: Revision) -> ApprovalRequest | None:
    """Return the revision's most recent review request in any state, or None."""
    approval_requests = ApprovalRequest.objects.filter(
        organisation_id=revision.organisation_id, kind=APPROVAL_KIND, subject_id=str(revision.pk)
    )
    return approval_requests.order_by("-requested_at").first()


def find_rejecting_vote(revision: Revision) -> Vote | None:
    """Return the vote that last rejected the draft, unless review was requested again since."""
    latest_request = find_latest_request(revision)
    if latest_request is None or latest_request.state != ApprovalState.REJECTED:
        return None
    return latest_request.votes.filter(decision="reject").select_related("person").order_by("-pk").first()


def lock_open_requests(revision: Revision) -> list[ApprovalRequest]:
    """Lock the revision's open approval request. Call it before locking the playbook, the same order as voting."""
    return list(get_open_requests(revision).select_for_update())


def withdraw(approval_requests: list[ApprovalRequest], *, by: Person | System, reason: str) -> None:
    """Void approval requests whose draft was changed or discarded."""
    for approval_request in approval_requests:
        void_request(approval_request, by=by, reason=reason)
