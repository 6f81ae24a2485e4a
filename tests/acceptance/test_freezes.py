"""The kill switch, the deployment freeze, and lifting them."""

from __future__ import annotations

from typing import Any

from tests.acceptance.client import PortalApi, describe_rollback
from tests.acceptance.consistency import assert_consistent, to_unix_seconds
from tests.acceptance.instance import PortalInstance
from tests.acceptance.world import GOOD_RELEASE, People, World
from tests.support.waiting import wait_until


def _create_freeze(world: World, by: PortalApi, stops: str = "rollbacks") -> dict[str, Any]:
    """Freeze the world's production environment with the reason “Something is odd”, and return the freeze."""
    body = {
        "stops": stops,
        "scope": "environment",
        "service": world.slug,
        "environment": "production",
        "reason": "Something is odd",
    }
    return by.post("/freezes", body).expect_status(201)


def _lift_freeze(world: World, freeze: dict[str, Any]) -> None:
    """Request lifting as the commander, who may not approve their own request, then approve as the technical lead."""
    people = world.people
    lift_request = people.commander.post(f"/freezes/{freeze['id']}/lifting", {"reason": "All clear"}).expect_status(202)
    path = f"/approvals/{lift_request['approval']}/votes"
    people.commander.post(path, {"decision": "approve"}).expect_problem(403)
    people.technical_lead.post(path, {"decision": "approve"}).expect_status(201)


def test_kill_switch_halts_running_rollback_until_lifted(world: World) -> None:
    rollback = world.propose("only-flags")
    with world.flags.hold_next_write() as held_request:
        world.approve(rollback)
        held_request.wait()
        freeze = _create_freeze(world, world.people.founder)
    wait_until(lambda: world.flags.effects, timeout=120, interval=0.05)
    world.assert_no_progress(rollback["id"])
    # The write that was in flight completes; the second flag is not touched while frozen.
    assert world.effects() == {"flags": ["new-share-links off"]}
    _lift_freeze(world, freeze)
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"flags": ["new-share-links off", "milestone-drag off"]}
    assert_consistent(world, final_rollback)


def test_cli_kill_switch_allows_approvals_but_holds_the_run(portal: PortalInstance, world: World) -> None:
    rollback, founder = world.propose("only-hosting"), world.people.founder
    scope_options = ("--organisation", "acme", "--service", world.slug, "--environment", "production")
    portal.run_command("freeze", "--user", founder.email, "--reason", world.slug, *scope_options)
    (freeze,) = [
        active_freeze
        for active_freeze in founder.list_all("/freezes", active=True)
        if active_freeze["reason"] == world.slug
    ]
    world.approve(rollback)
    world.assert_no_progress(rollback["id"])
    assert world.vercel.writes == []
    _lift_freeze(world, freeze)
    assert freeze["id"] not in {active_freeze["id"] for active_freeze in founder.list_all("/freezes", active=True)}
    # A freeze cannot be lifted twice.
    founder.post(f"/freezes/{freeze['id']}/lifting", {"reason": "Again"}).expect_problem(409)
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}"]}


def test_deployment_freeze_closes_gate_but_allows_rollbacks(world: World) -> None:
    lead = world.people.technical_lead
    gate_query = {"service": world.slug, "environment": "production", "version": "v2.31.1"}
    freeze = _create_freeze(world, world.people.founder, stops="deployments")
    frozen_verdict = lead.get("/gate", **gate_query).expect_status(200)
    assert frozen_verdict["pass"] is False
    # "odd" comes from the freeze's reason, “Something is odd”.
    assert any(
        "odd" in reason or "frozen" in reason.lower() or "freeze" in reason.lower()
        for reason in frozen_verdict["reasons"]
    )
    final_rollback = world.people.commander.wait_for_rollback(world.start("only-hosting"))
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    _lift_freeze(world, freeze)
    lifted_verdict = lead.get("/gate", **gate_query).expect_status(200)
    assert not any("odd" in reason for reason in lifted_verdict["reasons"])


def test_freeze_beyond_own_permissions_is_forbidden(people: People) -> None:
    body = {"stops": "rollbacks", "scope": "all", "reason": "Everything"}
    # The founder may not freeze every organisation, and the client success lead not even their own.
    people.founder.post("/freezes", body).expect_problem(403)
    people.success_lead.post("/freezes", body | {"scope": "organisation"}).expect_problem(403)


def test_organisation_rule_allows_rollback_without_approval(world: World) -> None:
    rule = {"name": "No approval needed", "kinds": ["rollback.start"], "playbooks": ["no-vote"]}
    world.people.admin.post("/rules", rule).expect_status(201)
    rollback = world.propose("no-vote")
    assert rollback["state"] in {"queued", "running", "succeeded"}
    assert rollback["approvals"]["required"] == []
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    # The automatic approval is timestamped too, with a second of tolerance.
    assert (
        to_unix_seconds(final_rollback["timings"]["approved_at"])
        >= to_unix_seconds(final_rollback["timings"]["proposed_at"]) - 1
    )
    assert world.effects() == {"flags": ["new-share-links off", "milestone-drag off"]}
