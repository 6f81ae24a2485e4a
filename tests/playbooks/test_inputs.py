"""Proposal inputs are validated against the playbook's input definitions."""

from datetime import UTC

import pytest
from django.utils import timezone

from apps.playbooks.file_format.inputs import resolve_inputs, to_placeholder_values
from apps.playbooks.file_format.parser import parse
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from tests.playbooks.examples import FULL_PLAYBOOK

# Inputs: impact (required text), scope (choice), links (list), restore_to (time), corrupted (yes/no), share (number).
PLAYBOOK = parse(FULL_PLAYBOOK)


def test_defaults_apply_to_missing_inputs():
    inputs = resolve_inputs(PLAYBOOK, {"impact": "none"})
    other_defaults = {"restore_to": "", "corrupted": "no", "share": ""}
    assert inputs == {"impact": "none", "scope": "some", "links": ["a", "b"], **other_defaults}
    assert inputs["links"] == ["a", "b"]


def test_explicitly_empty_input_stays_empty():
    inputs = resolve_inputs(PLAYBOOK, {"impact": "none", "links": [], "corrupted": "", "scope": ""})
    assert (inputs["links"], inputs["corrupted"], inputs["scope"]) == ([], "", "some")  # except a choice


def test_defaults_are_validated_like_user_input():
    capitalised_default = parse(FULL_PLAYBOOK.replace('kind: yes_no, default: "no"', "kind: yes_no, default: No"))
    assert resolve_inputs(capitalised_default, {"impact": "none"})["corrupted"] == "no"
    invalid_default = parse(FULL_PLAYBOOK.replace("kind: number}", "kind: number, default: about 5}"))
    with pytest.raises(InvalidPlaybookError) as exc_info:
        resolve_inputs(invalid_default, {"impact": "none"})
    assert [problem.path for problem in exc_info.value.problems] == ["inputs.share"]


@pytest.mark.parametrize(
    ("raw_inputs", "path"),
    [
        ({}, "inputs.impact"),
        ({"impact": ""}, "inputs.impact"),
        ({"impact": 3}, "inputs.impact"),
        ({"impact": "a\x00b"}, "inputs.impact"),
        ({"impact": "a" * 10_001}, "inputs.impact"),
        ({"impact": "a", "scope": "other"}, "inputs.scope"),
        ({"impact": "a", "links": "a"}, "inputs.links"),
        ({"impact": "a", "links": [1]}, "inputs.links"),
        ({"impact": "a", "links": ["a"] * 501}, "inputs.links"),
        ({"impact": "a", "more": "b"}, "inputs.more"),
        ({"impact": "a", "corrupted": "maybe"}, "inputs.corrupted"),
        ({"impact": "a", "share": "a lot"}, "inputs.share"),
        ({"impact": "a", "restore_to": "yesterday"}, "inputs.restore_to"),
        ({"impact": "a", "restore_to": "0001-01-01T00:00:00+11:00"}, "inputs.restore_to"),
    ],
)
def test_invalid_input_is_reported_with_path(raw_inputs, path):
    with pytest.raises(InvalidPlaybookError) as exc_info:
        resolve_inputs(PLAYBOOK, raw_inputs)
    assert [problem.path for problem in exc_info.value.problems] == [path]


def test_time_is_normalised_to_utc_and_number_is_trimmed():
    raw_inputs = {"impact": "a", "restore_to": "2026-01-31T14:05:00+11:00", "share": " 12.5 ", "corrupted": "yes"}
    inputs = resolve_inputs(PLAYBOOK, raw_inputs)
    assert (inputs["restore_to"], inputs["share"], inputs["corrupted"]) == ("2026-01-31T03:05:00Z", "12.5", "yes")


def test_json_numbers_and_booleans_are_accepted():
    inputs = resolve_inputs(PLAYBOOK, {"impact": "a", "share": 12.5, "corrupted": False})
    assert (inputs["share"], inputs["corrupted"]) == ("12.5", "no")


def test_naive_time_uses_current_time_zone():
    with timezone.override("Australia/Melbourne"):
        inputs = resolve_inputs(PLAYBOOK, {"impact": "a", "restore_to": "2026-07-01 09:05"})
    # Melbourne is UTC+10 in July. In the default time zone, only the minutes and the UTC suffix are checked.
    assert inputs["restore_to"] == "2026-06-30T23:05:00Z"
    assert resolve_inputs(PLAYBOOK, {"impact": "a", "restore_to": "2026-07-01 09:05"})["restore_to"][-6:] == "05:00Z"


def test_number_input_is_converted_for_actions():
    inputs = resolve_inputs(PLAYBOOK, {"impact": "7", "share": "12.5"})
    # "share" is a number input and is converted; "impact" is a text input and stays a string.
    values = to_placeholder_values(PLAYBOOK, inputs, UTC)
    assert (values["inputs.share"], values["inputs.impact"]) == (12.5, "7")
    assert to_placeholder_values(PLAYBOOK, resolve_inputs(PLAYBOOK, {"impact": "none"}), UTC)["inputs.share"] == ""


@pytest.mark.parametrize(("user_input", "expected"), [
    ("#47", "47"), ("!47", "47"), ("https://github.com/acme/shop/pull/47/files", "47"), ("12,5", "12.5"),
    ("https://gitlab.example/acme/web/shop/-/merge_requests/47#note_3", "47"),
])  # fmt: skip
def test_number_accepts_pull_request_references_and_decimal_comma(user_input, expected):
    assert resolve_inputs(PLAYBOOK, {"impact": "a", "share": user_input})["share"] == expected


@pytest.mark.parametrize("user_input", ["1,250", "#", "47 or 48", "https://github.com/acme/shop/pull/x"])
def test_ambiguous_number_is_rejected(user_input):
    with pytest.raises(InvalidPlaybookError) as exc_info:
        resolve_inputs(PLAYBOOK, {"impact": "a", "share": user_input})
    assert [problem.message for problem in exc_info.value.problems] == ["Enter a number, for example 12.5."]


@pytest.mark.parametrize("default", ["1970-01-01T00:00:00Z", "2100-01-01T00:00:00Z"])
def test_time_input_can_be_an_open_bound(default):
    text = FULL_PLAYBOOK.replace("kind: time}", f'kind: time, default: "{default}"}}')
    assert resolve_inputs(parse(text), {"impact": "None"})["restore_to"] == default
