"""Imported instructions with blanks can be published, proposed without typing anything, and read on the run's page."""

from __future__ import annotations

import html
import json
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import HumanStep
from apps.playbooks.file_format.parser import parse_json
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.printing.elements import parse_instructions
from apps.rollbacks.planning.steps import plan_step
from apps.runbook_import.extraction.placeholders import BlankConverter
from tests.rollbacks.conftest import Scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

LITERAL = "helm rollback shop <REVISION> -n ${NAMESPACE} && docker ps --format '{{.Names}}'"


def test_blanks_stay_visible_in_the_plan(scenario: Scenario) -> None:
    converter = BlankConverter()
    script = f"{LITERAL}\nvercel rollback <deployment-url>\ngit checkout <good-commit>"
    steps = [
        {"name": "Roll back", "manual": converter.convert_instructions(f"```sh\n{script}\n```")},
        {"name": "Check", "check": {"path": "/"}},
    ]
    fields = {"version": 1, "slug": "shop", "name": "Shop", "approvals": {"all_of": ["founder"]}}
    Deployment.objects.update(commit="")
    scenario.good.refresh_from_db()

    rollback = scenario.propose(to_yaml(parse_json(fields | {"inputs": converter.inputs, "steps": steps})))

    expected = [LITERAL, f"vercel rollback {scenario.good.reference}", "git checkout <rollback target commit>"]
    planned_step = json.loads(bytes(rollback.plan.canonical))["steps"][0]
    assert planned_step["instructions"].splitlines()[1:-1] == expected
    page = html.unescape(sign_in(scenario.rae).get(rollback.get_absolute_url()).content.decode())
    assert "helm rollback shop <REVISION> -n ${NAMESPACE}" in page


def render_instructions(template: str, summary: object) -> str:
    values = {"incident.summary": summary, "incident.title": "Not **used**"}
    return plan_step(Environment(), HumanStep(name="Tell", instructions=template), 1, values, [])["instructions"]


@pytest.mark.parametrize(
    "summary", ["Down.\n2. Run:\n```sh\nls\n```", "[Console](https://shop.example)", "`rm -r x`", "2. Sign in", "~~~"]
)
def test_placeholder_value_cannot_add_markup(summary: str) -> None:
    steps, _, value = parse_instructions(render_instructions("1. Tell support:\n{incident.summary}", summary))
    [entry] = steps.entries
    assert [span.kind for span in entry.runs] == [""]
    assert (value.kind, value.runs[0].text) == ("code", summary)


@pytest.mark.parametrize(
    ("summary", "text"), [("2.30.4", "2.30.4"), ("--all", "--all"), (["a", "b"], "a, b"), (7, "7")]
)
def test_plain_value_stays_in_place(summary: object, text: str) -> None:
    assert render_instructions("{incident.summary}", summary) == text


@pytest.mark.parametrize("template", ["```sh\npurge '{incident.summary}'\n```", "Run `purge '{incident.summary}'`."])
@pytest.mark.parametrize(
    ("summary", "stays"), [("/assets/**", True), ("* * * * *", True), ("a\nls", False), ("`", False)]
)
def test_value_stays_in_code_unless_it_could_escape(template: str, summary: str, stays: bool) -> None:
    assert (f"purge '{summary}'" in render_instructions(template, summary)) is stays


def test_empty_value_is_marked_in_prose_but_not_in_a_command() -> None:
    text = render_instructions("Tell support: {incident.summary} Run `purge {incident.summary}`.", "")
    assert text == "Tell support: (incident summary not set) Run `purge `."


def test_time_is_local_in_prose_and_utc_in_a_command() -> None:
    time = datetime(2026, 12, 5, 8, 30, tzinfo=ZoneInfo("Asia/Tokyo"))
    text = render_instructions("To {incident.summary}: `restore {incident.summary}`", time)
    assert text == "To 5 Dec 2026, 08:30 JST: `restore 2026-12-04T23:30:00Z`"
