"""The decision panel of the form that proposes a single run."""

from __future__ import annotations

from dataclasses import replace

from apps.playbooks.definition import EffectKind, Operation
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.outcomes.commits.code_changes import find_code_changes
from apps.rollbacks.planning.recent_changes import RecentChanges
from apps.rollbacks.planning.target_risk import RiskCode, TargetRisk
from apps.rollbacks.views.plan_decision import ICONS, build_changes, get_icon
from apps.web.decision_panel import Changes, Header, Link, Risk, RiskRank


def build_header(preview: ProposalPreview, title: str, operation: Operation) -> Header:
    """`operation` is the playbook's most serious one, which is known before there is a plan."""
    predicted_icon = "rocket" if preview.definition.kind == "forward" else ICONS[operation.kind]
    icon = get_icon(preview.effects) if preview.plan else predicted_icon
    link = Link("Change playbook", "#playbook")
    return Header(icon=icon, title=title, caption=preview.definition.name, link=link)


def build_proposed_changes(preview: ProposalPreview, *, shows_target: bool) -> Changes:
    """With `shows_target`, the form itself shows the two releases, beside the menu of targets."""
    source, target = preview.source, preview.target
    code_changes = find_code_changes(source, target) if source and target and preview.effects.release else None
    changes = build_changes(preview, code_changes=code_changes)
    if not shows_target:
        return changes
    return replace(changes, transitions=tuple(row for row in changes.transitions if row.kind != EffectKind.RELEASE))


def list_cautions(preview: ProposalPreview, changes: RecentChanges) -> list[str]:
    """Return the fact that speaks against the selected rollback, which its plan will store."""
    changes = changes.with_replacement(preview.environment)
    if preview.target is None:
        return [changes.caution.text] if changes.caution else []
    return list(filter(None, [changes.describe_caution(preview.target, preview.source)]))


def list_target_risks(preview: ProposalPreview, target_risk: TargetRisk | None) -> list[Risk]:
    """Return the selected target's risk, which is known even if it cannot be planned."""
    # A plan states an unknown schema in other words, and with the reason. It lists each mismatch as a risk to accept.
    is_in_plan = preview.plan and target_risk and target_risk.code in (RiskCode.SCHEMA_UNKNOWN, RiskCode.MISMATCH)
    if target_risk is None or target_risk.repeats_status or is_in_plan:
        return []
    return [Risk(RiskRank.WARNING, detail=target_risk.message, code=target_risk.code)]
