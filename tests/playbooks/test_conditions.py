"""Step conditions are evaluated from facts alone and describe why a step is skipped."""

import json
import random
from itertools import product

import pytest

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.conditions import (
    COMPARISON_FACTS,
    FACT_DESCRIPTIONS,
    NEGATED_DESCRIPTIONS,
    Condition,
    parse_condition,
)
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.linter.step_conditions import check_conditions_satisfiable, find_conflict
from tests.playbooks.support.editor_forms import change_step

FACTS = {"release.migrations": ["0042"], "release.flags": [], "incident.severity": "P1", "inputs.method": "reset",
         "inputs.corrupted": "no"}  # fmt: skip


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("release.migrations", True),
        ("not release.migrations", False),
        ("release.flags", False),
        ("not release.flags", True),
        ("incident.severity is P1", True),
        ("not incident.severity is P1", False),
        ("inputs.method is reset", True),
        ("inputs.method is revert", False),
        ("method is reset", True),
        ("not method", False),
        ("inputs.corrupted", False),
        ("not inputs.corrupted", True),
        ("incident.severity in [P0, P1]", True),
        ("not incident.severity in [P0, P1]", False),
        ('method in ["reset, then deploy", "[a]", " \\"b\\""]', False),
        ("method is any of reset, revert", False),
        ("method is in [reset]", False),
    ],
)
def test_condition_is_evaluated_against_facts(text, expected):
    condition = parse_condition(text, {"method", "corrupted"})
    assert isinstance(condition, Condition)
    assert condition.evaluate(FACTS) is expected
    assert str(condition) == text


def test_condition_has_readable_description():
    assert Condition("release.migrations").describe() == "the release ran a migration"
    assert Condition("release.migrations", negated=True).describe() == "no migrations were reported"
    assert Condition("incident.severity", "P0", negated=True).describe() == "the incident severity is not P0"
    assert Condition("inputs.method", "reset", negated=True).describe() == "“method” is not reset"


def test_every_boolean_fact_has_negated_description():
    assert set(NEGATED_DESCRIPTIONS) == set(FACT_DESCRIPTIONS) - COMPARISON_FACTS


@pytest.mark.parametrize(
    "text", ["method in []", "method in [a,]", 'method in [""]', 'method in ["\\x"]', "release.flags in [a]"]
)
def test_invalid_list_is_rejected(text):
    assert isinstance(parse_condition(text, {"method"}), str)


PLAYBOOK = """
version: 1
slug: shop
name: Shop
inputs:
  method: {kind: choice, choices: [reset, "no", "a, b"]}
  mode: {kind: choice, choices: [reset, "no"], default: reset}
  notify: {kind: yes_no, required: true}
  ticket: {}
  count: {kind: number, required: true}
  keys: {kind: list}
steps:
  - {name: Fix, human: Fix it., only_if: %s}
"""
# Written independently of the linter: every value that the conditions below can tell apart.
VALUES_BY_FACT = {
    "incident.severity": ["P0", "P1", "P2", "P3"],
    "release.flags": [[], ["a"]],
    "inputs.method": ["", "reset", "no", "a, b"],
    "inputs.mode": ["reset", "no"],
    "inputs.notify": ["yes", "no"],
    "inputs.ticket": ["", "other", "reset", "no", "No", "yes", "a, b", "7"],
    "inputs.count": ["7", "8"],
    "inputs.keys": [[], ["reset"]],
}
MIGRATION_FACTS = ["release.migrations", "release.destructive_migrations", "release.reversible_migrations"]


def build_random_condition(generator, fact):
    is_severity = fact == "incident.severity"
    pool = ["P0", "P1", "P2", "P3", "p0"] if is_severity else ["reset", "no", "yes", "a, b", "7"]
    count = 0 if fact.startswith("release.") else generator.randint(int(is_severity), 4)
    values = tuple(generator.sample(pool, count))
    negated = generator.random() < 0.5
    return Condition(fact, values[0], negated) if count == 1 else Condition(fact, negated=negated, any_of=values)


