"""Describe the steps that were added, removed, moved or changed between two playbooks."""

from __future__ import annotations

import json
from collections.abc import Iterator

from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, GateStep, HumanStep, Step
from apps.playbooks.file_format.writer import serialize_step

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
    old_index_by_new = _match_steps(old.steps, new.steps)
    matched_pairs = []
    for new_index, step in enumerate(new.steps):
        if new_index in old_index_by_new:
            old_index = old_index_by_new[new_index]
            matched_pairs.append((old_index, new_index))
            yield from _describe_step_changes(new_index + 1, old.steps[old_index], step)
        else:
            yield f"Step {new_index + 1} added: {_format_step(step)}."
    for old_index, step in enumerate(old.steps):
        if old_index not in old_index_by_new.values():
            yield f"Step {old_index + 1} removed: {_format_step(step)}."
    yield from _describe_moves(new, matched_pairs)


def _match_steps(old: tuple[Step, ...], new: tuple[Step, ...]) -> dict[int, int]:
    """Map new step indexes to old ones, matching by name, then by action or check, then by position."""
    unmatched_old = list(range(len(old)))
    matches: dict[int, int] = {}
    for is_same in (_has_same_name, _has_same_use):
        for new_index, step in enumerate(new):
            if new_index in matches:
                continue
            old_index = next((index for index in unmatched_old if is_same(old[index], step)), None)
            if old_index is not None:
                matches[new_index] = old_index
                unmatched_old.remove(old_index)

    # Treat a remaining step as edited if an unmatched old step of the same type had its position.
    for index, step in enumerate(new):
        is_unmatched_in_both = index not in matches and index in unmatched_old
        if is_unmatched_in_both and type(old[index]) is type(step):
            matches[index] = index
    return matches


def _has_same_name(step: Step, other: Step) -> bool:
    return step.name == other.name and type(step) is type(other)


def _has_same_use(step: Step, other: Step) -> bool:
    if isinstance(step, CheckStep) and isinstance(other, CheckStep):
        return bool(step.check.use) and step.check.use == other.check.use
    return isinstance(step, ActionStep) and isinstance(other, ActionStep) and step.use == other.use


def _describe_moves(new: Definition, pairs: list[tuple[int, int]]) -> Iterator[str]:
    """Describe the fewest moves that give the new order, using the old step numbers.

    `pairs` has the `(old index, new index)` of each step that is in both versions, in the new order.
    """
    old_indexes = [old_index for old_index, _ in pairs]
    # The largest set of steps that kept their relative order counts as unmoved.
    unmoved = _longest_increasing_subsequence(old_indexes)
    for position, (old_index, new_index) in enumerate(pairs):
        if old_index in unmoved:
            continue
        successors = old_indexes[position + 1 :]
        next_unmoved = next((successor for successor in successors if successor in unmoved), None)
        if next_unmoved is not None:
            destination = f"before step {next_unmoved + 1}"
        else:
            predecessor = old_indexes[position - 1]
            destination = f"after step {predecessor + 1}"
        yield f"Step {old_index + 1} moved {destination}: {new.steps[new_index].name}."


def _longest_increasing_subsequence(order: list[int]) -> set[int]:
    subsequences: list[list[int]] = []  # for each number so far, the longest one that ends with it
    for number in order:
        extendable = [subsequence for subsequence in subsequences if subsequence[-1] < number]
        subsequences.append([*_pick_longest(extendable), number])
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
        old_handling = ON_FAILURE_DESCRIPTIONS[old.on_failure]
        new_handling = ON_FAILURE_DESCRIPTIONS[new.on_failure]
        yield f"Step {position} failure handling changed from {old_handling} to {new_handling}."
    if old.gives_up_seconds != new.gives_up_seconds:
        yield format_change(f"Step {position} timeout (seconds)", old.gives_up_seconds, new.gives_up_seconds)
    if old.usual_seconds != new.usual_seconds:
        yield format_change(f"Step {position} typical duration (seconds)", old.usual_seconds, new.usual_seconds)
    if old.approvals != new.approvals:
        yield format_change(
            f"Step {position} required approvers", _format_step_approvals(old), _format_step_approvals(new)
        )

    old_fields = serialize_step(old)
    new_fields = serialize_step(new)
    for field, label in STEP_FIELD_LABELS.items():
        if old_fields.get(field) != new_fields.get(field):
            yield format_change(f"Step {position} {label}", old_fields.get(field), new_fields.get(field))
    if old.losses != new.losses:
        old_losses = [loss.text for loss in old.losses]
        new_losses = [loss.text for loss in new.losses]
        yield format_change(f"Step {position} data loss", old_losses, new_losses)


