"""A step can require approvals before it starts; a step with only approvals is a gate."""

from __future__ import annotations

import jsonschema
import pytest

from apps.playbooks.definition.playbook import ActionStep, Approvals, GateStep
from apps.playbooks.definition.step_comparison import list_missing_gates
from apps.playbooks.editor import step_order
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.difference_risks import ChangeRisk
from apps.playbooks.file_format.parser import parse, parse_json_text
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.file_format.writer import content_hash, to_canonical_bytes, to_yaml
from apps.playbooks.linter.linter import lint
from apps.playbooks.models import Revision
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.playbooks.yaml_text.reader import parse_yaml
from tests.editor_pages import EditorPage
from tests.playbooks.catalogue import CATALOGUE
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.editor_forms import change_step
from tests.support.clients import sign_in

GATE_STEP = (
    "  - {name: The hotfix may go out, approvals: {all_of: [technical-lead, reliability-partner], due_minutes: 10}}\n"
)
WITH_GATE = MINIMAL_PLAYBOOK + GATE_STEP
CLEAR_CACHE_ACTION = 'use: cache.delete_prefix, with: {prefix: "share:"}'
WITH_STEP_APPROVALS = MINIMAL_PLAYBOOK.replace(
    CLEAR_CACHE_ACTION, f"{CLEAR_CACHE_ACTION}, approvals: {{any_of: [founder, cto], needed: 2}}"
)
PLAYBOOK_URL = "/playbooks/portal-release-rollback"


def test_step_approvals_are_parsed():
    step = parse(WITH_STEP_APPROVALS).steps[2]
    assert isinstance(step, ActionStep)
    assert step.approvals == Approvals(any_of=("founder", "cto"), needed=2)
    assert parse(MINIMAL_PLAYBOOK).steps[2].approvals is None


def test_step_with_only_approvals_is_gate():
    gate = parse(WITH_GATE).steps[-1]
    assert isinstance(gate, GateStep)
    assert gate.approvals == Approvals(all_of=("technical-lead", "reliability-partner"), due_minutes=10)


@pytest.mark.parametrize("text", [WITH_GATE, WITH_STEP_APPROVALS])
def test_step_approvals_round_trip_through_yaml_and_json(text):
    playbook = parse(text)
    assert parse(to_yaml(playbook)) == playbook
    assert parse_json_text(to_canonical_bytes(playbook)) == playbook
    jsonschema.Draft202012Validator(json_schema()).validate(parse_yaml(text).to_python())


def test_step_approvals_affect_content_hash_and_diff():
    assert content_hash(parse(WITH_STEP_APPROVALS)) != content_hash(parse(MINIMAL_PLAYBOOK))
    sentences = diff_playbooks(parse(MINIMAL_PLAYBOOK), parse(WITH_STEP_APPROVALS)).sentences
    assert len(sentences) == 1
    assert "Step approval added: “Approvers: 2 of Founder, Cto ↵ Request expiry (minutes): 60”." in sentences[0]


@pytest.mark.parametrize(
    ("rule", "expected_error"),
    [
        ("{all_of: []}", "must list at least one role"),
        ("{due_minutes: 5}", "must list at least one role"),
        ("{all_of: [cto], any_of: [cto]}", "not both"),
        ("{all_of: [cto], by_severity: {}}", "unknown field “by_severity”"),
        ("[cto]", "must be a mapping"),
    ],
)
def test_invalid_step_approval_rule_is_rejected(rule, expected_error):
    text = f"{MINIMAL_PLAYBOOK}  - {{name: Gate, approvals: {rule}}}\n"
    with pytest.raises(InvalidPlaybookError) as exc_info:
        parse(text)
    assert expected_error in " ".join(problem.message for problem in exc_info.value.problems)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.Draft202012Validator(json_schema()).validate(parse_yaml(text).to_python())


def test_step_with_only_a_name_is_rejected():
    with pytest.raises(InvalidPlaybookError, match="or only “approvals”"):
        parse(MINIMAL_PLAYBOOK + "  - {name: Nothing}\n")


def test_linter_checks_step_approvals():
    # Due after 90 minutes, but requests expire after 60 by default.
    invalid_text = WITH_GATE.replace("technical-lead, reliability-partner", "nobody-has-this").replace("10}", "90}")
    codes = {finding.code for finding in lint(parse(invalid_text), CATALOGUE)}
    assert "due_after_expiry" in codes


def test_step_approvals_can_be_edited_in_form(mavericks, rae):
    RevisionFactory(organisation=mavericks, content=WITH_STEP_APPROVALS, published=True)
    page = EditorPage(sign_in(rae, force=True), f"{PLAYBOOK_URL}/draft/steps/3/")
    rule = {"approvals-who": "all", "approvals-voters": ["founder", "technical-lead"], "approvals-due_minutes": 7}
    assert page.type(rule) == 200
    step = parse(Revision.objects.get(number=2).content).steps[2]
    assert step.approvals == Approvals(all_of=("founder", "technical-lead"), due_minutes=7)
    # Clearing the approval mode removes the rule.
    assert page.type({"approvals-who": ""}) == 200
    assert parse(Revision.objects.get(number=2).content).steps[2].approvals is None


