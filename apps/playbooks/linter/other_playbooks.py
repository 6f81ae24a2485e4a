"""Lint rules for consistency between an organisation's published playbooks.

Only playbooks of the same kind that can apply to the same service are compared.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.guidance import DecisionRule, Trigger
from apps.playbooks.definition.labelled_text import format_message, name_role, quote_field
from apps.playbooks.definition.playbook import (
    DEFAULT_APPROVALS,
    SEVERITIES,
    ActionStep,
    Approvals,
    ChecklistItem,
    Definition,
)
from apps.playbooks.definition.vocabulary import RollbackScope
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.linter.findings import Finding, warning
from apps.playbooks.matrix.matrix import rules_overlap, services_overlap
from rollback_portal.sdk.contract import Risk
from rollback_portal.text import format_count

FOLLOW_UP_TASK_PATTERNS = {
    "post-mortem": re.compile(r"\b(?:post-?\s?mortem|incident review|retrospective)\b", re.IGNORECASE),
    "incident summary": re.compile(r"\b(?:post-)?incident (?:summary|report)\b", re.IGNORECASE),
    "root cause analysis": re.compile(r"\broot[- ]cause analysis\b|\bfind the root cause\b|\bRCA\b", re.IGNORECASE),
}
PREPARATION_VERB_RE = re.compile(r"(?:schedule|plan|invite|prepare|read|link|follow)\b", re.IGNORECASE)


def iter_peer_playbooks(definition: Definition, catalogue: Catalogue) -> Iterator[Definition]:
    """Yield the other published playbooks of the same kind whose services overlap with this one's."""
    playbooks = catalogue.context.playbooks or {}  # an unpublished playbook maps to None
    for slug, peer in playbooks.items():
        if peer is None or slug == definition.slug or peer.kind is not definition.kind:
            continue
        if services_overlap(definition.applies_to.services, peer.applies_to.services):
            yield peer


