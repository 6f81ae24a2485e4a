"""Steps whose condition is false are omitted from the plan with a reason, and are never evaluated."""

from __future__ import annotations

import json
from typing import Any

import pytest

from apps.core.exceptions import InvalidInputError
from apps.playbooks.file_format.parser import parse
from apps.rollbacks.planning.applicable_steps import require_effective_plan, select_steps
from tests.support.clients import make_api_client, sign_in

PLAYBOOK_HEADER = "version: 1\nslug: x\nname: X\ninputs: {method: {title: Method}}\nsteps:\n"
FACTS: dict[str, Any] = {
    "release.migrations": [],
    "release.flags": ["a"],
    "incident.severity": "P1",
    "inputs.method": "",
}
MAINTENANCE = """
  - {name: Page up, human: Up, turns_on: page%s}
  - {name: Fix it, human: Fix}
  - {name: Page down, human: Down, turns_off: page%s}
"""
CONDITIONAL_PLAYBOOK = """
version: 1
slug: conditional
name: Conditional
approvals: {all_of: [founder, client-success-lead]}
inputs: {corrupted: {title: Which rows, kind: text}}
steps:
  - {name: Turn the flags off, use: flags.flags_off, with: {flags: "{release.flags}"}, only_if: not release.flags}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - name: Repair the rows
    human: Delete the rows {inputs.corrupted}.
    risk: destructive
    changes: The rows are gone.
    expect: The list is empty.
    only_if: inputs.corrupted
"""


@pytest.mark.parametrize(
    ("steps", "expected_steps", "expected_reasons"),
    [
        ("  - {name: a, human: a, only_if: release.migrations}\n  - {name: b, human: b}", ["b"],
         ["no migrations were reported"]),
        ("  - {name: a, human: a, only_if: [not release.flags, incident.severity is P0]}\n  - {name: b, human: b}",
         ["b"], ["the release enabled feature flags and the incident severity is not P0"]),
        (MAINTENANCE % ("", ""), ["Page up", "Fix it", "Page down"], []),
        (MAINTENANCE % (", only_if: release.migrations", ""), ["Fix it"],
         ["no migrations were reported", "“page” is not enabled"]),
        (MAINTENANCE % ("", ", only_if: release.migrations"), ["Page up", "Fix it", "Page down"], []),
    ],
)  # fmt: skip
def test_conditions_omit_steps_and_keep_on_off_steps_paired(
    steps: str, expected_steps: list[str], expected_reasons: list[str]
) -> None:
    definition, omitted = select_steps(parse(PLAYBOOK_HEADER + steps), FACTS)
    assert [step.name for step in definition.steps] == expected_steps
    assert [omitted_step.reason for omitted_step in omitted] == expected_reasons


@pytest.mark.parametrize(
    ("condition", "value", "reason"),
    [
        ("inputs.method", "", "“Method” is blank"),
        ("inputs.method", "no", "the answer to “Method” is no"),
        ("not inputs.method", "reset", "“Method” is set"),
        ("inputs.method is revert", "reset", "“Method” is not revert"),
        ("'inputs.method in [revert, fix]'", "reset", "“Method” is none of revert, fix"),
        ("'not inputs.method in [revert, reset]'", "reset", "“Method” is any of revert, reset"),
    ],
)
def test_omission_reason_names_the_input_by_its_title(condition: str, value: str, reason: str) -> None:
    definition = parse(f"{PLAYBOOK_HEADER}  - {{name: a, human: a, only_if: {condition}}}")
    assert select_steps(definition, {"inputs.method": value}).omitted[0].reason == reason


def test_plan_left_without_changing_steps_is_rejected_with_reasons() -> None:
    full_definition = parse(
        PLAYBOOK_HEADER + "  - {name: Undo it, human: a, only_if: release.migrations}\n  - {name: b, check: {path: /}}"
    )
    filtered_definition, omitted = select_steps(full_definition, FACTS)
    with pytest.raises(
        InvalidInputError, match=r"would make no changes.*“Undo it” because no migrations were reported"
    ):
        require_effective_plan(full_definition, filtered_definition.steps, omitted)
    # A playbook that only ever had checks is accepted, even if all of them are omitted.
    checks_only = parse(PLAYBOOK_HEADER + "  - {name: a, check: {path: /}, only_if: release.migrations}")
    require_effective_plan(checks_only, (), select_steps(checks_only, FACTS)[1])


def test_plan_lists_omitted_steps_and_numbers_remaining_steps(scenario: Any) -> None:
    rollback = scenario.propose(CONDITIONAL_PLAYBOOK)
    plan = json.loads(bytes(rollback.plan.canonical))
    assert [(step["position"], step["name"]) for step in plan["steps"]] == [(1, "Put the previous version back")]
    assert not rollback.approval_request.confirmation_text  # the destructive step is omitted
    omitted = make_api_client(scenario.ava).get(f"/api/v1/rollbacks/{rollback.pk}").json()["left_out"]
    assert (
        omitted
        == plan["left_out"]
        == [
            {"name": "Turn the flags off", "because": "the release enabled feature flags"},
            {"name": "Repair the rows", "because": "“Which rows” is blank"},
        ]
    )
    page = sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "<b>Repair the rows</b> is skipped because “Which rows” is blank." in page
    # The proposal form strikes through omitted steps. Providing the input enables the repair step.
    form = sign_in(scenario.rae).get(
        f"/rollbacks/new/?incident={scenario.incident.pk}&playbook=conditional&input-corrupted=4"
    )
    assert "<s>Turn the flags off</s>" in form.content.decode()
    assert "<s>Repair the rows</s>" not in form.content.decode()


def test_destructive_manual_step_makes_plan_destructive(scenario: Any) -> None:
    rollback = scenario.propose(CONDITIONAL_PLAYBOOK, corrupted="4 to 7")
    planned_step = json.loads(bytes(rollback.plan.canonical))["steps"][1]
    expected_fields = {
        "instructions": "Delete the rows 4 to 7.",
        "risk": "destructive",
        "changes": "The rows are gone.",
    }
    assert expected_fields.items() <= planned_step.items()
    assert rollback.approval_request.confirmation_text == "portal"
    assert "destructive" in rollback.approval_request.rule["decided_by"]["situation"]["impacts"]
    page = sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "<dt>Expected result</dt><dd>The list is empty." in page
