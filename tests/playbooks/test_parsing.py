"""Parsing any text returns a playbook or raises validation problems with line numbers."""

import json

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from apps.playbooks.definition.guidance import Link
from apps.playbooks.definition.playbook import (
    DEFAULT_APPROVALS,
    ActionStep,
    Approvals,
    CheckStep,
    EscalationLevel,
    HumanStep,
)
from apps.playbooks.definition.vocabulary import OnFailure, PlaybookKind, RollbackScope, Symptom
from apps.playbooks.file_format.parser import parse, parse_json, parse_json_text
from apps.playbooks.file_format.writer import content_hash
from apps.playbooks.yaml_text import reader
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK

HEADER = "version: 1\nslug: a\nname: A\n"
STEPS = "steps:\n  - {name: Look, check: {path: /}}\n"


def get_problems(text):
    with pytest.raises(InvalidPlaybookError) as exc_info:
        parse(text)
    return exc_info.value.problems


def assert_valid_problems(error):
    """Assert that the error lists between 1 and 50 problems, the most that the parser reports, each with a message."""
    assert 1 <= len(error.problems) <= 50
    assert all(problem.message for problem in error.problems)


def test_example_playbook_is_parsed():
    playbook = parse(MINIMAL_PLAYBOOK)
    assert playbook.approvals == Approvals(all_of=("founder", "client-success-lead"), due_minutes=5)
    assert [type(step) for step in playbook.steps] == [ActionStep] * 3 + [CheckStep, ActionStep]
    assert playbook.steps[0].parameters == {"flags": "{release.flags}"}
    assert playbook.steps[3].check.path == "/api/health"
    assert playbook.steps[4].on_failure is OnFailure.CONTINUE
    assert playbook.required_roles == {"flags", "hosting", "cache"}
    assert [step.line for step in playbook.steps] == [6, 7, 8, 9, 10]


def test_every_field_is_parsed():
    playbook = parse(FULL_PLAYBOOK)
    assert playbook.kind is PlaybookKind.ROLLBACK
    assert playbook.summary == "Two lines,\nand the second one.\n"
    assert playbook.triggers[1].above == 1
    assert playbook.triggers[1].for_minutes == 10
    assert playbook.approvals.needed == 2
    assert playbook.approvals_for("P0").needs_no_approval
    # P1 overrides the approvers and due time, and inherits the expiry and escalation policy (`ladder`).
    escalation_levels = (EscalationLevel(5, ("on-call-engineer",)), EscalationLevel(15, ("cto", "founder")))
    assert playbook.approvals_for("P1") == Approvals(
        ("cto",), due_minutes=10, expires_minutes=90, escalation_policy=escalation_levels
    )
    assert playbook.approvals_for("P0").notify_afterwards == ("technical-lead", "cto")
    assert playbook.approvals_for("P3") == playbook.approvals
    assert playbook.inputs[2].default == ("a", "b")
    assert playbook.data_loss[0].name == "share-links-made-since-the-release-stop-opening"
    assert isinstance(playbook.steps[2], HumanStep)
    assert playbook.steps[2].evidence
    assert playbook.steps[1].check.contains == '{"ok": {"deep": true}}'
    assert playbook.checklists[0].items[1].id == "tokens"
    assert playbook.message("Public").subject == "Sorry"
    assert playbook.links[0] == Link("Release checklist")
    assert playbook.decisions[0].symptoms == (Symptom.OUTAGE, Symptom.SIGN_IN)
    assert playbook.recovery is not None
    assert playbook.recovery.scope is RollbackScope.DATA
    assert [str(condition) for condition in playbook.steps[3].only_if][1] == "not release.reversible_migrations"
    assert (playbook.steps[3].enables, playbook.steps[4].disables) == ("maintenance", "maintenance")
    assert playbook.verification[0].checks[0].check.path == "/api/health"
    assert playbook.required_roles == {"cache", "chat", "metrics"}


def test_missing_approvals_use_default():
    assert parse(HEADER + STEPS).approvals == DEFAULT_APPROVALS
    assert not DEFAULT_APPROVALS.needs_no_approval


