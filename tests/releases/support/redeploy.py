"""Helpers shared by `test_redeploy.py` and related tests."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.deployments.models import Environment
from apps.releases.gate import redeployment

CAUSE = {"root_cause": "The signing key was read twice.", "evidence": "Fixed in 4be1; tests 812 to 815 added."}


def request_redeploy(environment: Environment, by: Person, version: str = "v3") -> ApprovalRequest:
    """Request approval to deploy `version` after a rollback, with a sample root cause and evidence."""
    return redeployment.request_redeployment(environment, by=by, version=version, **CAUSE)


def cast_vote(approval_request: ApprovalRequest, by: Person, decision: str = "approve") -> None:
    questions.cast_vote(approval_request, Ballot(decision, approval_request.content_hash), by=by)