def _describe_action_changes(position: int, old: ActionStep, new: ActionStep) -> Iterator[str]:
    if old.use != new.use:
        yield f"Step {position} action changed from {old.use} to {new.use}."
    added_names = [name for name in new.parameters if name not in old.parameters]
    for name in [*old.parameters, *added_names]:
        old_value = old.parameters.get(name)
        new_value = new.parameters.get(name)
        if old_value != new_value:
            effect = _describe_parameter_effect(new, name, old_value, new_value)
            yield format_change(f"Step {position} {effect}: {name}", old_value, new_value)


def _describe_parameter_effect(step: ActionStep, name: str, before: object, after: object) -> str:
    """Describe the effect of a parameter change. For example, a shorter prefix deletes more keys."""
    if name == "prefix" and isinstance(before, str) and isinstance(after, str):
        old_prefix = before.rstrip("*")
        new_prefix = after.rstrip("*")
        if old_prefix.startswith(new_prefix):
            return "deletes more keys"
        return "deletes fewer keys" if new_prefix.startswith(old_prefix) else "deletes different keys"
    if step.is_message:
        is_content = name in ("text", "content", "summary")
        return "sends a different message" if is_content else "notifies different recipients"
    return "updated"


def _describe_check_changes(position: int, old: CheckStep, new: CheckStep) -> Iterator[str]:
    old_timeout = old.check.within_seconds
    new_timeout = new.check.within_seconds
    if old_timeout != new_timeout:
        direction = "increased" if new_timeout > old_timeout else "decreased"
        yield f"Step {position} check timeout {direction} from {old_timeout}s to {new_timeout}s."
    # `use` names a provider check and is empty for an HTTP check. Different kinds of check have no comparable fields.
    if old.check.use != new.check.use:
        old_target = old.check.use or old.check.path or old.check.url
        new_target = new.check.use or new.check.path or new.check.url
        yield format_change(f"Step {position} check", old_target, new_target)
        return

    old_fields = _flatten_check(old)
    new_fields = _flatten_check(new)
    names = {*old_fields, *new_fields}
    names.discard("within_seconds")  # described above
    for name in sorted(names):
        if old_fields.get(name) != new_fields.get(name):
            yield format_change(f"Step {position} check updated: {name}", old_fields.get(name), new_fields.get(name))


def _flatten_check(step: CheckStep) -> dict[str, object]:
    """Return a check's fields, with a provider check's parameters merged in."""
    fields = serialize_step(step)["check"]
    parameters = fields.pop("with", {})
    return {**parameters, **fields}


def _describe_manual_changes(position: int, old: HumanStep, new: HumanStep) -> Iterator[str]:
    if old.instructions != new.instructions:
        yield format_change(f"Step {position} instructions", old.instructions, new.instructions)
    if old.evidence != new.evidence:
        verb = "now requires" if new.evidence else "no longer requires"
        yield f"Step {position} {verb} evidence."
    if old.restores != new.restores:
        adverb = "now" if new.restores else "no longer"
        yield f"Step {position} is {adverb} marked as a database restore."


def _format_step_approvals(step: Step) -> str:
    """Format a step's approval rule briefly: "technical-lead, reliability-partner" or "1 of a, b"."""
    rule = step.approvals
    if rule is None:
        return "none"
    roles = ", ".join(rule.roles)
    approvers = roles if rule.all_of else f"{rule.needed} of {roles}"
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
