"""Builds the Changes and Risks of a decision panel from one plan or several. Calls no provider."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime

from django.utils import timezone

from apps.playbooks.definition import EffectKind, Operation
from apps.releases.targets import TargetStatus
from apps.releases.tracking import compare_deployments
from apps.rollbacks.advice.facets import EARLIER_VALUES, SAME_IN_BOTH, describe_schema, describe_variables
from apps.rollbacks.outcomes.commits.code_changes import CodeChanges
from apps.rollbacks.planning import formatting
from apps.rollbacks.planning.database_steps import UNRESTRICTED_ACTIONS
from apps.rollbacks.planning.effect_types import Effect, Effects
from apps.rollbacks.planning.flag_states import STATE_LABELS, FlagChange, is_flag_toggle, list_flag_changes
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.recent_changes import SUGGESTION_FINDING_CODE
from apps.rollbacks.planning.remarks import LESSER_RISK_BY_CODE
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict
from apps.rollbacks.planning.target_check import TARGET_FINDING_PREFIX
from apps.rollbacks.presenters import LoadedRun, Member, PlanReview, ReviewFinding, group_by_value
from apps.rollbacks.states import ComparisonStatus, StepKind
from apps.web.decision_panel import (
    NO_CHANGE,
    UNKNOWN,
    ChangeDetail,
    Changes,
    Facet,
    Facets,
    Link,
    Risk,
    RiskRank,
    Risks,
    Status,
    Transition,
)
from rollback_portal.sdk.durations import format_duration
from rollback_portal.text import format_count, pluralise

MAX_HEADLINE_LENGTH = 80
SENTENCE_END_RE = re.compile(r"(?<=\.) (?=[A-Z])")
ICONS = {
    EffectKind.DATA: "database",
    EffectKind.RELEASE: "undo-2",
    EffectKind.CONFIGURATION: "key-round",
    EffectKind.BUILD: "rocket",
    EffectKind.FLAGS: "flag",
    EffectKind.OTHER: "list-checks",
}
TARGET_STATUS_BY_CODE = {f"{TARGET_FINDING_PREFIX}{status}": status for status in TargetStatus}


def get_icon(effects: Effects) -> str:
    """Return the icon of a plan's most serious effect."""
    if effects.primary is None:
        return ICONS[EffectKind.OTHER]
    return "rocket" if effects.primary.operation == Operation.ROLL_FORWARD else ICONS[effects.primary.kind]


def build_changes(member: Member, *, code_changes: CodeChanges | None = None, steps_url: str = "") -> Changes:
    """Return what a run or a previewed proposal changes. Without a plan, that is unknown."""
    plan = member.plan
    if plan is None:
        return Changes(facets=Facets())
    effects = member.effects
    # What accompanies the main change gets one line, below the facets.
    leading = [effect for effect in effects.main if effect is effects.primary or effect.kind == EffectKind.RELEASE]
    seconds = sum(step["usual_seconds"] for step in plan["steps"])
    return Changes(
        transitions=tuple(row for effect in leading for row in _list_transitions(member, plan, effect)),
        facets=build_facets(member, code_changes),
        details=tuple(_describe_effect(effect) for effect in effects.main if effect not in leading),
        link=Link(format_count(len(plan["steps"]), "step"), steps_url) if steps_url else None,
        duration=format_duration(seconds),
    )


def _list_transitions(member: Member, plan: PlanDocument, effect: Effect) -> list[Transition]:
    kind = effect.kind.value
    if effect.kind == EffectKind.RELEASE:
        return [_build_release_transition(member, effect)]
    if effect.operation == Operation.RESTORE_DATA:
        return [Transition(source="Live data", target=f"Restore point: {effect.items[0].value}", kind=kind)]
    if flag_changes := _list_flag_changes(plan, effect):
        return [
            Transition(
                subject=f"`{change.name}`",
                source="" if change.is_redundant else STATE_LABELS[change.was_on],
                target=change.label if change.is_redundant else STATE_LABELS[change.is_on],
                kind=kind,
            )
            for change in flag_changes
        ]
    if effect.items and effect.kind != EffectKind.BUILD:
        return [Transition(subject=item.name, target=item.value, kind=kind) for item in effect.items]
    return [Transition(target=effect.summary, kind=kind)]


