"""Steps that do not belong to a plan are left out with their reason, and nothing of them is read or filled in."""

from __future__ import annotations

import json
from typing import Any

import pytest

from apps.playbooks.file_format.parser import parse
from apps.rollbacks.planning.applicable_steps import fitted, refuse_idle
from apps.timeline.exceptions import Unacceptable
from tests.accounts.conftest import sign_in
from tests.deployments.conftest import program

HEAD = "version: 1\nslug: x\nname: X\ninputs: {method: {title: Method}}\nsteps:\n"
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
WITH_CONDITIONS = """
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
    ("steps", "left", "because"),
    [
        ("  - {name: a, human: a, only_if: release.migrations}\n  - {name: b, human: b}", ["b"],
         ["the release ran no migration"]),
        ("  - {name: a, human: a, only_if: [not release.flags, incident.severity is P0]}\n  - {name: b, human: b}",
         ["b"], ["the release turned flags on and the incident's severity is not P0"]),
        (MAINTENANCE % ("", ""), ["Page up", "Fix it", "Page down"], []),
        (MAINTENANCE % (", only_if: release.migrations", ""), ["Fix it"],
         ["the release ran no migration", "“page” is not turned on"]),
        (MAINTENANCE % ("", ", only_if: release.migrations"), ["Page up", "Fix it", "Page down"], []),
    ],
)  # fmt: skip
def test_what_does_not_belong_is_left_out_and_what_is_turned_on_is_turned_off(
    steps: str, left: list[str], because: list[str]
) -> None:
    definition, left_out = fitted(parse(HEAD + steps), FACTS)
    assert [step.name for step in definition.steps] == left
    assert [one.because for one in left_out] == because


def test_a_plan_that_would_only_look_and_tell_is_refused_with_its_reasons() -> None:
    whole = parse(HEAD + "  - {name: Undo it, human: a, only_if: release.migrations}\n  - {name: b, check: {path: /}}")
    fitting, left_out = fitted(whole, FACTS)
    with pytest.raises(Unacceptable, match=r"would change nothing here.*“Undo it”, because the release ran no migr"):
        refuse_idle(whole, fitting.steps, left_out)
    only_looks = parse(HEAD + "  - {name: a, check: {path: /}, only_if: release.migrations}")
    refuse_idle(only_looks, (), fitted(only_looks, FACTS)[1])


def test_the_plan_names_what_it_leaves_out_and_the_rest_keeps_its_numbers(stage: Any) -> None:
    rollback = stage.propose(WITH_CONDITIONS)
    plan = json.loads(bytes(rollback.plan.canonical))
    assert [(said["position"], said["name"]) for said in plan["steps"]] == [(1, "Put the previous version back")]
    assert not rollback.question.confirm  # the destructive step is not in it
    told = program(stage.ava).get(f"/api/v1/rollbacks/{rollback.pk}").json()["left_out"]
    assert told == plan["left_out"] == [
        {"name": "Turn the flags off", "because": "the release turned flags on"},
        {"name": "Repair the rows", "because": "“corrupted” is empty or “no”"},
    ]  # fmt: skip
    page = sign_in(stage.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "<b>Repair the rows</b>: “corrupted” is empty" in page
    form = sign_in(stage.rae).get(
        f"/rollbacks/new/?incident={stage.incident.pk}&playbook=conditional&input-corrupted=4"
    )
    assert "<s>Turn the flags off</s>" in form.content.decode()
    assert "<s>Repair the rows</s>" not in form.content.decode()


def test_what_a_person_destroys_counts_as_destroyed(stage: Any) -> None:
    rollback = stage.propose(WITH_CONDITIONS, corrupted="4 to 7")
    planned = json.loads(bytes(rollback.plan.canonical))["steps"][1]
    told = {"instructions": "Delete the rows 4 to 7.", "risk": "destructive", "changes": "The rows are gone."}
    assert told.items() <= planned.items()
    assert rollback.question.confirm == "portal"
    assert "destructive" in rollback.question.rule["decided_by"]["situation"]["impacts"]
    page = sign_in(stage.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "To be seen: The list is empty." in page
