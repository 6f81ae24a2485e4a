"""The findings of a plan that are repeated in approval messages, for approvers who do not open the plan."""

from __future__ import annotations

from apps.approvals.models import ApprovalRequest
from apps.rollbacks.models import Plan
from apps.rollbacks.planning.schema_changes import READ_FINDING_CODE
from apps.rollbacks.planning.schema_compatibility import UNKNOWN_FINDING_CODE
from apps.rollbacks.planning.target_check import TARGET_FINDING_PREFIX


def list_remarks(approval_request: ApprovalRequest) -> list[str]:
    """For a request to approve a rollback plan, return the plan's warnings about its target release and schema."""
    if approval_request.subject_kind != "plan":
        return []
    findings = Plan.objects.filter(pk=approval_request.subject_id).values_list("findings", flat=True).first() or []
    warnings = [finding for finding in findings if finding["level"] != "ok"]
    return [finding["text"] for finding in warnings if is_about_releases(finding.get("code", ""))]


def is_about_releases(code: str) -> bool:
    """Return True for a finding that depends on the releases and not on the playbook."""
    return code in (UNKNOWN_FINDING_CODE, READ_FINDING_CODE) or code.startswith(TARGET_FINDING_PREFIX)
