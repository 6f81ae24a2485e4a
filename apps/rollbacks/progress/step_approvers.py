"""Who has approved a run's steps, and who still must."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.utils.text import capfirst

from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.views import CARD_PREFETCHES, build_card, build_preview_card
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approval_rules import build_requests_for_terms, get_step_terms
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.states import FINAL_STATES, StepApprovalState

REQUESTED_STATES = frozenset({StepApprovalState.ASKED, StepApprovalState.GRANTED})


def list_step_cards(rollback: Rollback, plan: PlanDocument, steps: Sequence[Step]) -> list[dict[str, Any]]:
    """Return a card for each granted or open request about a step, then for each approval that is still ahead."""
    cards = _list_requested_cards(rollback, steps) if rollback.approved_at else []
    if rollback.state in FINAL_STATES:
        return cards
    requested = {step.position for step in steps if step.is_done or step.approval_state in REQUESTED_STATES}
    terms = get_step_terms([spec for spec in plan["steps"] if spec["position"] not in requested])
    unsaved_requests = build_requests_for_terms(rollback.environment, rollback.requester, list(terms.values()))
    for label, unsaved_request in zip(terms, unsaved_requests, strict=True):
        cards.append({**build_preview_card(unsaved_request), "label": label})
    return cards


def _list_requested_cards(rollback: Rollback, steps: Sequence[Step]) -> list[dict[str, Any]]:
    approval_requests = ApprovalRequest.objects.filter(
        organisation_id=rollback.organisation_id,
        subject_kind="step",
        subject_id__in=[str(step.pk) for step in steps],
        state__in=[ApprovalState.OPEN, ApprovalState.GRANTED],
    ).order_by("requested_at")
    subject_suffix = f" ({rollback.service.name} {rollback.environment.name})"
    cards = []
    for approval_request in approval_requests.select_related("requester").prefetch_related(*CARD_PREFETCHES):
        label = approval_request.title.removeprefix(f"{rollback.reference}, ").removesuffix(subject_suffix)
        cards.append({**build_card(approval_request), "label": capfirst(label)})
    return cards
