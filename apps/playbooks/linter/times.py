"""Lint rules for time targets: each target must be longer than the waits that it includes."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from itertools import pairwise
from math import ceil

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.durations import estimate_step_seconds, get_step_timeout_seconds
from apps.playbooks.definition.labelled_text import LabelledText, format_message, name_field
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep, Step
from apps.playbooks.definition.vocabulary import TriggerLevel
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.linter.findings import Finding, warning

METRIC_LAG_MINUTES = 1  # metrics are per minute, and the latest minute is incomplete
MONITOR_DURATION_RE = re.compile(r"\b(?:monitor|watch|observe)\b[^.;\n]{0,60}?\bfor (\d{1,3}) min", re.IGNORECASE)


def check_target_feasible(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if the typical duration exceeds `target_minutes`, or the worst case leaves less than a 10% margin."""
    target = definition.target_minutes
    if target is None:
        return
    approval_time = estimate_approval_minutes(definition)
    run_time = estimate_run_minutes(definition, catalogue)
    typical_time = approval_time + run_time
    hosts = catalogue.get_hosts(definition)
    worst_run_seconds = sum(_get_worst_case_seconds(step, catalogue, hosts) for step in definition.steps)
    worst_case = approval_time + worst_run_seconds / 60

    # `subject` holds the values that identify a warning independently of its wording.
    if typical_time > target:
        message = f"The {target} min target cannot be met."
        advice = (
            f"Typical duration is {typical_time:.0f} min: {approval_time} for approval, {run_time:.0f} for the run."
        )
        yield warning("target_infeasible", "target_minutes", message, advice, subject=["target"])
    elif worst_case > target * 0.9:
        exceeds_target = worst_case > target
        qualifier = "exceeds" if exceeds_target else "is close to"
        message = f"The worst-case duration {qualifier} the {target} min target."
        advice = (
            f"Worst-case duration is {worst_case:.0f} min: {approval_time} for approval, "
            f"{worst_case - approval_time:.0f} for the run."
        )
        yield warning("target_tight", "target_minutes", message, advice, subject=[exceeds_target])


