"""Treats a repeated submission of a proposal form as one proposal."""

from __future__ import annotations

from django.db import transaction

from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.proposals.proposing import propose
from apps.web import double_submit


@transaction.atomic
def propose_deduplicated(proposal_input: ProposalInput, draft: PlanDraft) -> Rollback:
    """Propose from a form. An identical proposal within seconds is a double submit and returns the first."""
    window_start = double_submit.lock_submissions(proposal_input.requester)
    recent_runs = Rollback.objects.filter(requester=proposal_input.requester, proposed_at__gt=window_start)
    duplicates = recent_runs.remedies().filter(
        group=None,
        incident=proposal_input.incident,
        environment=proposal_input.environment,
        target=proposal_input.target,
        revision=proposal_input.revision,
        inputs=dict(proposal_input.inputs),
    )
    for duplicate in duplicates.list_open():
        plan = load_plan(duplicate)
        options = (plan.get("repair_schema", False), plan.get("restore_database", False), plan.get("skip_hooks", False))
        if options == (proposal_input.repair_schema, proposal_input.restore_database, proposal_input.skip_hooks):
            return duplicate
    return propose(proposal_input, draft, review_first=True)