def _build_release_transition(member: Member, effect: Effect) -> Transition:
    source, target = member.source, member.target
    assert target is not None  # a plan always has one
    note = "Backend only" if effect.operation == Operation.ROLL_BACK_BACKEND else ""
    if source and source.version == target.version and source.reference != target.reference:
        is_same_release = source.release_id and source.release_id == target.release_id
        note = "(configuration only)" if is_same_release else "(another deployment)"
    statuses = (TARGET_STATUS_BY_CODE.get(finding.get("code", "")) for finding in member.findings)
    status = next(filter(None, statuses), None)
    return Transition(
        source=source.version if source else "Unknown",
        target=target.version,
        status=Status(status, "target_status") if status else None,
        note=note,
        kind=effect.kind.value,
    )


def _describe_effect(effect: Effect) -> ChangeDetail:
    if effect.items and effect.kind not in (EffectKind.BUILD, EffectKind.DATA):
        return ChangeDetail(effect.kind.value, " · ".join(f"`{item.name}` {item.value}" for item in effect.items))
    return ChangeDetail(effect.kind.value, f"{effect.summary}.")


def _list_flag_changes(plan: PlanDocument, effect: Effect) -> list[FlagChange]:
    """Return the flags that an effect sets, or nothing unless all of its steps name their flags."""
    if effect.kind != EffectKind.FLAGS:
        return []
    changes_by_step = [list_flag_changes(plan["steps"][position - 1]) for position in effect.positions]
    return [change for changes in changes_by_step for change in changes] if all(changes_by_step) else []


def build_facets(member: Member, code_changes: CodeChanges | None = None) -> Facets:
    """Return what a plan does to the code, the variables, the database and the flags."""
    plan = member.plan
    if plan is None:
        return Facets()
    effects = member.effects
    has_opaque_step = _has_opaque_step(plan, effects)
    untouched = UNKNOWN if has_opaque_step else NO_CHANGE
    has_flag_provider = "flags" in member.environment.connected_roles
    return Facets(
        code=_describe_code(effects, code_changes) or untouched,
        variables=_describe_variables(member, has_opaque_step=has_opaque_step),
        database=_describe_database(plan, effects) or untouched,
        flags=_describe_flags(plan, effects) or (untouched if has_flag_provider else None),
    )


def build_unplanned_facets(member: Member, schema_verdict: SchemaVerdict) -> Facets:
    """Return what is stored about a rollback to a selected target whose plan is blocked or not ready."""
    return Facets(variables=_compare_variables(member), database=describe_schema(schema_verdict))


def merge_facets(members: Sequence[Member]) -> Facets:
    """Return the facets of a coordinated rollback. One that differs keeps the tone of a warning."""

    def merge(candidates: Sequence[Facet | None]) -> Facet | None:
        values = [facet for facet in candidates if facet]
        if len(set(values)) <= 1:
            return next(iter(values), None)
        if UNKNOWN in values and set(values) <= {UNKNOWN, NO_CHANGE, SAME_IN_BOTH}:
            return UNKNOWN
        return Facet("Varies by environment", "warning" if any(row.tone == "warning" for row in values) else "normal")

    facets = [build_facets(member) for member in members] or [Facets()]
    has_variables = any(row.variables for row in facets)
    return Facets(
        code=merge([row.code or UNKNOWN for row in facets]),
        variables=merge([row.variables or UNKNOWN for row in facets]) if has_variables else None,
        database=merge([row.database or UNKNOWN for row in facets]),
        flags=merge([row.flags for row in facets]),
    )


def _has_opaque_step(plan: PlanDocument, effects: Effects) -> bool:
    """Return whether a manual step, workflow, request or command could change more than the plan states."""
    for step in plan["steps"]:
        is_free_form = step["kind"] == StepKind.MANUAL and "unavailable_reason" not in step
        if is_free_form and not step.get("restores"):
            return True
    # The steps of a restore or a flag change declare what they act on.
    undeclared = (effect for effect in effects if effect.kind not in (EffectKind.DATA, EffectKind.FLAGS))
    for effect in undeclared:
        for step in (plan["steps"][position - 1] for position in effect.positions):
            if step.get("action") in UNRESTRICTED_ACTIONS:
                return True
            if effect.operation == Operation.RUN_STEPS and step.get("changes_release"):
                return True
    return False


