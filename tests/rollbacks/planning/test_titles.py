"""A run's title states its action, its subject, its target value and its environment."""

from typing import Any
from zoneinfo import ZoneInfo

import pytest

from apps.rollbacks.planning.title import build_title

MELBOURNE = ZoneInfo("Australia/Melbourne")


def make_action_step(name: str, role: str, risk: str = "disruptive", **overrides: Any) -> dict[str, Any]:
    return {
        "kind": "action",
        "name": "A step",
        "action": name,
        "role": role,
        "risk": risk,
        "parameters": {},
        "parts": [],
        "airlock": {},
        **overrides,
    }


RELEASE = make_action_step("rollback", "hosting", parameters={"deployment": "dpl_1"}, serves_traffic=True)
RESTORE = make_action_step(
    "restore", "database", "destructive", airlock={"": {"lost_from": "2026-02-28T22:00:00+00:00"}}
)
VARIABLE = make_action_step(
    "roll_back_variable", "hosting", parameters={"variable": "DATABASE_URL", "deployment": "dpl_1"}
)
REBUILD = make_action_step("redeploy", "hosting", parameters={"deployment": "dpl_2"}, changes_release=True)
ENVIRONMENT_ROLLBACK = make_action_step(
    "roll_back_environment", "code", changes_release=True, parameters={"commit": "4BE02AA889b9"}
)
WORKFLOW = make_action_step("dispatch_workflow", "code", changes_release=True, parameters={"workflow": "undo.yml"})
CACHE = make_action_step("delete_prefix", "cache")
REVERT = make_action_step("revert_pull_request", "code", "safe", parameters={"pull_request": "42"})
FLAGS = make_action_step("flags_off", "flags", "safe", parts=["share-links", "digests"])
MANUAL_STEP = {"kind": "human", "name": "Deploy", "instructions": "Type `make deploy VERSION=v2.30.4`."}


@pytest.mark.parametrize(
    ("steps", "kind", "title", "short"),
    [
        ([FLAGS, RELEASE], "rollback", "Roll back Portal eu to v2.30.4", "rollback of Portal eu"),
        ([MANUAL_STEP], "rollback", "Roll back Portal eu to v2.30.4", "rollback of Portal eu"),
        ([RELEASE], "forward", "Roll Portal eu forward to v2.30.4", "roll-forward of Portal eu"),
        (
            [RELEASE, RESTORE],
            "rollback",
            "Restore Portal eu data to 1 Mar 2026, 09:00 AEDT",
            "restore of Portal eu",
        ),
        (
            [VARIABLE, REBUILD],
            "rollback",
            "Revert DATABASE_URL on Portal eu",
            "revert of DATABASE_URL on Portal eu",
        ),
        ([REVERT], "rollback", "Revert #42 on Portal eu", "revert of #42 on Portal eu"),
        ([CACHE, ENVIRONMENT_ROLLBACK], "rollback", "Roll back Portal eu to v2.30.4", "rollback of Portal eu"),
        ([CACHE, WORKFLOW], "rollback", "Custom playbook on Portal eu", "Custom playbook on Portal eu"),
        ([CACHE], "rollback", "Clear the Portal eu cache", "cache purge on Portal eu"),
        ([FLAGS], "rollback", "Turn off share-links and digests on Portal eu", "flag change on Portal eu"),
        (
            [make_action_step("set", "flags")],
            "rollback",
            "Change feature flags on Portal eu",
            "flag change on Portal eu",
        ),
    ],
)
def test_title_reflects_most_severe_effect(steps: Any, kind: str, title: str, short: str) -> None:
    target = {"reference": "dpl_1", "version": "v2.30.4", "commit": "4be02aa"}
    plan = {"service": {"slug": "portal"}, "kind": kind, "target": target, "previous": None}
    plan["steps"] = [{**step, "position": position} for position, step in enumerate(steps, start=1)]
    run_title = build_title(plan, "Custom playbook", MELBOURNE, "Portal eu")
    assert run_title.full == title
    assert run_title.short == short


def test_long_title_is_shortened_before_the_environment() -> None:
    plan = {"service": {"slug": "portal"}, "kind": "rollback", "target": {}, "previous": None, "steps": []}
    title = build_title(plan, "x" * 400, MELBOURNE, "Portal eu").full
    assert len(title) == 300
    assert title.endswith("x on Portal eu")


@pytest.mark.parametrize(
    ("assumes_switch", "title"), [(False, "Restart on Portal eu"), (True, "Roll back Portal eu to v2")]
)
def test_workflow_is_a_rollback_only_if_the_plan_assumes_so(assumes_switch: bool, title: str) -> None:
    target = {"id": "2", "reference": "dpl_1", "version": "v2", "commit": "4be02aa"}
    plan = {"kind": "rollback", "target": target, "previous": {"id": "3"}, "steps": [{**WORKFLOW, "position": 1}]}
    if assumes_switch:
        plan["assumes_switch"] = True
    assert build_title(plan, "Restart", MELBOURNE, "Portal eu").full == title
