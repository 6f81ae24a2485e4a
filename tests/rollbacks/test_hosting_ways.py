"""The other ways of hosting, carried out by the engine: blue-green, variables, maintenance that is always lifted."""

from __future__ import annotations

from typing import Any

from apps.deployments.production import host_watch
from tests.providers.simulators.accounts import Vercel, site
from tests.rollbacks.conftest import ONLY_HOSTING, move_to

HEAD = """
version: 1
slug: ways
name: Ways
approvals: {all_of: [founder, client-success-lead]}
steps:
"""
BLUE_GREEN = (
    HEAD
    + """
  - name: Switch the address to the previous version
    use: hosting.switch_alias
    with: {alias: api.motion-mavericks.example, deployment: "{target.reference}"}
  - {name: It answers, check: {path: /api/health, status: 200, within_seconds: 20}}
"""
)
PUT_BACK = """
  - name: Put the signing key back
    use: hosting.put_variable_back
    with: {variable: SHARE_SIGNING_KEY_ID, deployment: "{target.reference}"}
    on_failure: compensate
"""
BEHIND_THE_PAGE = (
    HEAD
    + """
  - {name: Maintenance on, use: hosting.maintenance_on, with: {page: /maintenance.html}, on_failure: compensate}
  - {name: Visitors are sent away, check: {path: /api/health, status: 307, within_seconds: 20}}
"""
    + PUT_BACK
    + """
  - name: The variables are those of before
    check: {use: hosting.variables_unchanged, with: {deployment: "{target.reference}"}, within_seconds: 20}
  - {name: Maintenance off, use: hosting.maintenance_off}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""
)
KEY = "/v10/projects/prj_portal/env?target=production&decrypt=true"


def signing_key(outside: Any) -> str:
    envs = Vercel(outside)("GET", KEY).json()["envs"]
    return next(one["value"] for one in envs if one["key"] == "SHARE_SIGNING_KEY_ID")


def test_blue_green_is_done_when_the_public_address_answers_with_the_target(stage: Any) -> None:
    rollback = stage.run(stage.approve(stage.propose(BLUE_GREEN)))
    assert rollback.state == "succeeded", rollback.state_reason
    step = rollback.steps.get(position=1)
    assert any("answers" in line["text"] and stage.good.reference in line["text"] for line in step.proof)
    assert [effect["kind"] for effect in stage.outside.effects("vercel")] == ["alias"]


def test_a_value_is_put_back_behind_the_maintenance_page_which_is_lifted_again(stage: Any) -> None:
    rollback = stage.run(stage.approve(stage.propose(BEHIND_THE_PAGE)))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert signing_key(stage.outside) == "1"
    assert site(stage.outside, "/api/health").status == 200
    assert [step.state for step in rollback.steps.order_by("position")] == ["succeeded"] * 6


def test_maintenance_is_lifted_when_a_later_step_fails(stage: Any) -> None:
    rollback = stage.approve(stage.propose(BEHIND_THE_PAGE))
    stage.outside.fault(kind="status", slug="vercel", path="/env/", status=422, times=9)
    assert stage.run(rollback).state == "failed"
    assert rollback.steps.get(position=1).compensated
    assert site(stage.outside, "/share/errors").status == 200
    assert signing_key(stage.outside) == "2"


def test_a_rolling_release_is_ended_by_a_rollback_that_is_really_sent(stage: Any) -> None:
    """The addresses never left the good release, but half of the visitors get the bad one."""
    move_to(stage, stage.good.version)
    stage.outside.settings("vercel", rolling_release={"deployment": stage.bad.reference, "percent": 50})

    rollback = stage.run(stage.approve(stage.propose(ONLY_HOSTING)))

    assert rollback.state == "succeeded", rollback.reason
    assert rollback.steps.get().attempts.get().state == "succeeded"
    assert [effect["kind"] for effect in stage.outside.effects("vercel")][-1] == "rollback"
    told = Vercel(stage.outside)("GET", "/v1/projects/prj_portal/rolling-release?state=ACTIVE").json()
    assert told == {"rollingRelease": None}


def test_a_rolling_release_without_traffic_is_rolled_back_to_the_serving_release(stage: Any) -> None:
    move_to(stage, stage.good.version)
    stage.outside.settings("vercel", rolling_release={"deployment": stage.bad.reference, "percent": 0})
    stage.incident.environment = host_watch.look(stage.environment)
    assert (stage.incident.environment.live, stage.incident.environment.stuck_release) == (stage.good, None)

    rollback = stage.run(stage.approve(stage.propose(ONLY_HOSTING)))

    assert (rollback.state, rollback.previous) == ("succeeded", stage.bad)
    assert [effect["kind"] for effect in stage.outside.effects("vercel")][-1] == "rollback"


def test_a_rolling_release_that_reaches_everybody_while_people_agree_holds_up_no_rollback(stage: Any) -> None:
    move_to(stage, stage.good.version)
    stage.outside.settings("vercel", rolling_release={"deployment": stage.bad.reference, "percent": 50})
    rollback = stage.approve(stage.propose(ONLY_HOSTING))
    stage.outside.settings("vercel", rolling_release=False)
    move_to(stage, stage.bad.version)

    assert stage.run(rollback).state == "succeeded", rollback.reason


def test_a_promotion_reaches_everybody_where_releases_go_through_stages(stage: Any) -> None:
    stage.outside.settings("vercel", release_stages=[10, 50])
    forward = HEAD + '  - {name: Back, use: hosting.promote, with: {deployment: "{target.reference}"}}\n'
    rollback = stage.run(stage.approve(stage.propose(forward)))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert [effect["kind"] for effect in stage.outside.effects("vercel")] == ["begin_rolling_release", "promote"]


def test_a_rolling_release_is_stopped_as_the_plan_names_it(stage: Any) -> None:
    move_to(stage, stage.good.version)
    stage.outside.do("vercel", "roll_out", deployment=stage.bad.reference, percent=10, stages=[10, 50])
    rollback = stage.approve(stage.propose(HEAD + "  - {name: Stop, use: hosting.stop_rolling_release}\n"))
    assert stage.bad.reference in bytes(rollback.plan.canonical).decode(), "which people have approved"
    assert stage.run(rollback).state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
