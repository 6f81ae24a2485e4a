"""Describe the steps that were added, removed, moved or changed between two playbooks."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, GateStep, HumanStep, Step
from apps.playbooks.file_format.writer import serialize_step

IndexPair = tuple[int | None, int | None]


ON_FAILURE_DESCRIPTIONS = {
    "halt": "stops the run",
    "continue": "lets the run go on",
    "compensate": "puts earlier steps back",
}


FIELD_CHANGE_DESCRIPTIONS = {
    "only_if": "belongs to the plan under another condition",
    "if_it_fails": "goes on with another playbook when it fails",
    "turns_on": "turns something else on",
    "turns_off": "turns something else off",
    "risk": "has another risk",
    "changes": "changes something else",
    "expect": "is done when people see something else",
}


def describe_changes(old: Definition, new: Definition) -> Iterator[str]:
    """Yield a sentence per step change in the new playbook's order, followed by removals and moves."""
    pairs = _match_steps(old.steps, new.steps)
    for old_index, new_index in pairs:
        if old_index is None and new_index is not None:
            yield f"Step {new_index + 1} is new: {_format_step(new.steps[new_index])}."
        elif old_index is not None and new_index is None:
            yield f"Step {old_index + 1} is gone: {_format_step(old.steps[old_index])}."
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
        yield f"Step {old_index + 1} now comes {destination}: {new.steps[new_index].name}."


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
        yield f"Step {position} is called “{new.name}”, was “{old.name}”."
    if isinstance(old, ActionStep) and isinstance(new, ActionStep):
        yield from _describe_action_changes(position, old, new)
    elif isinstance(old, CheckStep) and isinstance(new, CheckStep):
        yield from _describe_check_changes(position, old, new)
    elif isinstance(old, HumanStep) and isinstance(new, HumanStep):
        yield from _describe_manual_changes(position, old, new)
    if old.on_failure is not new.on_failure:
        before, after = ON_FAILURE_DESCRIPTIONS[old.on_failure], ON_FAILURE_DESCRIPTIONS[new.on_failure]
        yield f"Step {position}: a failure now {after}, it used to be that it {before}."
    if old.gives_up_seconds != new.gives_up_seconds:
        yield format_change(
            f"Step {position} gives up after another time, in seconds", old.gives_up_seconds, new.gives_up_seconds
        )
    if old.usual_seconds != new.usual_seconds:
        yield format_change(
            f"Step {position} usually takes another time, in seconds", old.usual_seconds, new.usual_seconds
        )
    if old.approvals != new.approvals:
        yield format_change(
            f"Step {position} needs other people to agree before it begins", *map(_format_step_approvals, (old, new))
        )
    for field, description in FIELD_CHANGE_DESCRIPTIONS.items():
        old_value, new_value = serialize_step(old).get(field), serialize_step(new).get(field)
        if old_value != new_value:
            yield format_change(f"Step {position} {description}", old_value, new_value)
    if old.losses != new.losses:
        loss_texts = [[loss.text for loss in step.losses] for step in (old, new)]
        yield format_change(f"Step {position} loses something else", *loss_texts)


def _describe_action_changes(position: int, old: ActionStep, new: ActionStep) -> Iterator[str]:
    if old.use != new.use:
        yield f"Step {position} does something else: it was {old.use}, now {new.use}."
    for name in [*old.parameters, *(name for name in new.parameters if name not in old.parameters)]:
        before, after = old.parameters.get(name), new.parameters.get(name)
        if before != after:
            change = f"{name} was {format_value(before)}, now {format_value(after)}"
            yield f"Step {position} {_describe_parameter_effect(new, name, before, after)}: {change}."


def _describe_parameter_effect(step: ActionStep, name: str, before: object, after: object) -> str:
    """Describe the effect of a parameter change. For example, a shorter prefix deletes more keys."""
    if name == "prefix" and isinstance(before, str) and isinstance(after, str):
        new_prefix, old_prefix = after.rstrip("*"), before.rstrip("*")
        if old_prefix.startswith(new_prefix):
            return "deletes more"
        return "deletes less" if new_prefix.startswith(old_prefix) else "deletes something else"
    if step.is_message:
        return "says something else" if name in ("text", "content", "summary") else "tells somebody else"
    return "changes"


def _describe_check_changes(position: int, old: CheckStep, new: CheckStep) -> Iterator[str]:
    old_timeout, new_timeout = old.check.within_seconds, new.check.within_seconds
    if old_timeout != new_timeout:
        yield (
            f"Step {position} waits {'longer' if new_timeout > old_timeout else 'shorter'}: {new_timeout} s, "
            f"was {old_timeout} s."
        )
    if old.check.use != new.check.use:
        targets = [step.check.use or step.check.path or step.check.url for step in (old, new)]
        yield format_change(f"Step {position} asks something else", *targets)
        return
    before, after = _flatten_check(old), _flatten_check(new)
    for name in sorted({*before, *after} - {"within_seconds"}):
        if before.get(name) != after.get(name):
            change = f"{name} was {format_value(before.get(name))}, now {format_value(after.get(name))}"
            yield f"Step {position} checks something else: {change}."


def _flatten_check(step: CheckStep) -> dict[str, Any]:
    """Return a check's fields, with a provider check's parameters merged in."""
    fields = serialize_step(step)["check"]
    return {**fields.pop("with", {}), **fields}


def _describe_manual_changes(position: int, old: HumanStep, new: HumanStep) -> Iterator[str]:
    if old.instructions != new.instructions:
        yield format_change(f"Step {position} asks people for something else", old.instructions, new.instructions)
    if old.evidence != new.evidence:
        yield f"Step {position} {'now needs' if new.evidence else 'no longer needs'} evidence."
    if old.restores != new.restores:
        yield f"Step {position} is {'now' if new.restores else 'no longer'} marked as a database restore."


def _format_step_approvals(step: Step) -> str:
    """Format a step's approval rule briefly: "technical-lead, reliability-partner" or "1 of a, b"."""
    rule = step.approvals
    if rule is None:
        return "nobody more"
    approvers = ", ".join(rule.all_of) if rule.all_of else f"{rule.needed} of {', '.join(rule.any_of)}"
    deadline = f", due after {rule.due_minutes} min" if rule.due_minutes else ""
    return f"{approvers}{deadline}, void after {rule.expires_minutes} min"


def _format_step(step: Step) -> str:
    if isinstance(step, CheckStep) and step.check.use:
        return f"{step.name} (the check {step.check.use})"
    type_labels = {CheckStep: "a check", HumanStep: "done by people", GateStep: "people approve"}
    kind = step.use if isinstance(step, ActionStep) else type_labels[type(step)]
    return f"{step.name} ({kind})"


MAX_VALUE_LENGTH = 80


def format_change(label: str, old: Any, new: Any) -> str:
    """Return “label: it was …, now ….”. An absent value is shown as “nothing”."""
    return f"{label}: it was {format_value(old)}, now {format_value(new)}."


def format_value(value: Any) -> str:
    """Format a value for use in a sentence, truncating it if necessary."""
    if value is None or value in ("", [], {}):
        return "nothing"
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    text = " ".join(text.split())
    return text if len(text) <= MAX_VALUE_LENGTH else f"{text[: MAX_VALUE_LENGTH - 1]}…"
