"""The step picker's entries, and the steps that they add."""

from __future__ import annotations

from typing import Any

import pytest
from django.template.loader import render_to_string

from apps.playbooks.definition.placeholders import PLACEHOLDER_TYPES
from apps.playbooks.editor import new_steps
from apps.playbooks.editor.new_steps import Purpose, StepChoice, build_new_step, get_example_parameters
from apps.playbooks.file_format.parser import parse
from apps.playbooks.yaml_text.writer import emit
from tests.deployments.factories import EnvironmentFactory
from tests.playbooks.support.connections import connect


@pytest.fixture
def choices(mavericks: Any) -> list[StepChoice]:
    connect(EnvironmentFactory(service__organisation=mavericks), hosting="vercel", media="http")
    return new_steps.list_step_choices(mavericks.pk)


def test_connected_steps_come_first_and_the_others_stay_listed(choices: list[StepChoice]) -> None:
    assert choices[2] == StepChoice("use:hosting.rollback", "Roll back production", Purpose.DEPLOY, "Hosting: Vercel")
    assert choices == sorted(choices, key=lambda choice: not choice.is_connected)
    is_connected = {choice.step_type: choice.is_connected for choice in choices}
    assert is_connected["use:media.request"]
    assert not is_connected["use:hosting.restart"]
    assert "use:payments.request" not in is_connected
    context = {"add_step_url": "/", "step_choices": choices}
    connected, folded = render_to_string("playbooks/_step_picker.html", context).split("<details")
    assert connected.count('name="step_type"') == sum(is_connected.values())
    assert folded.count('name="step_type"') == folded.count("Not connected") > 0


def test_purpose_follows_the_effect_and_then_the_role(choices: list[StepChoice]) -> None:
    expected = {
        "use:backend.redeploy": Purpose.DEPLOY,
        "use:backend.import_snapshot": Purpose.DATA,
        "use:hosting.roll_back_variable": Purpose.CONFIGURATION,
        "use:cache.flush": Purpose.CONFIGURATION,
        "use:metrics.flags_off": Purpose.FLAGS,
        "use:status.create": Purpose.NOTIFY,
        "ask:database.health": Purpose.VERIFY,
        "gate": Purpose.MANUAL,
    }
    assert {choice.step_type: choice.purpose for choice in choices}.items() >= expected.items()


def test_every_new_step_parses_and_has_no_example_value(choices: list[StepChoice]) -> None:
    references = [f"{{{name}}}" for name in PLACEHOLDER_TYPES]
    steps: list[Any] = [build_new_step(choice.step_type) for choice in choices]
    for step in steps:
        parse(emit({"version": 1, "slug": "shop", "name": "Shop", "approvals": {"any_of": ["admin"]}, "steps": [step]}))
        assert all(value in references for value in step.get("check", step).get("with", {}).values())
    assert build_new_step("use:hosting.switch_alias")["with"] == {"deployment": "{target.reference}"}
    assert "with" not in build_new_step("use:cache.delete_prefix")
    assert get_example_parameters("cache.delete_prefix") == {"prefix": "pages:"}
