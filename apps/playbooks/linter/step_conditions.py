"""The lint rule for step conditions that can never all be true, or that compare with an unlikely value."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import product

from apps.core.parsing import ParseError
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.conditions import Condition, split_values
from apps.playbooks.definition.labelled_text import LabelledText, format_message
from apps.playbooks.definition.playbook import SEVERITIES, Definition, Input
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.file_format.inputs import resolve_value
from apps.playbooks.linter.findings import Finding, error, warning

# The only facts that depend on each other: the last two imply the first.
MIGRATION_FACTS = ("release.migrations", "release.destructive_migrations", "release.reversible_migrations")
MIGRATION_STATES = [(False, False, False), *product([True], [False, True], [False, True])]
# Everything after `is` is one literal value, even if it starts like an operator.
OPERATOR_RE = re.compile(r"(?P<negation>not )?(?P<list>(?:any|one|(?P<none>none)) of |in (?=\[))?")


def check_conditions_satisfiable(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report steps whose conditions no incident, release and inputs can meet. Follow-up checks ignore conditions."""
    inputs = {f"inputs.{spec.name}": spec for spec in definition.inputs}
    for index, step in enumerate(definition.steps):
        path = f"steps[{index}].only_if"
        conflict = find_conflict(step.only_if, inputs)
        for condition in step.only_if:
            if condition not in conflict and (advice := _get_value_advice(condition, inputs)):
                message = f"Step {index + 1}, “{step.name}”, has a suspicious condition: {condition.describe()}."
                yield warning("condition_value", path, message, advice, subject=[str(condition)])
        if not conflict:
            continue
        fact = conflict[0].qualified_fact
        advice = _get_value_advice(conflict[0], inputs) or "Change or remove a condition."
        if len(conflict) > 1 and all(condition.values and not condition.negated for condition in conflict):
            values = dict.fromkeys(value for condition in conflict for value in condition.values)
            combined = _name_condition(Condition(fact, any_of=tuple(values), input_title=conflict[0].input_title))
            advice = format_message("To accept either value, use one “is any of” condition: {}.", combined)
        # The planner keeps a cleanup step regardless of its conditions if the setting would otherwise stay enabled.
        problem = "has conditions that are never met" if step.disables else "can never run"
        clauses = " and ".join(condition.describe() for condition in conflict)
        message = f"Step {index + 1}, “{step.name}”, {problem}: it is impossible that {clauses}."
        yield error("never_runs", path, message, advice)


def _name_condition(condition: Condition) -> LabelledText:
    return LabelledText(str(condition), condition.describe())


def _get_value_advice(condition: Condition, inputs: Mapping[str, Input]) -> str:
    """Return how to correct a value that reads as an operator or is not among the fact's choices, or ""."""
    spec = inputs.get(condition.qualified_fact)
    choices = SEVERITIES if spec is None else ("yes", "no") if spec.kind is InputKind.YES_NO else spec.choices
    if set(condition.values) <= set(choices):
        return ""
    if (match := OPERATOR_RE.match(condition.value)) and match.end():
        operand = condition.value[match.end() :]
        values = split_values(operand) if match["list"] else ()
        negated = condition.negated != bool(match["negation"] or match["none"])
        intended = Condition(condition.fact, "" if values else operand, negated, values)
        return format_message(
            "Everything after “is” is compared as one value. Did you mean “{}”?", _name_condition(intended)
        )
    return f"The possible values are {', '.join(choices)}." if choices else ""


def find_conflict(conditions: Sequence[Condition], inputs: Mapping[str, Input]) -> list[Condition]:
    """Return a minimal set of the conditions that cannot all be true, or an empty list. `inputs` is keyed by fact."""
    for fact in dict.fromkeys(condition.qualified_fact for condition in conditions):
        related_facts = MIGRATION_FACTS if fact in MIGRATION_FACTS else (fact,)
        conflict = [condition for condition in dict.fromkeys(conditions) if condition.qualified_fact in related_facts]
        if fact in MIGRATION_FACTS:
            states: Sequence[Sequence[object]] = MIGRATION_STATES
        elif fact in inputs:
            states = [[value] for value in _iter_input_values(inputs[fact], conflict)]
        else:
            states = [[value] for value in (SEVERITIES if fact == "incident.severity" else (False, True))]
        scenarios = [dict(zip(related_facts, state, strict=True)) for state in states]
        failures = [{condition for condition in conflict if not condition.evaluate(facts)} for facts in scenarios]
        if all(failures):
            for condition in reversed(conflict.copy()):
                others = set(conflict) - {condition}
                if all(failed & others for failed in failures):
                    conflict.remove(condition)
            return conflict
    return []


def _iter_input_values(spec: Input, conditions: Sequence[Condition]) -> Iterator[object]:
    """Yield an accepted value of the input for each case that the conditions can tell apart."""
    mentioned = [value for condition in conditions for value in condition.values]
    candidates: list[object] = ["", "yes", "no", "No", "nO", "NO", *spec.choices, *mentioned]
    for number in range(len(mentioned) + 1):  # at least one number, list and time that no condition mentions
        candidates += [str(number), [str(number)], f"{2000 + number}-01-01T00:00:00Z"]
    candidates += [value[2:-2].split("', '") for value in mentioned]  # a list is compared as text: ['a', 'b']
    for candidate in candidates:
        with suppress(ParseError):
            yield resolve_value(spec, candidate)
