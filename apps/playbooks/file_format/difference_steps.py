"""Describe the steps that were added, removed, moved or changed between two playbooks."""

from __future__ import annotations

import json
from collections.abc import Iterator

from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, GateStep, HumanStep, Step
from apps.playbooks.file_format.writer import serialize_step

IndexPair = tuple[int | None, int | None]


ON_FAILURE_DESCRIPTIONS = {
    "halt": "“stop the run”",
    "ask": "“stop and ask”",
    "continue": "“continue”",
    "compensate": "“undo completed steps”",
}


STEP_FIELD_LABELS = {
    "only_if": "conditions",
    "if_it_fails": "fallback playbook",
    "turns_on": "“Enables” state",
    "turns_off": "“Disables” state",
    "replaces": "original instructions",
    "risk": "risk",
    "changes": "effect",
    "expect": "expected result",
}


def describe_changes(old: Definition, new: Definition) -> Iterator[str]:
    """Yield a sentence per step change in the new playbook's order, followed by removals and moves."""
    pairs = _match_steps(old.steps, new.steps)
    for old_index, new_index in pairs:
        if old_index is None and new_index is not None:
            yield f"Step {new_index + 1} added: {_format_step(new.steps[new_index])}."
        elif old_index is not None and new_index is None:
            yield f"Step {old_index + 1} removed: {_format_step(old.steps[old_index])}."
        elif old_index is not None and new_index is not None:
            yield from _describe_step_changes(new_index + 1, old.steps[old_index], new.steps[new_index])
    yield from _describe_moves(
        new,
        [(old_index, new_index) for old_index, new_index in pairs if old_index is not None and new_index is not None],
    )


def _match_steps(old: tuple[Step, ...], new: tuple[Step, ...]) -> list[IndexPair]:
    """Pair old and new step indexes by name, then by action or check, then by position."""
    unmatched, matches = list(range(len(old))), dict[int, int]()
    for is_same in (_has_same_name, _has_same_use):
        for new_index, step in enumerate(new):
            match = next((old_index for old_index in unmatched if is_same(old[old_index], step)), None)
            if new_index not in matches and match is not None:
                matches[new_index] = match
                unmatched.remove(match)
    for new_index, step in enumerate(new):
        if new_index not in matches and new_index in unmatched and type(old[new_index]) is type(step):
            matches[new_index] = new_index
            unmatched.remove(new_index)
    return [(matches.get(new_index), new_index) for new_index in range(len(new))] + [
        (old_index, None) for old_index in unmatched
    ]


def _has_same_name(step: Step, other: Step) -> bool:
    return step.name == other.name and type(step) is type(other)


def _has_same_use(step: Step, other: Step) -> bool:
    if isinstance(step, CheckStep) and isinstance(other, CheckStep):
        return step.check.use == other.check.use != ""
    return isinstance(step, ActionStep) and isinstance(other, ActionStep) and step.use == other.use


def _describe_moves(new: Definition, pairs: list[tuple[int, int]]) -> Iterator[str]:
    """Describe the smallest set of moves that gives the new order, using the old step numbers."""
    order = [old_index for old_index, _ in pairs]
    unmoved = _longest_increasing_subsequence(order)
    for index, (old_index, new_index) in enumerate(pairs):
        if old_index in unmoved:
            continue
        next_unmoved = next((candidate for candidate in order[index + 1 :] if candidate in unmoved), None)
        destination = (
            f"before step {next_unmoved + 1}" if next_unmoved is not None else f"after step {order[index - 1] + 1}"
        )
        yield f"Step {old_index + 1} moved {destination}: {new.steps[new_index].name}."


def _longest_increasing_subsequence(order: list[int]) -> set[int]:
    subsequences: list[list[int]] = []
    for number in order:
        subsequences.append(
            [*_pick_longest([subsequence for subsequence in subsequences if subsequence[-1] < number]), number]
        )
    return set(_pick_longest(subsequences))


def _pick_longest(subsequences: list[list[int]]) -> list[int]:
    """Return the longest subsequence. Ties favour low numbers, so later steps are reported as moving up."""
    return max(subsequences, key=lambda subsequence: (len(subsequence), -subsequence[-1])) if subsequences else []


def _describe_step_changes(position: int, old: Step, new: Step) -> Iterator[str]:
    if old.name != new.name:
        yield f"Step {position} renamed from “{old.name}” to “{new.name}”."
    if isinstance(old, ActionStep) and isinstance(new, ActionStep):
        yield from _describe_action_changes(position, old, new)
    elif isinstance(old, CheckStep) and isinstance(new, CheckStep):
        yield from _describe_check_changes(position, old, new)
    elif isinstance(old, HumanStep) and isinstance(new, HumanStep):
        yield from _describe_manual_changes(position, old, new)
    if old.on_failure is not new.on_failure:
        before, after = ON_FAILURE_DESCRIPTIONS[old.on_failure], ON_FAILURE_DESCRIPTIONS[new.on_failure]
        yield f"Step {position} failure handling changed from {before} to {after}."
    if old.gives_up_seconds != new.gives_up_seconds:
        yield format_change(f"Step {position} timeout (seconds)", old.gives_up_seconds, new.gives_up_seconds)
    if old.usual_seconds != new.usual_seconds:
        yield format_change(f"Step {position} typical duration (seconds)", old.usual_seconds, new.usual_seconds)
    if old.approvals != new.approvals:
        yield format_change(f"Step {position} required approvers", *map(_format_step_approvals, (old, new)))
    for field, label in STEP_FIELD_LABELS.items():
        old_value, new_value = serialize_step(old).get(field), serialize_step(new).get(field)
        if old_value != new_value:
            yield format_change(f"Step {position} {label}", old_value, new_value)
    if old.losses != new.losses:
        loss_texts = [[loss.text for loss in step.losses] for step in (old, new)]
        yield format_change(f"Step {position} data loss", *loss_texts)