def test_message_step_continues_on_failure_by_default():
    playbook = parse(HEADER + "steps:\n  - {name: Tell, use: chat.post, with: {text: hi}}\n")
    assert playbook.steps[0].on_failure is OnFailure.CONTINUE


def test_json_and_yaml_parse_to_same_playbook():
    document = {
        "version": 1,
        "slug": "a",
        "name": "A",
        "steps": [{"name": "Look", "check": {"path": "/"}}],
    }
    assert parse_json(document) == parse(HEADER + STEPS) == parse_json_text(json.dumps(document))
    assert content_hash(parse(json.dumps(document))) == content_hash(parse_json(document))


@pytest.mark.parametrize(
    ("text", "line", "expected_message"),
    [
        ("", 1, "empty"),
        ("- a", 1, "mapping"),
        (HEADER, 1, "requires “steps”"),
        (HEADER + "steps: []\n", 4, "at least one step"),
        ("slug: a\nname: A\n" + STEPS, 1, "requires “version”"),
        ("version: 2\nslug: a\nname: A\n" + STEPS, 1, "must be 1"),
        ("version: true\nslug: a\nname: A\n" + STEPS, 1, "must be 1"),
        ("version: 1\nslug: A b\nname: A\n" + STEPS, 2, "lowercase letters"),
        (HEADER + "nmae: x\n" + STEPS, 4, "Did you mean “name”?"),
        (HEADER + "name: B\n" + STEPS, 4, "Duplicate key “name”, first defined on line 3"),
        (HEADER + "owner: &x a\n" + STEPS, 4, "YAML anchors"),
        (HEADER + "owner: *x\n" + STEPS, 4, "YAML anchors"),
        (HEADER + "owner: !!python/object:os.system a\n" + STEPS, 4, "YAML tags"),
        (HEADER + "owner: ! a\n" + STEPS, 4, "YAML tags"),
        (HEADER + "target_minutes: .nan\n" + STEPS, 4, "must be a finite number"),
        (HEADER + "target_minutes: -.inf\n" + STEPS, 4, "must be a finite number"),
        (HEADER + "target_minutes: 1e999\n" + STEPS, 4, "must be a finite number"),
        (HEADER + "target_minutes: 9999999999999999\n" + STEPS, 4, "too large"),
        (HEADER + "target_minutes: true\n" + STEPS, 4, "must be an integer"),
        (HEADER + "target_minutes: 0\n" + STEPS, 4, "between 1 and"),
        (HEADER + 'owner: "a\\u0000b"\n' + STEPS, 4, "U+0000"),
        (HEADER + 'owner: "a\\u202eb"\n' + STEPS, 4, "U+202E"),
        (HEADER + 'owner: "\\U00110000"\n' + STEPS, None, "unsupported character or escape"),
        (HEADER + "owner: \x07\n" + STEPS, 4, "unsupported character or escape"),
        (HEADER + STEPS + "---\na: 1\n", 6, "single YAML document"),
        ("%YAML 1.1\n---\n" + HEADER + STEPS, 2, "YAML directives"),
        (HEADER + "? [a]\n: b\n" + STEPS, 4, "Field names must be plain strings"),
        (HEADER + "owner: a: b\n" + STEPS, 4, "quote the value"),
        (HEADER + "owner Ann\n\n# Steps\n" + STEPS, 4, "needs a colon"),
        (HEADER + "owner: 'Ann\n" + STEPS, 4, "never closed"),
        (HEADER + "tags:\n    - a\n  - b\n" + STEPS, 6, "indentation"),
        (HEADER + "owner: [a]\n" + STEPS, 4, "must be a string"),
        (HEADER + "owner: 2.30\n" + STEPS, 4, "in quotes"),
        (HEADER + "approvals: {all_of: [a], any_of: [b]}\n" + STEPS, 4, "not both"),
        (HEADER + "approvals: {all_of: }\n" + STEPS, 4, "“all_of” has no value"),
        (HEADER + "approvals: {any_of: []}\n" + STEPS, 4, "at least one role"),
        (HEADER + "approvals: {all_of: [a], needed: 1}\n" + STEPS, 4, "can only be used with “any_of”"),
        (HEADER + "inputs: {a: {kind: choice}}\n" + STEPS, 4, "choices"),
        (HEADER + "inputs: {A: {}}\n" + STEPS, 4, "lowercase letters"),
        (HEADER + "triggers: [{above: 3}]\n" + STEPS, 4, "requires “text” or “signal”"),
        (HEADER + "triggers: [{signal: a, use: errors}]\n" + STEPS, 4, "<connection role>.<check>"),
        (HEADER + "links: [{title: a, url: 'javascript:alert(1)'}]\n" + STEPS, 4, "https://"),
        (HEADER + "links: [{title: a, url: 'https://a/', playbook: b}]\n" + STEPS, 4, "not both"),
        (HEADER + "contacts: [{name: a, email: nobody}]\n" + STEPS, 4, "single email address"),
        (HEADER + "language: English please\n" + STEPS, 4, "must be a language code"),
        (HEADER + "recovery: {reach: planet}\n" + STEPS, 4, "must be one of"),
        (HEADER + "decisions: [{issue: a, wrong: [{a: b}]}]\n" + STEPS, 4, "Each entry in “symptoms” must be one of"),
        (HEADER + "decisions: [{issue: a, severity: P9}]\n" + STEPS, 4, "P0, P1, P2, P3"),
        (HEADER + "decisions: [{issue: a, above_percent: 50, up_to_percent: 10}]\n" + STEPS, 4, "less than"),
        (HEADER + "decisions: [{issue: a, above_percent: 101}]\n" + STEPS, 4, "between 0 and 100"),
        (HEADER + "approvals: {any_of: [a], ladder: [{minutes: 5}]}\n" + STEPS, 4, "“minutes” and “roles”"),
        (HEADER + "verification: [{title: a, items: [b]}]\n" + STEPS, 4, "requires “until_minutes”"),
        (
            HEADER + "verification: [{title: a, from_minutes: 5, until_minutes: 5, items: [b]}]\n" + STEPS,
            4,
            "must be greater than “from_minutes”",
        ),
        (HEADER + "verification: [{title: a, until_minutes: 5}]\n" + STEPS, 4, "requires “checks”"),
        (
            HEADER + "verification: [{title: a, until_minutes: 5, checks: [{name: b, human: c}]}]\n" + STEPS,
            4,
            "Stages are read-only",
        ),
        (HEADER + "checklists: [{title: t, items: [{id: x, text: a}, {id: x, text: b}]}]\n" + STEPS, 4, "“x”"),
        (HEADER + "messages: [{name: a, text: a}, {name: a, text: a}]\n" + STEPS, 4, "Duplicate message name"),
    ],
)
def test_error_is_reported_with_its_line(text, line, expected_message):
    parse_problems = get_problems(text)
    assert any(expected_message in problem.message and problem.line == line for problem in parse_problems), [
        str(problem) for problem in parse_problems
    ]