def _describe_code(effects: Effects, code_changes: CodeChanges | None) -> Facet | None:
    if effects.find(EffectKind.BUILD) and not effects.release:
        return Facet("New build")
    if effects.release is None:
        return None
    is_same_commit = code_changes is not None and code_changes.status == ComparisonStatus.SAME_COMMIT
    if is_same_commit or effects.release.operation == Operation.ROLL_BACK_CONFIGURATION:
        return NO_CHANGE
    if code_changes and code_changes.ranges:
        clauses = [f"{row['verb']} {format_count(row['total'], 'commit')}" for row in code_changes.ranges]
        return Facet(", ".join(clauses).capitalize())
    return Facet("Replaced")


def _describe_variables(member: Member, *, has_opaque_step: bool) -> Facet | None:
    effects = member.effects
    if effect := effects.find(EffectKind.CONFIGURATION):
        return Facet(f"Reverts {len(effect.items)}" if effect.items else "Reverts all")
    if effects.release and effects.release.operation == Operation.ROLL_BACK_CONFIGURATION:
        return EARLIER_VALUES
    if effects.find(EffectKind.BUILD):
        return UNKNOWN  # a new build reads the current variables
    if effects.release is None:
        return UNKNOWN if has_opaque_step else NO_CHANGE
    facet = _compare_variables(member)
    if has_opaque_step and facet == SAME_IN_BOTH:
        return Facet(f"{SAME_IN_BOTH.text}, but a step may change them")
    return facet


def _compare_variables(member: Member) -> Facet | None:
    """At most one query."""
    source, target = member.source, member.target
    return describe_variables(compare_deployments(target, source)) if source and target else None


def _describe_database(plan: PlanDocument, effects: Effects) -> Facet | None:
    impact = formatting.describe_database_impact(plan)
    if impact != formatting.DATABASE_NOT_CHANGED:
        return Facet(impact.label, "warning" if impact.mark == "warn" else "normal")
    ships_code = any(row.kind == EffectKind.BUILD or row.operation == Operation.ROLL_FORWARD for row in effects)
    return UNKNOWN if ships_code else None  # new code can run migrations


def _describe_flags(plan: PlanDocument, effects: Effects) -> Facet | None:
    flag_effects = [effect for effect in effects if effect.kind == EffectKind.FLAGS]
    changes_by_effect = [_list_flag_changes(plan, effect) for effect in flag_effects if not _is_empty(plan, effect)]
    if not changes_by_effect:
        return None
    if not all(changes_by_effect):
        return Facet("Changed by this plan")
    changes = [change for effect_changes in changes_by_effect for change in effect_changes]
    states = {change.is_on for change in changes}
    verb = "Changes" if len(states) > 1 else f"Turns {STATE_LABELS[states.pop()].lower()}"
    return Facet(f"{verb} {len({change.name for change in changes})}")


def _is_empty(plan: PlanDocument, effect: Effect) -> bool:
    """Return whether the effect's steps toggle an empty list of flags, as for a release that reported none."""
    steps = [plan["steps"][position - 1] for position in effect.positions]
    return all(is_flag_toggle(step) and not step["parts"] for step in steps)


