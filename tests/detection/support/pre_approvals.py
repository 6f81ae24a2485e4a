"""Helpers shared by `test_pre_approvals.py` and related tests."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from apps.detection.models import Proposal, Watch
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.rollbacks import proposals
from apps.timeline.audit_log import SYSTEM


def declare_incident(scenario: Any) -> Incident:
    location = {"service": scenario.environment.service, "environment": scenario.environment}
    return lifecycle.declare(scenario.organisation, by=SYSTEM, title="It fails", severity="P1", **location)


def create_proposal(scenario: Any, watch: Watch, pre_approval: Any) -> Proposal:
    """Return an automatic rollback proposal that could start under the pre-approval."""
    incident = declare_incident(scenario)
    proposal_input, draft = proposals.prepare(
        incident, by=scenario.rae, revision=pre_approval.revision, target=scenario.good, inputs={}, automatic=True
    )
    with transaction.atomic():
        rollback = proposals.propose(proposal_input, draft)
        return Proposal.objects.create(
            organisation=scenario.organisation,
            watch=watch,
            release=scenario.bad,
            rollback=rollback,
            pre_approval=pre_approval,
        )
