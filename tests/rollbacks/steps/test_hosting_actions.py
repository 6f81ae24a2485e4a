"""Other hosting actions run by the engine: blue-green switches, variables and maintenance mode."""

from __future__ import annotations

from typing import Any

from apps.releases.tracking import host_polling
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally
from tests.simulators.accounts import Vercel, visit_site

PLAYBOOK_HEADER = """
version: 1
slug: ways
name: Ways
approvals: {all_of: [founder, client-success-lead]}
steps:
"""
BLUE_GREEN_PLAYBOOK = (
    PLAYBOOK_HEADER
    + """
  - name: Switch the address to the previous version
    use: hosting.switch_alias
    with: {alias: api.motion-mavericks.example, deployment: "{target.reference}"}
  - {name: It answers, check: {path: /api/health, status: 200, within_seconds: 20}}
"""
)
RESTORE_VARIABLE_STEP = """
  - name: Put the signing key back
    use: hosting.roll_back_variable
    with: {variable: SHARE_SIGNING_KEY_ID, deployment: "{target.reference}"}
    on_failure: compensate
"""
MAINTENANCE_PLAYBOOK = (
    PLAYBOOK_HEADER
    + """
  - {name: Maintenance on, use: hosting.maintenance_on, with: {page: /maintenance.html}, on_failure: compensate}
  - {name: Visitors are sent away, check: {path: /api/health, status: 307, within_seconds: 20}}
"""
    + RESTORE_VARIABLE_STEP
    + """
  - name: The variables are those of before
    check: {use: hosting.variables_unchanged, with: {deployment: "{target.reference}"}, within_seconds: 20}
  - {name: Maintenance off, use: hosting.maintenance_off}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""
)
ENV_VARS_PATH = "/v10/projects/prj_portal/env?target=production&decrypt=true"


def get_signing_key(outside: Any) -> str:
    envs = Vercel(outside)("GET", ENV_VARS_PATH).json()["envs"]
    return next(env_var["value"] for env_var in envs if env_var["key"] == "SHARE_SIGNING_KEY_ID")


def test_blue_green_succeeds_when_public_url_serves_target(scenario: Any) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(BLUE_GREEN_PLAYBOOK)))
    assert rollback.state == "succeeded", rollback.reason
    step = rollback.steps.get(position=1)
    assert any("is serving" in line["text"] and scenario.good.reference in line["text"] for line in step.readings)
    assert [effect["kind"] for effect in scenario.outside.effects("vercel")] == ["alias"]


def test_variable_is_restored_under_maintenance_mode(scenario: Any) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(MAINTENANCE_PLAYBOOK)))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert get_signing_key(scenario.outside) == "1"  # the target's value; the bad release set it to "2"
    assert visit_site(scenario.outside, "/api/health").status == 200
    assert [step.state for step in rollback.steps.order_by("position")] == ["succeeded"] * 6


def test_maintenance_mode_is_disabled_when_later_step_fails(scenario: Any) -> None:
    rollback = scenario.approve(scenario.propose(MAINTENANCE_PLAYBOOK))
    scenario.outside.inject_fault(kind="status", slug="vercel", path="/env/", status=422, times=9)
    assert scenario.run(rollback).state == "failed"
    assert rollback.steps.get(position=1).compensated
    assert visit_site(scenario.outside, "/share/errors").status == 200
    assert get_signing_key(scenario.outside) == "2"  # still the bad release's value


def test_rollback_is_sent_to_end_rolling_release(scenario: Any) -> None:
    """The domains still point to the good release, but half of the traffic goes to the bad one."""
    deploy_externally(scenario, scenario.good.version)
    scenario.outside.update_settings("vercel", rolling_release={"deployment": scenario.bad.reference, "percent": 50})

    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))

    assert rollback.state == "succeeded", rollback.reason
    assert rollback.steps.get().attempts.get().state == "succeeded"
    assert [effect["kind"] for effect in scenario.outside.effects("vercel")][-1] == "rollback"
    payload = Vercel(scenario.outside)("GET", "/v1/projects/prj_portal/rolling-release?state=ACTIVE").json()
    assert payload == {"rollingRelease": None}


def test_rolling_release_without_traffic_is_rolled_back_to_serving_release(scenario: Any) -> None:
    deploy_externally(scenario, scenario.good.version)
    scenario.outside.update_settings("vercel", rolling_release={"deployment": scenario.bad.reference, "percent": 0})
    scenario.incident.environment = host_polling.poll_host_now(scenario.environment)
    assert (scenario.incident.environment.live, scenario.incident.environment.stuck_release) == (scenario.good, None)

    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))

    assert (rollback.state, rollback.previous) == ("succeeded", scenario.bad)
    assert [effect["kind"] for effect in scenario.outside.effects("vercel")][-1] == "rollback"


def test_rolling_release_completing_after_approval_does_not_block_rollback(scenario: Any) -> None:
    deploy_externally(scenario, scenario.good.version)
    scenario.outside.update_settings("vercel", rolling_release={"deployment": scenario.bad.reference, "percent": 50})
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.outside.update_settings("vercel", rolling_release=False)
    deploy_externally(scenario, scenario.bad.version)

    assert scenario.run(rollback).state == "succeeded", rollback.reason


def test_promotion_completes_staged_rollout(scenario: Any) -> None:
    scenario.outside.update_settings("vercel", release_stages=[10, 50])
    promote_playbook = (
        PLAYBOOK_HEADER + '  - {name: Back, use: hosting.promote, with: {deployment: "{target.reference}"}}\n'
    )
    rollback = scenario.run(scenario.approve(scenario.propose(promote_playbook)))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert [effect["kind"] for effect in scenario.outside.effects("vercel")] == ["begin_rolling_release", "promote"]


def test_rolling_release_named_in_plan_is_stopped(scenario: Any) -> None:
    deploy_externally(scenario, scenario.good.version)
    scenario.outside.run_action("vercel", "roll_out", deployment=scenario.bad.reference, percent=10, stages=[10, 50])
    rollback = scenario.approve(
        scenario.propose(PLAYBOOK_HEADER + "  - {name: Stop, use: hosting.stop_rolling_release}\n")
    )
    assert scenario.bad.reference in bytes(rollback.plan.canonical).decode(), (
        "the approved plan names the rolling release"
    )
    assert scenario.run(rollback).state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
