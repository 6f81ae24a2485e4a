"""The decision panel of the form that proposes a single run."""

from __future__ import annotations

from dataclasses import replace

from apps.playbooks.definition import EffectKind, Operation
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.outcomes.commits.code_changes import find_code_changes
from apps.rollbacks.planning.recent_changes import SUGGESTION_FINDING_CODE, Suggestion
from apps.rollbacks.planning.target_risk import RiskCode, TargetRisk
from apps.rollbacks.states import ComparisonStatus
from apps.rollbacks.views.plan_decision import ICONS, build_changes, get_icon
from apps.web.decision_panel import Changes, Facet, Header, Link, Risk, RiskRank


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
    if (
        code_changes
        and code_changes.status in (ComparisonStatus.LOADING, ComparisonStatus.NOT_FETCHED)
        and changes.facets
    ):
        # The form loads the commits below the panel, which must not go on calling them unknown.
        changes = replace(changes, facets=replace(changes.facets, code=Facet("See the commits below")))
    if not shows_target:
        return changes
    return replace(changes, transitions=tuple(row for row in changes.transitions if row.kind != EffectKind.RELEASE))


def list_selection_risks(
    preview: ProposalPreview, contrary_suggestion: Suggestion | None, target_risk: TargetRisk | None
) -> list[Risk]:
    """Return what speaks against the selection, which is known even if it cannot be planned."""
    risks = []
    if contrary_suggestion:
        headline, reason = f"{contrary_suggestion.title}.", contrary_suggestion.reason
        risks.append(Risk(RiskRank.WARNING, headline, reason, code=SUGGESTION_FINDING_CODE))
    # A plan states an unknown schema in other words, and with the reason. It lists each mismatch as a risk to accept.
    is_in_plan = preview.plan and target_risk and target_risk.code in (RiskCode.SCHEMA_UNKNOWN, RiskCode.MISMATCH)
    if target_risk and not target_risk.repeats_status and not is_in_plan:
        risks.append(Risk(RiskRank.WARNING, detail=target_risk.message, code=target_risk.code))
    return risks
