"""The facts and findings of a plan that are repeated in approval messages, for approvers who do not open the plan."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.db.models import QuerySet

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import Fact
from apps.core.compiled_queries import compiled_query
from apps.releases.targets import TargetStatus
from apps.releases.verification import compare_smoke_tests
from apps.rollbacks.models import Finding, Plan, Rollback
from apps.rollbacks.planning.manual_conversion import MANUAL_FINDING_CODE
from apps.rollbacks.planning.next_actions import NEXT_ACTION_FINDING_CODE
from apps.rollbacks.planning.plan_types import load_plan, parse_plan
from apps.rollbacks.planning.recent_changes import SUGGESTION_FINDING_CODE
from apps.rollbacks.planning.release_gate import GATE_FINDING_CODE
from apps.rollbacks.planning.restore_steps import FINDING_CODE as RESTORE_FINDING_CODE
from apps.rollbacks.planning.schema_changes import READ_FINDING_CODE
from apps.rollbacks.planning.schema_compatibility import UNKNOWN_FINDING_CODE
from apps.rollbacks.planning.target_check import TARGET_FINDING_PREFIX
from apps.rollbacks.planning.target_risk import RiskCode
from apps.rollbacks.states import RollbackState
from rollback_portal.sdk.shared.catalogue.histories import PIPELINE_CODE

AUTO_START_FINDING_CODE = "automatic_start_withheld"
REMARK_CODES = (
    RESTORE_FINDING_CODE,
    AUTO_START_FINDING_CODE,
    GATE_FINDING_CODE,
    SUGGESTION_FINDING_CODE,
    UNKNOWN_FINDING_CODE,
    PIPELINE_CODE,
    READ_FINDING_CODE,
    NEXT_ACTION_FINDING_CODE,
    MANUAL_FINDING_CODE,
)
NO_EVIDENCE_CODE = f"{TARGET_FINDING_PREFIX}{TargetStatus.NO_EVIDENCE}"
SMOKE_TEST_CODE = f"{TARGET_FINDING_PREFIX}smoke_test"
PER_PLAN_CODES = (NO_EVIDENCE_CODE, GATE_FINDING_CODE, MANUAL_FINDING_CODE, SMOKE_TEST_CODE)
LESSER_RISK_BY_CODE = {
    NO_EVIDENCE_CODE: RiskCode.NO_EVIDENCE,
    f"{TARGET_FINDING_PREFIX}stale": RiskCode.STALE,
    UNKNOWN_FINDING_CODE: RiskCode.SCHEMA_UNKNOWN,
    f"{TARGET_FINDING_PREFIX}{TargetStatus.UNVERIFIED}": RiskCode.UNVERIFIED,
}


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """For a request to start a run, return the requester's reason for the target, their inputs and the steps."""
    run = Rollback.objects.select_related("plan").filter(approval_request=approval_request).first()
    if run is None:  # it was replanned, and has a new request
        return []
    plan = load_plan(run)
    facts = [Fact("Reason for using this release", plan["chosen_because"])] if plan.get("chosen_because") else []
    facts += [Fact(f"Input {name}", str(value)) for name, value in run.inputs.items()]
    return [*facts, Fact("Steps", "; ".join(step["name"] for step in plan["steps"]))]


def find_schema_risk(approval_request: ApprovalRequest) -> str | None:
    """Return the entry of the request's `losses` that is a schema risk, and so loses no data."""
    if approval_request.subject_kind != "plan" or not approval_request.losses:
        return None
    canonical = Plan.objects.filter(pk=approval_request.subject_id).values_list("canonical", flat=True).first()
    return parse_plan(canonical).get("schema_risk") if canonical else None


def list_remarks(approval_request: ApprovalRequest) -> list[str]:
    """For a request to approve a plan, return the warnings about its target, schema and next actions."""
    return [finding["text"] for finding in _load_remarks(approval_request)]


def list_joint_remarks(requests: Sequence[ApprovalRequest]) -> list[str]:
    """Return the warnings to show in one message about several plans that are approved together.

    The first plan that has warnings contributes all of them. Later plans add only a warning that their rollback target
    is not known to work, or is blocked by the deploy gate, or that a step has become manual or a smoke test fails.
    """
    texts: list[str] = []
    for request in requests:
        findings = _load_remarks(request)
        has_earlier_warnings = bool(texts)
        if has_earlier_warnings:
            findings = [finding for finding in findings if finding.get("code") in PER_PLAN_CODES]
        texts += [finding["text"] for finding in findings]
    return list(dict.fromkeys(texts))


def list_smoke_test_findings(run: Rollback) -> list[Finding]:
    """While a run awaits approval, return a warning for each smoke test that fails on either of its releases.

    These are not stored with the plan, because a rerun can change the result before anyone votes.
    """
    if run.state != RollbackState.AWAITING_APPROVAL:
        return []
    rows = compare_smoke_tests(run.previous, run.target)
    return [{"level": "warning", "code": SMOKE_TEST_CODE, "text": row.text} for row in rows if row.has_failure]


def _load_remarks(approval_request: ApprovalRequest) -> list[Finding]:
    if approval_request.subject_kind != "plan":
        return []
    findings = Plan.objects.filter(pk=approval_request.subject_id).values_list("findings", flat=True).first() or []
    for run in _fetch_run(approval_request.pk):
        findings = [*findings, *list_smoke_test_findings(run)]
    warnings = [finding for finding in findings if finding["level"] != "ok"]
    return sorted((finding for finding in warnings if is_remark(finding.get("code", ""))), key=_rank_remark)


def _rank_remark(finding: Finding) -> int:
    """Put the target's lesser risks last, because a message has room for only a few remarks."""
    risk = LESSER_RISK_BY_CODE.get(finding.get("code", ""))
    return risk.rank if risk else 0


@compiled_query
def _fetch_run(request_id: UUID) -> QuerySet[Rollback]:
    return Rollback.objects.select_related("previous", "target").filter(approval_request=request_id)[:1]


def is_remark(code: str) -> bool:
    """Return True for a finding that depends on the releases or the host, and not on the playbook."""
    return code in REMARK_CODES or code.startswith(TARGET_FINDING_PREFIX)
