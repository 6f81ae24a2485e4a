"""Lint rules for triggers and decision rules: signal sources, resolution and conflicting thresholds."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import combinations

from apps.playbooks.definition.catalogue import Catalogue, ProviderCheck
from apps.playbooks.definition.field_names import get_stored_name
from apps.playbooks.definition.guidance import DecisionRule, Trigger
from apps.playbooks.definition.labelled_text import LabelledText, format_message, name_operation, quote_field
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.definition.vocabulary import BUILTIN_SIGNALS, CHECK_BY_SIGNAL
from apps.playbooks.linter.findings import Finding, error, warning
from apps.playbooks.matrix.matrix import is_subset, rules_conflict, services_overlap


def check_signal_sources(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report a trigger whose source does not exist, or returns no number although a threshold is set."""
    if not catalogue.checks_by_use:  # no provider checks are known, so sources cannot be validated
        return
    # A trigger's `use` field names its source as "<connection role>.<check>". Several providers may implement one.
    source_check_pairs = catalogue.checks_by_use
    metric_sources = [source for source, checks in source_check_pairs if _includes_metric(checks)]
    advice = LabelledText(
        f"Available metrics: {', '.join(metric_sources)}.", "Select a data source that measures a number."
    )
    for index, trigger in enumerate(definition.triggers):
        if not trigger.use:
            continue
        provider_checks = catalogue.get_checks(trigger.use)
        has_threshold = trigger.above is not None or trigger.above_baseline_percent is not None
        if not provider_checks:
            problem = "is not a known check"
        elif has_threshold and not _includes_metric(provider_checks):
            problem = "returns pass or fail, not a number"
        else:
            continue
        message = format_message("Invalid metric source: {} {}.", name_operation(trigger.use, catalogue), problem)
        yield error("unknown_signal", f"triggers[{index}].use", message, advice)


def _includes_metric(provider_checks: Iterable[ProviderCheck]) -> bool:
    return any(provider_check.check.is_metric for provider_check in provider_checks)