def check_thresholds_consistent(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if another playbook that rolls back the same kind of thing, such as data, triggers at another threshold."""
    peer_triggers_by_signal: dict[str, list[tuple[Trigger, Definition]]] = {}
    for peer in iter_peer_playbooks(definition, catalogue):
        if definition.triggers and _get_rollback_scope(peer) is _get_rollback_scope(definition):
            for peer_trigger in peer.triggers:
                signal = _normalise_signal(peer_trigger)
                peer_triggers_by_signal.setdefault(signal, []).append((peer_trigger, peer))

    for index, trigger in enumerate(definition.triggers):
        candidates = peer_triggers_by_signal.get(_normalise_signal(trigger), [])
        for peer_trigger, peer in candidates:
            if not _thresholds_conflict(trigger, peer_trigger):
                continue
            message = (
                f"The threshold is {_format_threshold(trigger)} here, "
                f"but {_format_threshold(peer_trigger)} in “{peer.name}”."
            )
            advice = format_message("Use the same threshold, or set {} to mark one as a warning.", quote_field("level"))
            fingerprint = [peer.slug, _get_threshold(peer_trigger)]  # if this changes, the warning is a new one
            yield warning("limits_disagree", f"triggers[{index}]", message, advice, subject=fingerprint)
            break  # one warning per trigger


def _get_rollback_scope(definition: Definition) -> RollbackScope:
    return definition.recovery.scope if definition.recovery else RollbackScope.APPLICATION


def _thresholds_conflict(trigger: Trigger, other: Trigger) -> bool:
    """Return True if two triggers of one level differ in threshold or window. The caller matches their signals."""
    is_measured = trigger.signal != ""  # otherwise the trigger is only descriptive text
    both_absolute = trigger.above is not None and other.above is not None
    both_relative = trigger.above_baseline_percent is not None and other.above_baseline_percent is not None
    are_comparable = is_measured and trigger.level == other.level and (both_absolute or both_relative)
    return are_comparable and _get_threshold(trigger) != _get_threshold(other)


def _get_threshold(trigger: Trigger) -> tuple[float | None, ...]:
    """Return the trigger's absolute threshold, relative threshold and windows."""
    relative = trigger.above_baseline_percent if trigger.above is None else None
    return trigger.above, relative, trigger.for_minutes or None, trigger.within_minutes or None


def _normalise_signal(trigger: Trigger) -> str:
    return re.sub(r"[\W_]+", "_", trigger.signal.casefold())


def _format_threshold(trigger: Trigger) -> str:
    """Format a trigger's threshold and window: "above 5 for 10 min"."""
    threshold = (
        f"above {trigger.above:g}" if trigger.above is not None else f"{trigger.above_baseline_percent}% above baseline"
    )
    duration = f" for {trigger.for_minutes} min" if trigger.for_minutes else ""
    window = f" within {trigger.within_minutes} min" if trigger.within_minutes else ""
    return threshold + duration + window


def check_approvals_consistent(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if an approval could be bypassed by choosing another playbook for the same actions or kind of incident."""
    for peer in iter_peer_playbooks(definition, catalogue):
        if _uses_default_approvals(definition) or _uses_default_approvals(peer):
            continue  # generic playbooks keep the default approvals, and are not compared
        risky_actions = _get_risky_actions(definition, catalogue)
        has_same_actions = bool(risky_actions) and risky_actions == _get_risky_actions(peer, catalogue)
        for severity in SEVERITIES:
            if finding := _compare_approvals(definition, peer, severity, catalogue, has_same_actions=has_same_actions):
                yield finding
                break  # one warning per peer


def _compare_approvals(
    definition: Definition, peer: Definition, severity: str, catalogue: Catalogue, *, has_same_actions: bool
) -> Finding | None:
    """Return a warning if two interchangeable playbooks need different approvals at this severity."""
    own_rule = definition.approvals_for(severity)
    peer_rule = peer.approvals_for(severity)
    only_one_needs_approval = own_rule.needs_no_approval != peer_rule.needs_no_approval
    shared_decision_rule = (
        _find_overlapping_recommendation(definition, peer, severity) if only_one_needs_approval else None
    )

    if shared_decision_rule:  # both are recommended for the same incident, so approval can be avoided
        context = f"For “{shared_decision_rule.issue}”"
    elif has_same_actions and not _have_same_approvers(own_rule, peer_rule):
        context = "For the same steps"
    else:
        return None

    own_approvers, peer_approvers = (_format_approvers(rule, catalogue) for rule in (own_rule, peer_rule))
    message = format_message(
        "{} at {}, {} here, but {} in “{}”.", context, severity, own_approvers, peer_approvers, peer.name
    )
    advice = "Require the same approvers in both playbooks, or retire one."
    path = f"approvals.by_severity.{severity}" if severity in definition.approvals_by_severity else "approvals"
    approvers = [(rule.all_of, rule.any_of, rule.needed) for rule in (own_rule, peer_rule)]
    issue = shared_decision_rule.issue if shared_decision_rule else None
    fingerprint = [peer.slug, severity, issue, approvers]
    return warning("approvals_disagree", path, message, advice, subject=fingerprint)


def _uses_default_approvals(definition: Definition) -> bool:
    """Return True if the playbook has only the default approval rule, as generic playbooks do."""
    return _have_same_approvers(definition.approvals, DEFAULT_APPROVALS) and not definition.approvals_by_severity


def _get_risky_actions(definition: Definition, catalogue: Catalogue) -> set[str]:
    """Return the playbook's actions that are neither messages nor safe."""
    uses = {step.use for step in definition.steps if isinstance(step, ActionStep) and not step.is_message}
    return {
        use
        for use in uses
        if any(provider_action.action.risk is not Risk.SAFE for provider_action in catalogue.get_actions(use))
    }


def _find_overlapping_recommendation(definition: Definition, peer: Definition, severity: str) -> DecisionRule | None:
    """Return a rule that recommends this playbook for an incident for which `peer` is also recommended, or None."""
    own_rules = _list_rules_recommending(definition, severity)
    peer_rules = _list_rules_recommending(peer, severity)
    for own_rule in own_rules:
        for peer_rule in peer_rules:
            shared_symptoms = set(own_rule.symptoms) & set(peer_rule.symptoms)
            if shared_symptoms and rules_overlap(own_rule, peer_rule):
                return own_rule
    return None


def _list_rules_recommending(definition: Definition, severity: str) -> list[DecisionRule]:
    """Return the playbook's decision rules that recommend running it ("this") rather than, say, a hotfix."""
    return [rule for rule in definition.decisions if rule.severity == severity and rule.recommendation == "this"]


def _have_same_approvers(rule: Approvals, other: Approvals) -> bool:
    has_same_roles = sorted(rule.all_of) == sorted(other.all_of) and set(rule.any_of) == set(other.any_of)
    return has_same_roles and rule.needed == other.needed


def _format_approvers(rule: Approvals, catalogue: Catalogue) -> str:
    if rule.needs_no_approval:
        return "no approval is required"
    template = (" and " if rule.all_of else " or ").join(["{}"] * len(rule.roles))
    roles = format_message(template, *(name_role(role, catalogue) for role in rule.roles))
    count = "" if rule.all_of or rule.needed == 1 else f"{rule.needed} of "
    return format_message("{}{} must approve", count, roles)


def check_cadence_consistent(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn once if another playbook for the same services has a different interval between status updates."""
    cadence = definition.update_cadence_minutes
    for peer in iter_peer_playbooks(definition, catalogue):
        peer_cadence = peer.update_cadence_minutes
        if cadence and peer_cadence and cadence != peer_cadence:
            message = f"The update interval is {cadence} min here, but {peer_cadence} min in “{peer.name}”."
            yield warning(
                "cadences_disagree",
                "update_cadence_minutes",
                message,
                "Use the same update interval in both playbooks.",
                subject=[peer.slug, peer_cadence],
            )
            return


def check_deadlines_consistent(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if the same follow-up task has different deadlines in this playbook or in its peers."""
    # Each task's reference deadline comes from the first peer that has one, or else from its first item here.
    reference_by_task: dict[str, tuple[ChecklistItem, Definition]] = {}
    for peer in iter_peer_playbooks(definition, catalogue):
        for _, item in iter_checklist_items(peer):
            has_deadline = bool(_format_deadline(item))
            if not has_deadline:
                continue
            if task := _identify_task(item.text):
                reference_by_task.setdefault(task, (item, peer))

    for path, item in iter_checklist_items(definition):
        task = _identify_task(item.text)
        deadline = _format_deadline(item)
        if not task or not deadline:
            continue
        if task not in reference_by_task:
            reference_by_task[task] = (item, definition)
            continue
        reference_item, playbook = reference_by_task[task]
        reference_deadline = _format_deadline(reference_item)
        if reference_deadline != deadline:
            source = "an earlier item" if playbook is definition else f"“{playbook.name}”"
            message = f"The {task} is due within {deadline} here, but within {reference_deadline} in {source}."
            advice = "Use the same deadline, or clarify how the tasks differ."
            fingerprint = [playbook.slug, reference_item.due_business_days, reference_item.due_minutes]
            yield warning("deadlines_disagree", path, message, advice, subject=fingerprint)


@lru_cache(maxsize=4096)  # runs for every playbook's items on each keystroke in the editor
def _identify_task(text: str) -> str:
    """Return the name of the standard follow-up task that `text` describes, or ""."""
    if PREPARATION_VERB_RE.match(text):  # “Schedule the postmortem” is not the postmortem itself
        return ""
    return next((name for name, pattern in FOLLOW_UP_TASK_PATTERNS.items() if pattern.search(text)), "")


def _format_deadline(item: ChecklistItem) -> str:
    """Return the item's deadline as text, or "" if it has none."""
    if item.due_business_days:
        return format_count(item.due_business_days, "business day")
    if not item.due_minutes:
        return ""
    is_whole_hours = item.due_minutes % 60 == 0
    return f"{item.due_minutes // 60} h" if is_whole_hours else f"{item.due_minutes} min"