@pytest.mark.parametrize(
    ("step", "expected_message"),
    [
        ("{name: a}", "exactly one of"),
        ("{name: a, use: hosting.rollback, human: b}", "exactly one of"),
        ("{use: hosting.rollback}", "requires “name”"),
        ("{name: a, use: hosting}", "<connection role>.<action>"),
        ("{name: a, use: hosting.__class__}", "<connection role>.<action>"),
        ("{name: a, use: hostings.rollback}", "Unknown connection role"),
        ("{name: a, use: hosting.rollback, with: [a]}", "must be a mapping"),
        (
            "{name: a, use: hosting.rollback, on_failure: explode}",
            "must be one of: halt, ask, continue, compensate",
        ),
        ("{name: a, use: hosting.rollback, gives_up_seconds: -1}", "must be an integer"),
        ("{name: a, check: {}}", "exactly one of “path”, “url” or “use”"),
        ("{name: a, check: {path: /, url: 'https://x'}}", "exactly one of “path”, “url” or “use”"),
        ("{name: a, check: {path: /, use: metrics.health}}", "exactly one of “path”, “url” or “use”"),
        ("{name: a, check: {use: health}}", "“use” must be <connection role>.<check>"),
        ("{name: a, check: {use: nowhere.health}}", "Unknown connection role"),
        ("{name: a, check: {use: metrics.health, status: 200}}", "unknown field “status”"),
        ("{name: a, check: {use: metrics.health, with: [a]}}", "must be a mapping"),
        ("{name: a, check: {use: metrics.health, with: {part: '{no.thing}'}}}", "Unknown placeholder"),
        ("{name: a, check: {path: //evil.example/}}", "must start with a single /"),
        ("{name: a, check: {path: 'a b'}}", "must start with a single /"),
        ("{name: a, check: {url: 'file:///etc/passwd'}}", "https://"),
        ("{name: a, check: {url: 'https://u:p@x/'}}", "without credentials"),
        ("{name: a, check: {url: 'https://[x/'}}", "https://"),
        ("{name: a, check: {path: /, method: POST}}", "must be GET or HEAD"),
        ("{name: a, check: {path: /, header: {'a b': c}}}", "Invalid header name"),
        ("{name: a, check: {path: /, json: [1]}}", "fields expected in the response"),
        ("{name: a, human: '{inputs.nope}'}", "not declared under inputs"),
        ("{name: a, human: '{x.__class__}'}", "Unknown placeholder {x.__class__}"),
        ("{name: a, human: '{0.__class__}'}", "Unknown placeholder {0.__class__}"),
        ("{name: a, human: '{release.version!r}'}", "Unknown placeholder"),
        ("{name: a, human: '{ release.version }'}", "Remove the spaces"),
        ("{name: a, use: chat.post, with: {deep: [{er: '{settings.SECRET_KEY}'}]}}", "Unknown placeholder"),
        ("{name: a, human: b, risk: mortal}", "safe, disruptive, destructive"),
        ("{name: a, human: b, only_if: when it rains}", "Invalid condition"),
        ("{name: a, human: b, only_if: [release.mood]}", "Unknown condition"),
        ("{name: a, human: b, only_if: inputs.nope}", "Unknown condition"),
        ("{name: a, human: b, only_if: incident.severity}", "is P0"),
        ("{name: a, human: b, only_if: release.flags is yes}", "takes no value"),
        ("{name: a, check: {path: /, holds_minutes: 0}}", "must be an integer"),
        ("42", "mapping"),
    ],
)
def test_step_error_is_reported_with_its_line(step, expected_message):
    parse_problems = get_problems(f"{HEADER}steps:\n  - {step}\n")
    assert any(expected_message in problem.message and problem.line == 5 for problem in parse_problems), [
        str(problem) for problem in parse_problems
    ]


