"""The consequences and approvers of a proposal, for one environment or several."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import get_role_names
from apps.approvals.request_card import split_explanation
from apps.approvals.requests.satisfiability import list_eligible_ids
from apps.approvals.rules.evaluation import PolicyDecision
from apps.approvals.rules.slots import expand_slots, join_role_names
from apps.rollbacks import declaration
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.planning.approval_rules import build_unsaved_request
from apps.rollbacks.presenters import PlanReview, SharedItem, collect
from apps.rollbacks.views.proposal_submission import Submission


@dataclass(frozen=True)
class RequiredApprover:
    """One required vote, and the people who could cast it."""

    role_label: str
    names: Sequence[str]


@dataclass(frozen=True)
class ApprovalPreview:
    """Who must approve under one policy. `unsaved_requests` lets the page show who cannot be notified."""

    policy: PolicyDecision
    approvers: Sequence[RequiredApprover]
    slot_roles: Sequence[Sequence[str]]
    unsaved_requests: Sequence[ApprovalRequest]

    @property
    def rule_sentences(self) -> list[str]:
        """The explanation without its list of approvers, which the page shows separately."""
        _approvers, _, rule_explanation = self.policy.explanation.partition(": ")
        return split_explanation(rule_explanation or self.policy.explanation)


def build_summary_context(submission: Submission, previews: Sequence[ProposalPreview]) -> dict[str, object]:
    """Return the template context that summarises a proposal's consequences and approvers.

    There is one preview per environment. `collect` merges their values, so that each distinct one is listed once.
    """
    detailed_previews = [preview for preview in previews if may(submission.person, SEE_INTERNAL, preview.environment)]
    review = PlanReview(previews)
    return {
        "submission": submission,
        "incident": submission.incident,
        "fingerprint": submission.compute_fingerprint(previews),  # detects a plan that changes before submission
        "refresh_attributes": _build_refresh_attributes(submission.request.path),
        "blockers": collect(previews, lambda preview: [preview.blocker] if preview.blocker else []),
        "approvals": _list_approvals(previews, get_role_names(submission.person.organisation_id)),
        "needs_no_approval": bool(previews) and all(preview.policy.needs_no_approval for preview in previews),
        "is_loss_unknown": not previews or not all(preview.is_complete for preview in previews),
        "losses": [loss.text for loss in review.losses],
        "risks": [risk.text for risk in review.risks],
        "review": review,
        "internal_review": PlanReview(detailed_previews),
    }


def _list_approvals(
    previews: Sequence[ProposalPreview], role_labels: Mapping[str, str]
) -> list[SharedItem[ApprovalPreview]]:
    """Return the required approvers, listed once for environments that need the same ones."""
    return collect(
        previews,
        lambda preview: [_preview_approval(preview, role_labels)],
        key=lambda approval: repr(approval.approvers),
    )


def _preview_approval(preview: ProposalPreview, role_labels: Mapping[str, str]) -> ApprovalPreview:
    """Return the people who could cast each vote that a proposal would require."""
    policy = preview.policy
    roles_per_vote = expand_slots(policy.required_approvers)
    if not roles_per_vote:
        return ApprovalPreview(policy, approvers=(), slot_roles=(), unsaved_requests=())
    # Eligibility is checked against an approval request, so build one without saving it.
    approval_request = build_unsaved_request(preview.environment, preview.requester, policy.required_permission)
    if declaration.is_declared(preview.incident):  # otherwise the incident is not saved until the form is submitted
        approval_request.incident = preview.incident
    approvers = []
    eligible_ids_per_vote = list_eligible_ids(approval_request, roles_per_vote)
    for roles, person_ids in zip(roles_per_vote, eligible_ids_per_vote, strict=True):
        names = Person.objects.filter(pk__in=person_ids).order_by("name").values_list("name", flat=True)
        approvers.append(RequiredApprover(join_role_names(roles, role_labels, "or"), list(names)))
    return ApprovalPreview(policy, approvers, slot_roles=roles_per_vote, unsaved_requests=[approval_request])


def _build_refresh_attributes(url: str) -> dict[str, str]:
    """Return the htmx attributes of an element that renders the page again when a field in it changes."""
    return {
        "hx-post": url,
        "hx-trigger": "change",
        "hx-vals": json.dumps({"refresh": "on"}),
        "hx-target": "#content",
        "hx-select": "#content",
        "hx-swap": "outerMorph",
        "hx-sync": "#propose:replace",
        "hx-indicator": "#propose",
    }