def _describe_action_changes(position: int, old: ActionStep, new: ActionStep) -> Iterator[str]:
    if old.use != new.use:
        yield f"Step {position} action changed from {old.use} to {new.use}."
    for name in [*old.parameters, *(name for name in new.parameters if name not in old.parameters)]:
        before, after = old.parameters.get(name), new.parameters.get(name)
        if before != after:
            change = f"{name} changed from {format_value(before)} to {format_value(after)}"
            yield f"Step {position} {_describe_parameter_effect(new, name, before, after)}: {change}."


def _describe_parameter_effect(step: ActionStep, name: str, before: object, after: object) -> str:
    """Describe the effect of a parameter change. For example, a shorter prefix deletes more keys."""
    if name == "prefix" and isinstance(before, str) and isinstance(after, str):
        new_prefix, old_prefix = after.rstrip("*"), before.rstrip("*")
        if old_prefix.startswith(new_prefix):
            return "deletes more keys"
        return "deletes fewer keys" if new_prefix.startswith(old_prefix) else "deletes different keys"
    if step.is_message:
        return (
            "sends a different message" if name in ("text", "content", "summary") else "notifies different recipients"
        )
    return "updated"


def _describe_check_changes(position: int, old: CheckStep, new: CheckStep) -> Iterator[str]:
    old_timeout, new_timeout = old.check.within_seconds, new.check.within_seconds
    if old_timeout != new_timeout:
        yield (
            f"Step {position} check timeout {'increased' if new_timeout > old_timeout else 'decreased'} from "
            f"{old_timeout}s to {new_timeout}s."
        )
    if old.check.use != new.check.use:
        targets = [step.check.use or step.check.path or step.check.url for step in (old, new)]
        yield format_change(f"Step {position} check", *targets)
        return
    before, after = _flatten_check(old), _flatten_check(new)
    for name in sorted({*before, *after} - {"within_seconds"}):
        if before.get(name) != after.get(name):
            change = f"{name} changed from {format_value(before.get(name))} to {format_value(after.get(name))}"
            yield f"Step {position} check updated: {change}."


def _flatten_check(step: CheckStep) -> dict[str, object]:
    """Return a check's fields, with a provider check's parameters merged in."""
    fields = serialize_step(step)["check"]
    return {**fields.pop("with", {}), **fields}


def _describe_manual_changes(position: int, old: HumanStep, new: HumanStep) -> Iterator[str]:
    if old.instructions != new.instructions:
        yield format_change(f"Step {position} instructions", old.instructions, new.instructions)
    if old.evidence != new.evidence:
        yield f"Step {position} {'now requires' if new.evidence else 'no longer requires'} evidence."
    if old.restores != new.restores:
        yield f"Step {position} is {'now' if new.restores else 'no longer'} marked as a database restore."


def _format_step_approvals(step: Step) -> str:
    """Format a step's approval rule briefly: "technical-lead, reliability-partner" or "1 of a, b"."""
    rule = step.approvals
    if rule is None:
        return "none"
    approvers = ", ".join(rule.all_of) if rule.all_of else f"{rule.needed} of {', '.join(rule.any_of)}"
    deadline = f", escalates after {rule.due_minutes} min" if rule.due_minutes else ""
    return f"{approvers}{deadline}, expires after {rule.expires_minutes} min"


def _format_step(step: Step) -> str:
    if isinstance(step, CheckStep) and step.check.use:
        return f"{step.name} (check: {step.check.use})"
    type_labels = {CheckStep: "HTTP check", HumanStep: "manual step", GateStep: "approval gate"}
    kind = step.use if isinstance(step, ActionStep) else type_labels[type(step)]
    return f"{step.name} ({kind})"


MAX_VALUE_LENGTH = 80


def format_change(label: str, old: object, new: object) -> str:
    """Return “<label> changed from <old> to <new>.”. An absent value is shown as “none”."""
    return f"{label} changed from {format_value(old)} to {format_value(new)}."


def format_value(value: object) -> str:
    """Format a value for use in a sentence, truncating it if necessary."""
    if value is None or value in ("", [], {}):
        return "none"
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    text = " ".join(text.split())
    return text if len(text) <= MAX_VALUE_LENGTH else f"{text[: MAX_VALUE_LENGTH - 1]}…"