def check_target_within_rto(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if the target, or the typical duration when there is no target, exceeds the RTO."""
    rto = definition.rto_minutes
    if rto is None:
        return
    target = definition.target_minutes
    typical_time = estimate_approval_minutes(definition) + estimate_run_minutes(definition, catalogue)
    if target is not None and target > rto:
        message = f"The {target} min target exceeds the {rto} min RTO."
        yield warning("target_after_rto", "target_minutes", message, subject=[rto])
    elif target is None and typical_time > rto:
        message = f"The typical duration of {typical_time:.0f} min exceeds the {rto} min RTO."
        yield warning(
            "target_infeasible",
            "rto_minutes",
            message,
            "Require fewer approvals or use faster steps.",
            subject=["rto", round(typical_time)],
        )


def check_detection_target(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a trigger waits so long before firing that it misses the detection target. Warning levels are exempt."""
    detection_target = definition.targets.detect_minutes if definition.targets else None
    if detection_target is None:
        return
    for index, trigger in enumerate(definition.triggers):
        sustained_minutes = trigger.for_minutes or 0
        if sustained_minutes >= detection_target and trigger.level is not TriggerLevel.WARNING:
            message = (
                f"The time-to-detect target is {detection_target} min, "
                f"but this trigger fires only after {sustained_minutes} min."
            )
            advice = format_message(
                "Reduce {} or increase {}.", name_field("for_minutes"), name_field("targets.detect_minutes")
            )
            yield warning("noticed_too_late", f"triggers[{index}]", message, advice, subject=[detection_target])


def check_decision_target(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if approvals are due later than the decision target."""
    decision_target = definition.targets.decide_minutes if definition.targets else None
    approval_minutes = estimate_approval_minutes(definition)
    if decision_target is not None and approval_minutes > decision_target:
        message = (
            f"The time-to-decide target is {decision_target} min, but approvals are due after {approval_minutes} min."
        )
        yield warning(
            "decided_too_late",
            "targets.decide_minutes",
            message,
            format_message("Set {} to at most {}.", name_field("due_minutes"), name_field("decide_minutes")),
            subject=[approval_minutes],
        )


def check_recovery_target(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if the steps typically take longer than the recovery target."""
    recovery_target = definition.targets.recover_minutes if definition.targets else None
    monitoring_time = get_hold_minutes(definition)  # checks must keep passing this long after recovery
    run_time = estimate_run_minutes(definition, catalogue) - monitoring_time
    if recovery_target is not None and run_time > recovery_target:
        message = f"The recovery target is {recovery_target} min, but the steps typically take {run_time:.0f} min."
        yield warning("target_infeasible", "targets.recover_minutes", message, subject=["recovery", round(run_time)])


def check_close_target(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if the target for closing the incident falls before post-rollback monitoring ends."""
    close_target = definition.targets.close_minutes if definition.targets else None
    if close_target is None:
        return
    # The time that checks must keep passing counts as monitoring, so do not count it as run time too.
    run_time = estimate_run_minutes(definition, catalogue) - get_hold_minutes(definition)
    monitoring_time = _get_monitoring_minutes(definition)
    if monitoring_time and run_time + monitoring_time > close_target:
        message = f"The time-to-close target is {close_target} min, but monitoring alone takes {monitoring_time} min."
        advice = format_message("Increase {} to cover the monitoring period.", name_field("close_minutes"))
        yield warning("closed_too_early", "targets.close_minutes", message, advice, subject=[monitoring_time])


def _get_monitoring_minutes(definition: Definition) -> int:
    """Return how long the service is monitored after the rollback.

    This is the longest of: the time that checks must keep passing, the first verification stage, and any manual task
    that says "monitor for N min".
    """
    durations = [get_hold_minutes(definition)]
    if definition.verification:
        first_stage = min(definition.verification, key=lambda stage: stage.from_minutes)
        durations.append(first_stage.until_minutes)
    for text in _iter_manual_task_texts(definition):
        durations.extend(int(minutes) for minutes in MONITOR_DURATION_RE.findall(text))
    return max(durations)


def _iter_manual_task_texts(definition: Definition) -> Iterator[str]:
    yield from (f"{step.name}. {step.instructions}" for step in definition.steps if isinstance(step, HumanStep))
    yield from (item.text for _, item in iter_checklist_items(definition))


def check_stages_contiguous(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a verification stage does not start when the previous one ends."""
    stages = definition.verification
    indexes_by_start = sorted(range(len(stages)), key=lambda index: stages[index].from_minutes)
    for previous_index, index in pairwise(indexes_by_start):
        previous = stages[previous_index]
        stage = stages[index]
        if stage.from_minutes != previous.until_minutes:
            relation = "overlaps" if stage.from_minutes < previous.until_minutes else "leaves a gap after"
            message = f"“{stage.title}” {relation} “{previous.title}”."
            advice = format_message("Set {}: {}.", name_field("from_minutes"), previous.until_minutes)
            yield warning(
                "stages_do_not_meet",
                f"verification[{index}]",
                message,
                advice,
                subject=[previous.title, previous.until_minutes],
            )


def check_stage_covers_window(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a verification stage ends before one of its metric checks can have collected enough data.

    A check uses only data from after the change, so its minimum window plus the reporting lag must fit in the stage.
    """
    for index, stage in enumerate(definition.verification):
        for check_index, check_step in enumerate(stage.checks):
            window_minutes = check_step.check.parameters.get("window_minutes")
            provider_checks = catalogue.get_checks(check_step.check.use)
            if not provider_checks or not isinstance(window_minutes, int | float):
                continue
            shortest_window = min(
                provider_check.check.get_min_window_minutes(window_minutes) for provider_check in provider_checks
            )
            required_minutes = ceil(shortest_window) + METRIC_LAG_MINUTES
            if stage.until_minutes < required_minutes:
                message = (
                    f"“{check_step.name}” needs {required_minutes} min of data after the run, "
                    f"but “{stage.title}” ends earlier."
                )
                advice = format_message(
                    "Set {}: {}, or reduce {}.",
                    name_field("until_minutes"),
                    required_minutes,
                    LabelledText("window_minutes", "the check's window"),
                )
                yield warning(
                    "measured_too_late",
                    f"verification[{index}].checks[{check_index}]",
                    message,
                    advice,
                    subject=[stage.title, required_minutes],
                )


def estimate_approval_minutes(definition: Definition) -> int:
    """Return the time allowed for approving the start, or 0 if no approval is needed."""
    if definition.approvals.needs_no_approval:
        return 0
    return definition.approvals.due_minutes or 0


def get_hold_minutes(definition: Definition) -> int:
    """Return the total time that checks must keep passing before the run completes."""
    return sum(step.check.stable_minutes for step in definition.steps if isinstance(step, CheckStep))


def estimate_run_minutes(definition: Definition, catalogue: Catalogue) -> float:
    """Return the typical run time: the longer of the steps' total and the author's estimate, plus monitoring."""
    hosts = catalogue.get_hosts(definition)
    step_minutes = sum(_get_declared_seconds(step, catalogue, hosts) for step in definition.steps) / 60
    approval_minutes = sum(step.approvals.due_minutes or 0 for step in definition.steps if step.approvals)
    author_estimate = definition.recovery.expected_minutes if definition.recovery else None  # for the whole playbook
    execution_minutes = max(step_minutes + approval_minutes, author_estimate or 0)
    monitoring_minutes = get_hold_minutes(definition)  # how long checks must keep passing
    return execution_minutes + monitoring_minutes


def _get_declared_seconds(step: Step, catalogue: Catalogue, hosts: Collection[str]) -> float:
    """Return the typical duration that the step or its provider declares.

    A manual step or check that declares none counts as 0, so that no warning is based on a guess.
    """
    if isinstance(step, ActionStep):
        return estimate_step_seconds(step, catalogue, hosts)
    return step.expected_seconds or 0.0


def _get_worst_case_seconds(step: Step, catalogue: Catalogue, hosts: Collection[str]) -> float:
    """Return the step's timeout, or its typical duration if it has none."""
    if isinstance(step, ActionStep) and step.is_message:
        # By default, a run continues if a message cannot be sent. Count only a timeout that the author has set.
        return step.timeout_seconds or step.expected_seconds or 0.0
    return get_step_timeout_seconds(step, catalogue, hosts) or step.expected_seconds or 0.0
