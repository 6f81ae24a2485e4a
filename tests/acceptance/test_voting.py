"""Who may approve, and rolling forward with a built-in playbook."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.acceptance.client import describe_rollback
from tests.acceptance.world import FIX_RELEASE, GOOD_RELEASE, VERSIONS, World, WorldOptions

WorldAndRollback = tuple[World, dict[str, Any]]


def test_requester_cannot_approve(pending_rollback: WorldAndRollback) -> None:
    world, rollback = pending_rollback
    world.vote(world.people.commander, rollback).expect_problem(403)
    reloaded = world.people.commander.get_rollback(rollback["id"])
    assert reloaded["state"] == "awaiting_approval"
    assert reloaded["approvals"]["given"] == []


def test_requester_cannot_approve_even_with_required_role(pending_rollback: WorldAndRollback) -> None:
    world, body = pending_rollback[0], {"playbook": "only-flags"}
    response = world.people.founder.post(f"/incidents/{world.incident}/rollbacks", body)
    # The founder may be unable to propose at all; if they can, they must not approve their own proposal.
    assert response.status in {201, 403}
    if response.status == 201:
        world.vote(world.people.founder, response.body).expect_problem(403)


def test_user_without_required_role_or_scope_cannot_approve(pending_rollback: WorldAndRollback) -> None:
    world, rollback = pending_rollback
    people = world.people
    for user in (people.technical_lead, people.reliability_partner, people.admin, people.stakeholder):
        world.vote(user, rollback).expect_problem(403)


def test_approval_with_wrong_plan_hash_is_rejected(pending_rollback: WorldAndRollback) -> None:
    world, rollback = pending_rollback
    problem = world.vote(world.people.founder, rollback | {"plan_hash": "0" * 64}).expect_problem(409)
    assert problem["plan_hash"] == rollback["plan_hash"]
    assert world.people.founder.get_rollback(rollback["id"])["approvals"]["given"] == []


def test_rolling_forward_uses_a_separate_plan(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions(with_site=True)).prepare("hosting")
    assert world.people.commander.wait_for_rollback(world.start("only-hosting"))["state"] == "succeeded"
    fix_deployment = {
        "service": world.slug,
        "environment": "production",
        "reference": FIX_RELEASE,
        "version": VERSIONS[FIX_RELEASE],
    }
    world.people.technical_lead.post("/deployments", fix_deployment).expect_status(201)
    rollback = world.propose("go-forward", target=FIX_RELEASE)
    assert rollback["previous"]["reference"] == GOOD_RELEASE, (
        "A deployment made while releases are blocked is not live."
    )
    world.vote(world.people.technical_lead, rollback).expect_status(201)
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}", f"promote {FIX_RELEASE}"]}
    world.close()
