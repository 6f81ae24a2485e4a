"""Previews who must approve a proposal: its start, and each step that needs approval."""

from __future__ import annotations

from typing import Any

from apps.accounts.permission_codes import PROPOSE
from apps.approvals.requests import list_approval_blockers
from apps.approvals.views import build_preview_card
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.planning.approval_rules import build_requests_for_terms, get_step_terms


def list_approval_cards(preview: ProposalPreview) -> list[dict[str, Any]]:
    """Return the card of the start, then those of the steps. Without a plan, they are predicted from the playbook."""
    if preview.draft:
        step_terms = list(get_step_terms(preview.draft.steps).items())
    else:
        step_terms = [(f"Step “{name}”", policy.as_plan()) for name, policy in preview.assessment.named_step_policies]
    labels, terms = zip(("", preview.policy.as_plan()), *step_terms, strict=True)
    unsaved_requests = build_requests_for_terms(preview.environment, preview.requester, terms)
    if not preview.incident._state.adding:  # a new incident is not saved until the form is submitted
        unsaved_requests[0].incident = preview.incident
    blockers = [""] * len(terms)
    if not preview.draft and not preview.may_use_break_glass:  # a plan reports its own blockers
        blockers = list_approval_blockers(unsaved_requests, PROPOSE, "propose")
    return [
        {**build_preview_card(unsaved_request, blocker), "label": label}
        for label, unsaved_request, blocker in zip(labels, unsaved_requests, blockers, strict=True)
    ]