def test_size_and_depth_limits_are_enforced():
    assert "256 KB" in get_problems(HEADER + "#" * 300_000)[0].message
    assert "levels deep" in get_problems("a: " + "[" * 2_000)[0].message
    assert (
        "levels deep"
        in get_problems("".join(f"{'  ' * depth}a:\n" for depth in range(40)) + "  " * 40 + "a: 1")[0].message
    )
    too_many_steps = HEADER + "steps:\n" + "  - {name: a, check: {path: /}}\n" * 201
    assert "the maximum is 200" in get_problems(too_many_steps)[0].message
    assert parse(HEADER + "steps:\n" + "  - {name: a, check: {path: /}}\n" * 200)
    assert "characters" in get_problems(HEADER + f"owner: {'a' * 121}\n" + STEPS)[0].message
    # At most 50 problems are reported.
    assert len(get_problems(HEADER + "steps: [" + "{}, " * 199 + "]")) == 50


@pytest.mark.parametrize(
    "document",
    [
        None,
        [],
        {"version": float("nan")},
        {"version": object()},
        {1: 2},
        {"a" * 500: 1},
        {"a": "\ud800"},
        {"a": "x" * 300_000},
        {"a": [0] * 60_000},
        {"a": 10**400},
    ],
)
def test_invalid_json_document_is_rejected_without_line_numbers(document):
    with pytest.raises(InvalidPlaybookError) as exc_info:
        parse_json(document)
    assert {problem.line for problem in exc_info.value.problems} == {None}


