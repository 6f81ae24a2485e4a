"""The groups, icons and marks in the editor's list of steps."""

from __future__ import annotations

import re

import pytest

from apps.playbooks.editor.step_outline import build_outline
from apps.playbooks.file_format.parser import parse
from tests.playbooks.editor.conftest import open_page


def build_row(organisation, step):
    [row] = build_outline(parse(f"version: 1\nslug: one\nname: One\nsteps:\n  - {step}\n"), organisation.pk)
    return row


@pytest.mark.parametrize(
    ("step", "group", "marks"),
    [
        ("{name: Notify, use: hosting.rollback, with: {deployment: a}}", "Change", ""),
        ("{name: Keys, use: cache.delete_prefix, with: {prefix: a}}", "Change", "irreversible"),
        ("{name: Delete everything, use: chat.post, with: {text: a}}", "Notify", ""),
        ("{name: Email, use: mail.send, only_if: release.migrations}", "Notify", "conditional"),
        ("{name: Site, check: {path: /}}", "Verify", ""),
        ("{name: Verify, manual: Check the page.}", "Change", "manual"),
        ("{name: Look, manual: Open the page., expect: It loads.}", "Verify", "manual"),
        ("{name: Drop, manual: Drop it., expect: It is gone., risk: destructive}", "Change", "manual irreversible"),
        ("{name: Ask, approvals: {any_of: [founder]}}", "Verify", "manual"),
        ("{name: Flags, use: flags.flags_off, data_loss: [{name: a, text: Lost.}]}", "Change", "irreversible"),
    ],
)
def test_group_and_marks_come_from_declarations(mavericks, step, group, marks):
    row = build_row(mavericks, step)
    assert row.group == group
    assert [name for name in ("conditional", "manual", "irreversible") if getattr(row, f"is_{name}")] == marks.split()


def test_step_has_a_logo_only_if_its_provider_is_known(mavericks):
    assert build_row(mavericks, "{name: A, use: cache.delete_prefix}").type.logo_url.endswith("#upstash")
    any_host = build_row(mavericks, "{name: A, use: hosting.rollback}").type
    assert (any_host.logo_url, any_host.icon) == ("", "server")


def test_heading_repeats_and_steps_keep_their_order(playbook, rae):
    page = open_page(rae, "steps/3/")
    assert re.findall(r"data-step-group>(\w+)", page.response.text) == ["Change", "Verify"]
    page.press("move/?destination=up")
    assert re.findall(r"data-step-group>(\w+)", page.response.text) == ["Change", "Verify", "Change"]
    assert [row.name for row, _ in page.response.context["listed_steps"]] == [
        "Warn support",
        "Check the site",
        "Delete keys",
    ]
