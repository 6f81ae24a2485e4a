"""Blanks in imported text become placeholders or inputs, and never stop a manual step from being published or run."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.rendering import substitute
from apps.playbooks.file_format.inputs import resolve_inputs
from apps.playbooks.file_format.parser import parse_json
from apps.playbooks.linter.linter import build_report
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.runbook_import.extraction.placeholders import MAX_INSTRUCTION_INPUTS, BlankConverter

TEXT_CODES = {"unresolved_placeholder", "looks_unresolved", "double_braces"}
HEADER = {"version": 1, "slug": "shop", "name": "Shop"}


def list_text_findings(**fields: Any) -> list[str]:
    findings = build_report(parse_json(HEADER | fields), get_installed_catalogue()).findings
    return [finding.code for finding in findings if finding.code in TEXT_CODES]


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("update-traffic a --to-revisions <GOOD_REVISION>=100", "--to-revisions {target.reference}=100"),
        ("update-traffic a --to-revisions <REVISION>=10", "{inputs.revision}=10"),
        ("vercel rollback <deployment-url>", "{target.reference}"),
        ("git revert -m 1 <commit-sha>", "{release.commit}"),
        ("git revert <good-commit>..HEAD", "{target.commit}..HEAD"),
        ("git reset --hard <COMMIT>", "{target.commit}"),
        ("git show <commit>", "{inputs.commit}"),
        ("cd gitops && git revert <commit>", "{inputs.commit}"),
        ("helm rollback shop <REVISION>", "{inputs.revision}"),
        ("kubectl rollout undo deploy/shop --to-revision=<previous-revision>", "={inputs.previous_revision}"),
        ("heroku rollback v<version>", "v{inputs.version}"),
    ],
)
def test_blank_is_the_target_only_where_the_command_needs_that_value(command: str, expected: str) -> None:
    assert BlankConverter().convert_instructions(command).endswith(expected)


@pytest.mark.parametrize(
    "text",
    [
        "sort <in >out; psql <dump 2>/dev/null; cat <<EOF>x; [ -f x ]",
        "<details><summary>More</summary><br> <note>x</note> List<String>",
        '{"id": "<ORDER_ID>"} [the <team> page](https://wiki.example/<team>) <https://shop.example>',
        "login <API_TOKEN> <password> <name>",
    ],
)
def test_other_syntax_and_secrets_stay_literal(text: str) -> None:
    converter = BlankConverter()
    assert (converter.convert_instructions(text), converter.inputs) == (text, {})


def test_inputs_are_capped_optional_and_never_empty() -> None:
    converter, text = BlankConverter(), " ".join(f"<HOST_{number}>" for number in range(40))
    fields = {"steps": [{"name": "Go", "manual": converter.convert_instructions(text)}], "inputs": converter.inputs}
    assert len(converter.inputs) == MAX_INSTRUCTION_INPUTS
    assert list_text_findings(**fields) == []
    values = resolve_inputs(parse_json(HEADER | fields), {"host_0": " ", "host_1": "db1"})
    assert (values["host_0"], values["host_1"], values["host_2"]) == ("<HOST_0>", "db1", "<HOST_2>")


def test_blanks_in_instructions_and_background_are_not_findings() -> None:
    text = "<GOOD_REVISION> <revision> [NAME] [TBD] TBD vX.Y.Z {version} ${{HOST}} {{{ name }}} {{a.b}}"
    steps = [{"name": "Use <REVISION>", "manual": text}]
    assert list_text_findings(steps=steps, background=f"{text} {{no.such}} {{{{target.version}}}}") == []


def test_blank_default_that_an_action_would_send_is_an_error() -> None:
    steps = [{"name": "Go", "use": "hosting.rollback", "with": {"deployment": "{inputs.revision}"}}]
    assert list_text_findings(steps=steps, inputs={"revision": {"default": "<REVISION>"}}) == ["unresolved_placeholder"]


def test_problem_counts_steps_from_one_and_keeps_its_path() -> None:
    steps = [{"name": "A", "manual": "Look."}, {"name": "B", "manual": "{target.verison}"}]
    with pytest.raises(InvalidPlaybookError) as exc_info:
        parse_json(HEADER | {"steps": steps})
    (problem,) = exc_info.value.problems
    assert (problem.path, problem.field_label) == ("steps[1].manual", "step 2, manual")


def test_message_inputs_are_named_after_their_meaning() -> None:
    converter = BlankConverter()
    converter.to_template("Hi [Name], we were down for [X] minutes. It affects [Y]% of orders.\nError rate: [X%]")
    titles = [spec["title"] for spec in converter.inputs.values()]
    assert titles == ["Name", "Number of minutes", "Percentage after “It affects”", "Error rate"]


@seed(1)
@settings(max_examples=300, deadline=None, database=None)
@given(st.lists(st.sampled_from([*'<>{}$%[]()" \n', "<HOST>", "<pod name>", "inputs.host", "a"]), max_size=14))
def test_instructions_render_as_written_by_default(fragments: list[str]) -> None:
    converter, text = BlankConverter(), "".join(fragments)
    template = converter.convert_instructions(text)
    assert substitute(template, {f"inputs.{name}": spec["default"] for name, spec in converter.inputs.items()}) == text
