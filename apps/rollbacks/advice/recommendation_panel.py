"""Presents a diagnosis as a decision panel. It shows only what is stored, and leaves the rest to the proposal."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from django.urls import reverse

from apps.deployments.models import Deployment
from apps.playbooks.definition import EffectKind
from apps.releases.tracking import compare_deployments
from apps.rollbacks.advice.buttons import find_button, find_flag_remedy
from apps.rollbacks.advice.facets import (
    CHANGED_BY_PLAYBOOK,
    EARLIER_VALUES,
    describe_differences,
    describe_schema,
    describe_variables,
)
from apps.rollbacks.advice.remedies import Remedy
from apps.rollbacks.advice.why import build_why
from apps.rollbacks.diagnosis import Advice, Diagnosis, Recommendation
from apps.rollbacks.planning import RecommendedRollback, RiskCode, SuggestedAction
from apps.rollbacks.planning.schema_changes import format_names
from apps.web.decision_panel import (
    NO_CHANGE,
    UNKNOWN,
    Action,
    Changes,
    DecisionPanel,
    Facet,
    Facets,
    Header,
    Risk,
    RiskRank,
    Risks,
    Status,
    Transition,
)
from rollback_portal.text import format_count, join_names, pluralise

RECOMMENDATION_PANEL_ID = "next-step"
RECOMMENDATION_CAPTION = "Recommended next step"
MAX_NAMED_FLAGS = 2
UNKNOWN_LOSS_TEXT = "The plan lists all data loss before you submit it."
DEFAULT_ICON = "search"
ADVICE_ICONS = {
    Advice.UNDO: "rotate-ccw",
    Advice.REVIEW_WORSE_OUTCOME: "triangle-alert",
    Advice.FOLLOW_RUN: "list-checks",
    Advice.MONITOR: "activity",
    Advice.AWAIT_OUTCOME: "clock",
    Advice.DEPLOY_FIX: "rocket",
    Advice.AWAIT_VERIFICATION: "clock",
    Advice.CONFIRM_RECOVERY: "activity",
    Advice.RESTORE_CONFIGURATION: "key-round",
    Advice.REVIEW_RISKS: "triangle-alert",
    Advice.ROLL_BACK: "undo-2",
}
SUGGESTION_ICONS = {
    SuggestedAction.RESTORE_CONFIGURATION: "key-round",
    SuggestedAction.FIX_DEPENDENCY: "server",
    SuggestedAction.FIX_TLS_OR_DNS: "globe",
    SuggestedAction.REPAIR_SCHEMA: "database",
    SuggestedAction.TURN_OFF_FLAGS: "flag",
    SuggestedAction.UNDO_ROLLBACK: "rotate-ccw",
    SuggestedAction.CONFIRM_RECOVERY: "activity",
}


def build_recommendation_panel(
    diagnosis: Diagnosis, proposal_url: str, list_remedies: Callable[[], Sequence[Remedy]]
) -> DecisionPanel:
    """Return the panel of a diagnosis that has a recommendation. It is internal, and checks no permission."""
    recommendation = diagnosis.recommendation
    assert recommendation is not None
    button = find_button(diagnosis, proposal_url, list_remedies)
    panel = DecisionPanel(
        id=RECOMMENDATION_PANEL_ID,
        header=Header(
            icon=ADVICE_ICONS.get(recommendation.advice, DEFAULT_ICON),
            title=recommendation.title,
            caption=RECOMMENDATION_CAPTION,
        ),
        why=build_why(diagnosis, recommendation.explanation),
        primary=Action(button.label, url=button.url) if button else None,
    )
    if recommendation.is_about_run or diagnosis.is_proposal_next or recommendation.advice is Advice.MONITOR:
        return panel
    if recommendation.is_rollback:
        return _describe_rollback(panel, diagnosis, recommendation)
    panel = replace(panel, secondary=(Action("Roll back", url=proposal_url, icon="undo-2"),))
    if recommendation.advice is Advice.DEPLOY_FIX and button is None:  # the form also lists unregistered builds
        url = reverse("rollbacks:roll_forward", args=[diagnosis.environment.pk])
        panel = replace(panel, secondary=(*panel.secondary, Action("Roll forward", url=url)))
    if recommendation.advice is Advice.FOLLOW_SUGGESTION:
        return _describe_suggestion(panel, diagnosis, list_remedies)
    return _describe_other_advice(panel, diagnosis, recommendation)


def _describe_other_advice(panel: DecisionPanel, diagnosis: Diagnosis, recommendation: Recommendation) -> DecisionPanel:
    service_url = reverse("releases:service", args=[diagnosis.environment.service.slug])
    match recommendation.advice:
        case Advice.REVIEW_RISKS:
            mismatch = Risk(RiskRank.WARNING, detail=diagnosis.target_mismatch, code=RiskCode.MISMATCH)
            return replace(
                _add_rollback(panel, diagnosis, mismatch),
                why=build_why(diagnosis, diagnosis.changes.suggestion.reason),
                note="The target does not fit how the server is set up. Deal with that before you roll back.",
            )
        case Advice.DEPLOY_FIX if diagnosis.objection is None and (conflict := diagnosis.choice.schema_conflict):
            why = build_why(diagnosis, conflict.earlier_failure or conflict.risk.message)
            return replace(panel, why=why, note=conflict.advice)
        case Advice.CONFIRM_RECOVERY if diagnosis.health.has_problem:  # a changed page is accepted there
            return replace(panel, primary=Action("View service", url=service_url))
        case Advice.NO_TARGET if diagnosis.choice.candidate is None:
            return replace(panel, primary=Action("Select a known-good release", url=service_url))
    return panel


def _describe_suggestion(
    panel: DecisionPanel, diagnosis: Diagnosis, list_remedies: Callable[[], Sequence[Remedy]]
) -> DecisionPanel:
    action = diagnosis.changes.suggestion.action
    panel = replace(panel, header=replace(panel.header, icon=SUGGESTION_ICONS.get(action, DEFAULT_ICON)))
    match action:
        case SuggestedAction.TURN_OFF_FLAGS:
            return _describe_flags(panel, diagnosis, find_flag_remedy(list_remedies()))
        case SuggestedAction.RESTORE_CONFIGURATION:
            note = "No earlier configuration is known to be good and available. Correct it at the host."
            return replace(panel, note=note)
        case SuggestedAction.UNDO_ROLLBACK:
            return replace(panel, secondary=())
    return panel


def _describe_flags(panel: DecisionPanel, diagnosis: Diagnosis, remedy: Remedy | None) -> DecisionPanel:
    flags, suspect = diagnosis.changes.suggestion.flags, diagnosis.suspect
    assert suspect is not None  # it added the flags
    names = join_names(flags) if len(flags) <= MAX_NAMED_FLAGS else format_count(len(flags), "flag")
    noun = pluralise(len(flags), "this flag", "these flags")
    # Only a plan shows what a playbook's other steps change.
    untouched = NO_CHANGE if remedy and remedy.kinds == (EffectKind.FLAGS,) else UNKNOWN
    facets = Facets(code=untouched, variables=untouched, database=untouched, flags=Facet(f"Turns off {len(flags)}"))
    transitions = tuple(Transition(subject=f"`{flag}`", target="Off") for flag in flags)
    return replace(
        panel,
        header=replace(panel.header, title=f"Turn off {names} on {diagnosis.environment}"),
        why=build_why(diagnosis, f"{suspect.version} added {noun}."),
        changes=Changes(transitions=transitions, facets=facets if remedy else None),
        risks=Risks(summary=UNKNOWN_LOSS_TEXT) if remedy else None,
        note="A rollback is unlikely to help, because the code did not change."
        + ("" if remedy else f" No available playbook turns off {format_names(flags)}."),
    )


def _describe_rollback(panel: DecisionPanel, diagnosis: Diagnosis, recommendation: Recommendation) -> DecisionPanel:
    recommended, conflict = diagnosis.choice.recommended, diagnosis.choice.schema_conflict
    assert recommended is not None
    title, explanation = panel.header.title, diagnosis.changes.suggestion.reason
    if recommendation.advice is Advice.ROLL_BACK:
        title = f"Roll back {diagnosis.environment} to {recommended.target.deployment.version}"
    if conflict:  # Risks shows that of the recommended target by itself
        explanation = conflict.advice if recommended.risk == conflict.risk else conflict.explanation
    panel = replace(panel, header=replace(panel.header, title=title), why=build_why(diagnosis, explanation))
    return _add_rollback(panel, diagnosis)


def _add_rollback(panel: DecisionPanel, diagnosis: Diagnosis, mismatch: Risk | None = None) -> DecisionPanel:
    """Add the Changes and Risks of the recommended rollback."""
    recommended = diagnosis.choice.recommended
    assert recommended is not None
    target, eligibility = recommended.target, recommended.target.eligibility
    source = diagnosis.environment.rollback_source(target.deployment)
    status = Status(eligibility.status, "target_status", eligibility.label)
    transition = Transition(
        source=source.version if source else "Unknown",
        target=target.deployment.version,
        status=Status("warn", "finding", eligibility.label) if eligibility.skipped_label else status,
        note="(earlier configuration)" if target.restores_configuration else "",
    )
    risks = [risk for risk in _iter_risks(recommended, source) if mismatch is None or risk.code != mismatch.code]
    return replace(
        panel,
        changes=Changes(transitions=(transition,), facets=_build_facets(diagnosis, recommended, source)),
        risks=Risks((mismatch, *risks) if mismatch else tuple(risks), summary=UNKNOWN_LOSS_TEXT),
    )


def _iter_risks(recommended: RecommendedRollback, source: Deployment | None) -> Iterator[Risk]:
    target, risk = recommended.target, recommended.risk
    losses = source.losses if source and not target.is_configuration_only else ()
    yield from (Risk(RiskRank.DATA_LOSS, str(loss)) for loss in losses)
    if risk and not risk.repeats_status:
        rank = RiskRank.WARNING if risk.level == "warn" else RiskRank.NOTE
        yield Risk(rank, detail=risk.message, code=risk.code)
    message = risk.message if risk else ""
    if target.state != "usable" and target.usable_reason not in message:
        yield Risk(RiskRank.NOTE, detail=target.usable_reason)
    if target.staleness not in message:
        yield Risk(RiskRank.NOTE, detail=target.staleness)


def _build_facets(diagnosis: Diagnosis, recommended: RecommendedRollback, source: Deployment | None) -> Facets:
    """Variables and flags state how the releases differ, because the playbook decides what happens to them."""
    database = _describe_database(recommended)
    if source is None:
        return Facets(database=database)
    target = recommended.target.deployment
    change = diagnosis.changes.suspect_change
    if change is None or (change.previous, diagnosis.suspect) != (target, source):
        change = compare_deployments(target, source)
    code = Facet(f"Reverts to `{target.commit[:7]}`" if target.commit else "Earlier build")
    new_flags = set(source.flags) - set(target.flags)
    return Facets(
        code=code if change.is_build_changed else NO_CHANGE,
        variables=EARLIER_VALUES if recommended.target.restores_configuration else describe_variables(change),
        database=database,
        flags=describe_differences(len(new_flags)) if new_flags else UNKNOWN,
    )


def _describe_database(recommended: RecommendedRollback) -> Facet:
    if recommended.repairs_schema:
        return Facet("Repairs the schema", "warning")
    return CHANGED_BY_PLAYBOOK if recommended.playbook else describe_schema(recommended.schema_verdict)