def test_changing_step_approvals_leaves_other_steps_intact():
    new_text = change_step(WITH_GATE, 6, approvals={"all_of": ["cto"], "due_minutes": 3})
    assert parse(new_text).steps[:5] == parse(WITH_GATE).steps[:5]
    assert parse(new_text).steps[5].approvals == Approvals(all_of=("cto",), due_minutes=3)


GUARDED = """\
version: 1
slug: guarded
name: Guarded
steps:
  - {name: Back up, manual: Take a backup.}
  - {name: Gate, approvals: {all_of: [cto]}, only_if: release.flags}
  - {name: Verify, check: {path: /}}
  - {name: Announce, use: chat.post, with: {text: Starting.}}
  - {name: Delete keys, use: cache.delete_prefix, with: {prefix: "share:"}}
  - {name: Restart, manual: Restart the workers.}
"""


@pytest.mark.parametrize(
    ("content", "is_weaker"),
    [
        pytest.param(
            GUARDED.replace("release.flags", "[release.flags, release.migrations]"), True, id="condition added"
        ),
        pytest.param(change_step(GUARDED, 2, only_if="release.migrations"), True, id="condition replaced"),
        pytest.param(step_order.move(GUARDED, 2, 5), True, id="gate behind an action"),
        pytest.param(step_order.move(GUARDED, 6, 1), True, id="manual step ahead of the gate"),
        pytest.param(step_order.move(change_step(GUARDED, 5, name="Tidy"), 5, 1), True, id="action renamed and moved"),
        pytest.param(GUARDED.replace(", only_if: release.flags", ""), False, id="condition removed"),
        pytest.param(change_step(GUARDED, 2, name="Approval"), False, id="gate renamed"),
        pytest.param(step_order.move(GUARDED, 2, 1), False, id="gate moved earlier"),
        pytest.param(step_order.move(GUARDED, 2, 4), False, id="gate behind a check and a message"),
        pytest.param(step_order.move(GUARDED, 6, 5), False, id="guarded steps reordered"),
    ],
)
def test_gate_that_guards_less_is_a_weakening(content, is_weaker):
    assert bool(list_missing_gates(parse(content).steps, parse(GUARDED).steps)) is is_weaker


GATE = "{name: Gate, approvals: {all_of: [cto]}%s}"
RESTORE = "{name: Restore, manual: Restore the backup%s, risk: destructive}"
DELETE = "{name: Delete %s, use: cache.delete_prefix, with: {prefix: %s}}"
TMP, SESSIONS, PAGES = (DELETE % (prefix, prefix) for prefix in ("tmp", "sessions", "pages"))


def build_playbook(*steps):
    return parse(f"{{version: 1, slug: a, name: A, inputs: {{m: {{}}}}, steps: [{', '.join(steps)}]}}")


@pytest.mark.parametrize(
    ("old", "new", "is_weaker"),
    [
        ([GATE % "", RESTORE % ""], [RESTORE % ".", GATE % ""], True),
        ([TMP, GATE % "", SESSIONS], [SESSIONS, GATE % "", TMP], True),
        ([TMP, GATE % "", SESSIONS], [PAGES, GATE % "", SESSIONS], False),
        ([GATE % "", SESSIONS], [TMP, GATE % "", SESSIONS], False),
        ([TMP, GATE % "", SESSIONS], [TMP, GATE % "", PAGES], False),
        ([RESTORE % ", approvals: {all_of: [cto]}"], [RESTORE % "", GATE % ""], True),
    ],
)
def test_work_is_compared_with_its_parameters(old, new, is_weaker):
    assert bool(list_missing_gates(build_playbook(*new).steps, build_playbook(*old).steps)) is is_weaker


@pytest.mark.parametrize("body", ["", ", use: chat.post, with: {text: Hi}", ", manual: Confirm.", ", check: {path: /}"])
def test_approval_on_step_without_effect_is_a_gate(body):
    old = build_playbook(GATE % body, RESTORE % "")
    for steps in ([RESTORE % "", GATE % body], [GATE % f"{body}, only_if: release.flags", RESTORE % ""]):
        assert list_missing_gates(build_playbook(*steps).steps, old.steps)
        assert [change.risk for change in diff_playbooks(old, build_playbook(*steps)).list_changes({})] == [
            ChangeRisk.APPROVALS
        ]


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        ("incident.severity is P0", "incident.severity in [P0, P1]"),
        ("not incident.severity in [P1, P2, P3]", "incident.severity in [P0, P1]"),
        ("m is a", "inputs.m"),
        ("m is a", "not m is b"),
    ],
)
def test_only_narrowing_a_gate_is_a_weakening(narrow, wide):
    narrow, wide = (build_playbook(GATE % f', only_if: "{text}"', RESTORE % "") for text in (narrow, wide))
    assert list_missing_gates(narrow.steps, wide.steps)
    assert not list_missing_gates(wide.steps, narrow.steps)
