"""What a playbook does follows from what its steps declare."""

import pytest

from apps.playbooks.definition.effects import may_revert_code, predict_kinds, predict_operations, refers_to_target
from apps.playbooks.file_format.parser import parse

ROLLBACK = '{name: A, use: hosting.rollback, with: {deployment: "{target.reference}"}}'
FLAGS = "{name: Roll back to the last release, use: flags.flags_off, with: {flags: [search]}}"
RESTORE = "{name: B, use: database.restore, with: {time: '2026-01-01T00:00:00Z'}}"
MANUAL = "{name: Restore the database and roll back, manual: Call the vendor.}"
VARIABLE = "{name: C, use: hosting.put_variable_back, with: {variable: KEY}}"
REBUILD = '{name: D, use: hosting.redeploy, with: {deployment: "{previous.reference}"}}'
WORKFLOW = "{name: E, use: code.dispatch_workflow, with: {workflow: undo.yml}}"


def parse_steps(*steps):
    return parse(f"version: 1\nslug: example\nname: Example\nsteps: [{', '.join(steps)}]")


@pytest.mark.parametrize(
    ("steps", "kinds"),
    [
        ([FLAGS, ROLLBACK, "{name: F, use: hosting.drain_release, with: {deployment: x}}"], ["release", "flags"]),
        ([FLAGS, MANUAL], ["flags"]),
        ([ROLLBACK, RESTORE, MANUAL], ["data", "release"]),
        (["{name: G, manual: Use the console., restores: true, risk: destructive}"], ["data"]),
        (["{name: H, manual: 'Deploy {target.version}.'}"], ["release"]),
        ([VARIABLE, REBUILD], ["configuration"]),
        ([REBUILD], ["build"]),
        ([VARIABLE, "{name: I, use: hosting.build, with: {branch: fix}}"], ["configuration", "build"]),
        ([MANUAL], ["other"]),
        ([WORKFLOW], ["other"]),
        (["{name: J, use: chat.post, with: {text: 'Back on {target.version}'}}"], []),
        (
            [
                "{name: K, use: flags.flags_off, with: {flags: [mail]}, enables: quiet}",
                "{name: L, use: flags.flags_on, with: {flags: [mail]}, disables: quiet}",
            ],
            ["other"],
        ),
    ],
)
def test_kinds_follow_from_the_steps_and_not_from_their_names(steps, kinds):
    assert predict_kinds(parse_steps(*steps)) == kinds


@pytest.mark.parametrize(
    ("steps", "is_switch"),
    [([MANUAL], True), ([FLAGS, WORKFLOW], True), ([FLAGS, MANUAL], False), ([RESTORE, WORKFLOW], False)],
)
def test_opaque_step_is_assumed_to_switch_only_if_nothing_else_explains_the_playbook(steps, is_switch):
    assert ("roll_back" in predict_operations(parse_steps(*steps), assume_switch=True)) == is_switch


def test_condition_on_the_reverted_releases_needs_a_target():
    assert refers_to_target(parse_steps("{name: A, manual: Undo it., only_if: release.migrations}"))
    assert not refers_to_target(parse_steps("{name: A, manual: Undo it., only_if: release.flags}"))


@pytest.mark.parametrize(
    ("steps", "may_revert"),
    [
        ([FLAGS, MANUAL], True),
        (["{name: A, use: hosting.build, with: {branch: stable}}", "{name: B, use: hosting.promote_build}"], True),
        ([FLAGS], False),
        ([RESTORE, MANUAL], False),
        ([VARIABLE, REBUILD], False),
    ],
)
def test_any_step_that_might_deploy_may_revert_code(steps, may_revert):
    assert may_revert_code(parse_steps(*steps)) == may_revert