def check_signals_measured(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a trigger has a threshold but no data source, so that it can never fire."""
    for index, trigger in enumerate(definition.triggers):
        has_threshold = trigger.above is not None or trigger.above_baseline_percent is not None
        if not has_threshold or not trigger.signal:
            continue
        # Some signals need no `use`: the portal measures them itself, or knows which provider check does.
        has_default_source = trigger.signal in BUILTIN_SIGNALS or trigger.signal in CHECK_BY_SIGNAL
        has_explicit_source = bool(trigger.use)
        if has_explicit_source or has_default_source:
            continue
        signal_name = trigger.signal.replace("_", " ")
        message = f"No data source measures “{signal_name}”, so this trigger never fires."
        advice = LabelledText(
            "Set a data source with “use” and “with”, or use a text-only trigger.",
            "Select a data source, or use a text-only trigger.",
        )
        yield warning("unmeasured_signal", f"triggers[{index}].signal", message, advice)


def check_window_resolution(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report a trigger window that is shorter than its source's resolution."""
    for index, trigger in enumerate(definition.triggers):
        windows = [minutes for minutes in (trigger.for_minutes, trigger.within_minutes) if minutes]
        window = min(windows, default=None)
        numeric_checks = [
            provider_check for provider_check in catalogue.get_checks(trigger.use) if provider_check.check.is_metric
        ]
        if window is None or not numeric_checks:
            continue
        # Several providers may offer the check, so report it only if even the most precise one is too coarse.
        finest = min(numeric_checks, key=lambda candidate: candidate.check.resolution_seconds)
        resolution_minutes = finest.check.resolution_seconds / 60
        if window < resolution_minutes:
            message = (
                f"The {window} min window is shorter than the {resolution_minutes:g} min resolution of "
                f"{finest.provider.name}."
            )
            yield error(
                "source_too_coarse", f"triggers[{index}]", message, "Use a longer window or a different data source."
            )


def check_warning_below_critical(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn unless a signal's warning threshold is lower than its critical threshold."""
    # Group the triggers by signal and kind of threshold, as in {("p95", "above"): {"warning": 0, "critical": 1}}.
    trigger_indexes: dict[tuple[str, str], dict[str, int]] = defaultdict(dict)
    for index, trigger in enumerate(definition.triggers):
        for field_name in ("above", "above_baseline_percent"):
            if trigger.level and getattr(trigger, field_name) is not None:
                trigger_indexes[trigger.signal, field_name][trigger.level] = index

    for (_, field_name), index_by_level in trigger_indexes.items():
        warning_index = index_by_level.get("warning")
        critical_index = index_by_level.get("critical")
        if warning_index is None or critical_index is None:
            continue
        warning_value = getattr(definition.triggers[warning_index], field_name)
        critical_value = getattr(definition.triggers[critical_index], field_name)
        if warning_value >= critical_value:
            message = (
                f"The warning threshold ({warning_value:g}) is not below the critical threshold ({critical_value:g})."
            )
            advice = "Set the warning threshold below the critical threshold."
            path = f"triggers[{warning_index}]"
            subject = [get_stored_name(field_name, "trigger"), critical_value]
            yield warning("warns_too_late", path, message, advice, subject=subject)


def check_decision_conflicts(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if two decision rules, here or in another playbook, give the same case different severities."""
    rules_elsewhere = []  # each paired with the playbook that owns it
    for peer in _list_overlapping_playbooks(definition, catalogue):
        rules_elsewhere += [(rule, peer) for rule in peer.decisions]

    for index, rule in enumerate(definition.decisions):
        earlier_rules_here = [(earlier_rule, definition) for earlier_rule in definition.decisions[:index]]
        for other, owner in earlier_rules_here + rules_elsewhere:
            if not rules_conflict(rule, other):
                continue
            location = "" if owner is definition else f" in “{owner.name}”"
            message = f"“{rule.issue}” is {rule.severity} here, but “{other.issue}”{location} is {other.severity}."
            advice = (
                f"{_explain_conflict(rule, other)} Distinguish the rules by symptom or percentage of affected users."
            )
            subject = [owner.slug, other.issue, other.severity]
            yield warning("decisions_disagree", f"decisions[{index}]", message, advice, subject=subject)
            break  # report only the first conflict of each rule


def _list_overlapping_playbooks(definition: Definition, catalogue: Catalogue) -> list[Definition]:
    """Return the organisation's other playbooks that apply to any of this playbook's services."""
    playbooks = catalogue.context.playbooks or {}
    peers = [peer for slug, peer in playbooks.items() if peer and slug != definition.slug]
    return [peer for peer in peers if services_overlap(definition.applies_to.services, peer.applies_to.services)]


def check_decision_scope(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a playbook that is not limited to specific services adds or changes a decision rule for all of them."""
    service_count = catalogue.context.service_count or 0
    is_limited_to_services = bool(definition.applies_to.services)
    if is_limited_to_services or service_count < 2:
        return
    playbooks = catalogue.context.playbooks or {}
    published = playbooks.get(definition.slug)
    # Rules that the published revision already applies to all services need no new warning.
    rules_in_effect = published.decisions if published and not published.applies_to.services else ()
    if any(rule not in rules_in_effect for rule in definition.decisions):
        yield warning(
            "decisions_for_all_services",
            "decisions",
            f"These decision rules change the suggested severity and recovery option for all {service_count} services.",
            format_message("To limit them, list this playbook's services under {}.", quote_field("applies_to")),
        )


def _explain_conflict(first_rule: DecisionRule, second_rule: DecisionRule) -> str:
    """Explain the effect of two conflicting rules, of which the stricter one wins."""
    # P0 is the strictest severity, so descending order puts the milder rule first.
    milder, stricter = sorted((first_rule, second_rule), key=lambda rule: rule.severity, reverse=True)
    if is_subset(milder, stricter):
        return f"“{milder.issue}” never applies because the stricter rule covers all of its cases."
    return "Both rules match the same case."


def check_redundant_thresholds(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if one trigger always fires before another with the same signal and level."""
    for earlier_index, later_index in combinations(range(len(definition.triggers)), 2):
        trigger = definition.triggers[earlier_index]
        later_trigger = definition.triggers[later_index]
        is_comparable = trigger.signal == later_trigger.signal and trigger.level == later_trigger.level
        if not trigger.signal or not is_comparable:
            continue
        if _always_fires_first(trigger, later_trigger) or _always_fires_first(later_trigger, trigger):
            message = f"Two thresholds for “{trigger.signal.replace('_', ' ')}” overlap: one always fires first."
            yield warning(
                "limits_disagree",
                f"triggers[{later_index}]",
                message,
                "Remove one trigger, or use different levels.",
                subject=[trigger.above, trigger.for_minutes],  # distinguishes warnings about the same later trigger
            )


def _always_fires_first(trigger: Trigger, other: Trigger) -> bool:
    """Return True if `trigger` fires whenever `other` does. Both must have the same signal and level."""
    # `above` is the threshold, `within_minutes` the measurement window, and `for_minutes` how long a breach must last.
    if trigger.above is None or other.above is None or trigger.within_minutes != other.within_minutes:
        return False
    return trigger.above <= other.above and (trigger.for_minutes or 0) <= (other.for_minutes or 0)