def build_risks(
    review: PlanReview,
    *,
    loss_window_start: datetime | None = None,
    extra: Sequence[Risk] = (),
    is_partial: bool = False,
) -> Risks:
    """Return the risks of the plans, without checkboxes. `extra` are those that depend on the page or the viewer.

    `is_partial` means that a proposal has an environment that is not among the members.
    """
    are_planned = all(isinstance(row, LoadedRun) or row.is_complete for row in review.members)
    is_complete = bool(review.members) and are_planned and not is_partial
    items = [
        *_list_losses(review, loss_window_start),
        *_list_irreversible_steps(review),
        *(Risk(RiskRank.WARNING, item.text, accept_value=item.value) for item in review.risks),
        *_list_downtime(review),
        *(_build_finding_risk(finding) for finding in sorted(review.warnings, key=_rank_finding)),
        *extra,
    ]
    if precautions := review.precautions:
        items.append(build_precautions_risk(precautions))
    if not is_complete:
        detail = "Any that is found when you submit is shown to you first."
        items.insert(0, Risk(RiskRank.WARNING, "The full data loss is not known yet.", detail, code="loss_unknown"))
    changes_data = any(member.effects.find(EffectKind.DATA) for member in review.members)
    is_lossless = is_complete and not changes_data and not any(risk.rank <= RiskRank.IRREVERSIBLE for risk in items)
    return Risks(
        tuple(items), summary="The plan lists no data loss." if is_lossless else "", is_partial=not is_complete
    )


def build_precautions_risk(precautions: Sequence[str]) -> Risk:
    headline = f"Check {pluralise(len(precautions), 'this prerequisite', 'these prerequisites')} yourself."
    return Risk(RiskRank.WARNING, headline, " ".join(map(formatting.as_sentence, precautions)), code="precautions")


def _list_losses(review: PlanReview, window_start: datetime | None) -> Iterator[Risk]:
    previews = {item.value["loses"]: item.value for item in review.destructive_previews}
    losses = review.losses
    for item in losses:
        detail = ""
        preview = previews.get(item.value)
        if preview and preview["window"] is not None:
            window = format_duration(preview["window"])
            detail = f"The data loss window was {window} at planning time. It grows until the step starts."
            if preview["can_undo"]:
                detail += f" {preview['safety_copy']}"
        elif window_start and item is losses[-1]:  # a statement can name another start, so only give the fact
            detail = f"Reverts releases since {timezone.localtime(window_start):%-d %b, %H:%M %Z}."
        yield Risk(RiskRank.DATA_LOSS, item.text, detail, accept_value=item.value)


def _list_irreversible_steps(review: PlanReview) -> Iterator[Risk]:
    for item in review.destructive_previews:
        preview = item.value
        if preview["can_undo"]:
            continue
        sentences = [] if preview["interruptible"] else [f"It cannot be interrupted once sent to {preview['by']}."]
        sentences.append(f"Backup: {formatting.as_sentence(preview['safety_copy'])}")
        support = preview["support"]
        is_support_url = support.startswith("https://")
        if support and not is_support_url:
            sentences.append(f"{preview['by']} support: {support}")
        yield Risk(
            RiskRank.IRREVERSIBLE,
            f"Step {preview['position']} ({preview['name']}) cannot be undone{item.suffix}.",
            " ".join(sentences),
            link=Link(f"{preview['by']} support", support) if is_support_url else None,
            code="irreversible",
        )


def _list_downtime(review: PlanReview) -> Iterator[Risk]:
    for item in group_by_value(review.members, lambda member: [effect.operation for effect in member.effects]):
        if item.value == Operation.MAINTENANCE:
            yield Risk(RiskRank.DOWNTIME, f"The run takes the service offline{item.suffix}.", code="downtime")


def _rank_finding(finding: ReviewFinding) -> int:
    """Put advice against the whole plan first, and the target's lesser risks last."""
    if finding.code == SUGGESTION_FINDING_CODE:
        return -1
    lesser_risk = LESSER_RISK_BY_CODE.get(finding.code)
    return lesser_risk.rank if lesser_risk else 0


def _build_finding_risk(finding: ReviewFinding) -> Risk:
    """Return a finding as a risk, with its first sentence as the headline if that is short."""
    risk = Risk(RiskRank.BLOCKER if finding.level == "stop" else RiskRank.WARNING, code=finding.code)
    first, *rest = SENTENCE_END_RE.split(finding.text, maxsplit=1)
    if len(first) > MAX_HEADLINE_LENGTH or first.count("`") % 2:  # never split inside a code span
        return replace(risk, detail=finding.text)
    return replace(risk, headline=first, detail="".join(rest))