def test_circular_and_malformed_json_is_rejected():
    circular: list = []
    circular.append(circular)
    with pytest.raises(InvalidPlaybookError):
        parse_json(circular)
    for text in ("[" * 100_000, b"\xff", '{"a": 1, "a": 2}', "1" * 10_000, "{"):
        with pytest.raises(InvalidPlaybookError):
            parse_json_text(text)


YAML_FRAGMENTS = st.sampled_from(
    [*"[]{}:,-?|>&*!%@`#'\"\n \t", "a: ", "- ", "\n  ", "version: 1\n", "steps:", "name", "use: ", "check: ",
     "<<: ", "\\u", "{inputs.a}", "approvals: ", "all_of: ", "1e9", ".nan", "null", "---\n", "...\n", "\x00",
     "\x85", "\u2028", "\ud800", "😀"]
)  # fmt: skip


@settings(max_examples=300, deadline=None)
@given(
    st.one_of(
        st.text(),
        st.lists(YAML_FRAGMENTS).map("".join),
        st.integers(0, len(FULL_PLAYBOOK)).map(lambda offset: FULL_PLAYBOOK[:offset]),
    )
)
@example("? ")
@example("{,}")
@example('"\\x')
def test_arbitrary_text_raises_only_validation_errors(text):
    try:
        parse(text)
    except InvalidPlaybookError as error:
        assert_valid_problems(error)


@pytest.mark.slow
@settings(max_examples=200, deadline=None)
@given(st.integers(0, len(FULL_PLAYBOOK) - 1), YAML_FRAGMENTS, st.integers(0, 12))
def test_mutated_playbook_raises_only_validation_errors(offset, fragment, cut_length):
    try:
        parse(FULL_PLAYBOOK[:offset] + fragment + FULL_PLAYBOOK[offset + cut_length :])
    except InvalidPlaybookError as error:
        assert_valid_problems(error)


@settings(max_examples=60, deadline=None)
@given(st.integers(0, len(FULL_PLAYBOOK) - 1), YAML_FRAGMENTS, st.integers(0, 12))
@example(0, "\n>-\n...\n", 0)
@example(FULL_PLAYBOOK.index("summary: ") + 9, ">-\n  first\u2028  second\n\n  third\n#", 0)
def test_fast_reader_matches_slow_reader(offset, fragment, cut_length):
    text = FULL_PLAYBOOK[:offset] + fragment + FULL_PLAYBOOK[offset + cut_length :]
    try:
        slow_result = reader.parse_pure_python(text)
    except InvalidPlaybookError:
        return  # the fast reader may be more lenient
    assert [*iter_positions(reader.parse_yaml(text))] == [*iter_positions(slow_result)]


def iter_positions(node):
    """Yield every value with its position, except for nulls, which the two readers position differently."""
    yield node.path, node.key_line, *(() if node.value is None else (node.line, node.column))
    if isinstance(node.value, dict | list):
        for child in node.value.values() if isinstance(node.value, dict) else node.value:
            yield from iter_positions(child)
    else:
        yield node.value


JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: (
        st.lists(inner) | st.dictionaries(st.sampled_from(["steps", "approvals", "all_of", "check", "a"]), inner)
    ),
)


@settings(max_examples=200, deadline=None)
@given(JSON_VALUES)
def test_arbitrary_json_raises_only_validation_errors(document):
    for candidate in (
        document,
        {"version": 1, "slug": "a", "name": "A", "steps": document, "approvals": document},
    ):
        try:
            parse_json(candidate)
        except InvalidPlaybookError as error:
            assert_valid_problems(error)