def can_hold(conditions):
    names = sorted({condition.fact for condition in conditions} & set(VALUES_BY_FACT))
    for count, is_destructive, is_reversible, *values in product(
        [0, 1], [False, True], [False, True], *(VALUES_BY_FACT[name] for name in names)
    ):
        facts = dict(zip(MIGRATION_FACTS, [count, count and is_destructive, count and is_reversible], strict=True))
        if all(condition.evaluate(facts | dict(zip(names, values, strict=True))) for condition in conditions):
            return True
    return False


def test_conflicts_match_brute_force_evaluation():
    generator = random.Random(1)
    specs = parse(PLAYBOOK % "[]").inputs
    inputs = {f"inputs.{spec.name}": spec for spec in specs}
    groups = [MIGRATION_FACTS, *([fact] for fact in VALUES_BY_FACT)]
    conflict_count = 0
    for _ in range(1000):
        facts = [fact for group in generator.sample(groups, 2) for fact in group]
        conditions = [build_random_condition(generator, fact) for fact in generator.choices(facts, k=3)]
        assert [
            parse_condition(str(condition), {spec.name for spec in specs}) for condition in conditions
        ] == conditions
        conflict = find_conflict(conditions, inputs)
        assert bool(conflict) != can_hold(conditions), conditions
        if conflict:
            conflict_count += 1
            assert not can_hold(conflict)
            assert all(can_hold(set(conflict) - {condition}) for condition in conflict)
    assert 200 < conflict_count < 800


def test_step_that_can_never_run_is_an_error_that_suggests_any_of():
    definition = parse(PLAYBOOK % json.dumps(["incident.severity is P0", "release.flags", "incident.severity is P1"]))
    [finding] = check_conditions_satisfiable(definition, get_installed_catalogue())
    assert (finding.level, finding.code, finding.path) == ("error", "never_runs", "steps[0].only_if")
    assert finding.message == (
        "Step 1, “Fix”, can never run: it is impossible that "
        "the incident severity is P0 and the incident severity is P1."
    )
    assert "“is any of” condition: incident.severity in [P0, P1]" in finding.advice


def test_list_survives_being_written_as_yaml():
    conditions = ["incident.severity in [P0, P1]", 'not method in [reset, "a, b"]']
    definition = parse(change_step(PLAYBOOK % "[release.flags]", 1, only_if=conditions))
    assert [str(condition) for condition in parse(to_yaml(definition)).steps[0].only_if] == conditions


@pytest.mark.parametrize(
    ("text", "level", "advice"),
    [
        ("ticket is not reset", "warning", "“not ticket is reset”"),
        ("incident.severity is not P3", "error", "“not incident.severity is P3”"),
        ("incident.severity is any of P0, P1", "error", "“incident.severity in [P0, P1]”"),
        ("incident.severity is none of P0, P1", "error", "“not incident.severity in [P0, P1]”"),
        ("incident.severity is not in [P0]", "error", "“not incident.severity in [P0]”"),
        ("not incident.severity in [P2, p3]", "warning", "P0, P1, P2, P3"),
        ("not notify is true", "warning", "yes, no"),
    ],
)
def test_mistaken_value_is_reported_with_the_correction(text, level, advice):
    [finding] = check_conditions_satisfiable(parse(PLAYBOOK % json.dumps(text)), get_installed_catalogue())
    assert finding.level == level
    assert advice in finding.advice


@pytest.mark.parametrize(
    ("text", "description"),
    [
        ("ticket is not reset", "“ticket” is “not reset”"),
        ("not incident.severity in ['P2', 'P3']", "the incident severity is none of P2, P3"),
        ("ticket in ['a, b', it's, \"'c'\"]", "“ticket” is any of “a, b”, it's, 'c'"),
        ("not inputs.notify", "“notify” is not yes"),
        ("not inputs.ticket", "“ticket” is not set"),
    ],
)
def test_parsed_condition_is_described_unambiguously(text, description):
    [condition] = parse(PLAYBOOK % json.dumps(text)).steps[0].only_if
    assert condition.describe() == description
    assert parse_condition(str(condition), {"ticket", "notify"}) == condition
