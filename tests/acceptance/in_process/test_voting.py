"""What an approval covers, and what the final approval triggers."""

from __future__ import annotations

from collections.abc import Callable

from tests.acceptance.client import describe_rollback
from tests.acceptance.world import FIX_RELEASE, GOOD_RELEASE, World, WorldOptions


def test_replanning_voids_existing_approvals(world: World) -> None:
    rollback = world.propose("only-hosting")
    world.vote(world.people.founder, rollback).expect_status(201)
    replanned = world.people.commander.post(f"/rollbacks/{rollback['id']}/plans").expect_status(201)
    assert replanned["approvals"]["given"] == []
    # If replanning changed the hash, a vote for the old plan is rejected.
    if replanned["plan_hash"] != rollback["plan_hash"]:
        world.vote(world.people.success_lead, rollback).expect_problem(409)
    assert world.people.founder.get_rollback(rollback["id"])["state"] == "awaiting_approval"
    assert world.effects() == {}


def test_only_final_required_approval_starts_the_run(world: World) -> None:
    rollback = world.propose("only-hosting")
    required = rollback["approvals"]["required"]
    assert {(slot["role"], slot["needed"]) for slot in required} == {("founder", 1), ("client-success-lead", 1)}
    after_first_vote = world.vote(world.people.success_lead, rollback, note="Clients are affected").expect_status(201)
    assert after_first_vote["state"] == "awaiting_approval"
    # The same user approves again.
    world.vote(world.people.success_lead, rollback, note="Clients are affected")
    (vote,) = world.people.founder.get_rollback(rollback["id"])["approvals"]["given"]
    assert set(vote) >= {"person", "role", "decision", "at", "note"}
    assert vote["role"] == "client-success-lead", "A repeated approval counts once."
    after_final_vote = world.vote(world.people.founder, rollback, role="founder").expect_status(201)
    assert after_final_vote["state"] in {"queued", "running", "succeeded"}
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert {cast_vote["note"] for cast_vote in final_rollback["approvals"]["given"]} == {"Clients are affected", ""}


def test_rejection_ends_the_rollback(world: World) -> None:
    rollback = world.propose("only-hosting")
    world.vote(world.people.founder, rollback).expect_status(201)
    rejected_rollback = world.vote(
        world.people.success_lead, rollback, decision="reject", note="Not now"
    ).expect_status(201)
    assert rejected_rollback["state"] == "rejected"
    problem = world.vote(world.people.success_lead, rollback).expect_problem(409)
    assert problem["state"] == "rejected"
    assert world.effects() == {}


def test_open_approval_requests_are_listed_for_their_approvers(world: World) -> None:
    rollback = world.propose("only-hosting")
    requests_by_hash = {pending["plan_hash"]: pending for pending in world.people.founder.list_all("/approvals")}
    assert rollback["plan_hash"] in requests_by_hash
    assert rollback["plan_hash"] not in {
        pending["plan_hash"] for pending in world.people.commander.list_all("/approvals")
    }
    approval_request = requests_by_hash[rollback["plan_hash"]]
    assert approval_request["html_url"].startswith("http")
    body = {"decision": "approve", "plan_hash": rollback["plan_hash"]}
    # A vote without the plan hash is rejected.
    world.people.founder.post(f"/approvals/{approval_request['id']}/votes", {"decision": "approve"}).expect_problem(422)
    world.people.founder.post(f"/approvals/{approval_request['id']}/votes", body).expect_status(201)
    world.people.success_lead.post(f"/approvals/{approval_request['id']}/votes", body).expect_status(201)
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}"]}


def test_production_change_makes_plan_stale(world: World) -> None:
    rollback = world.propose("only-hosting")
    world.vercel.live = FIX_RELEASE  # changed outside the portal
    world.register(FIX_RELEASE, 0)
    world.vote(world.people.founder, rollback).expect_problem(409)
    assert world.effects() == {}


def test_data_loss_must_be_accepted_and_service_name_confirmed(world: World) -> None:
    losses = ["Sessions are lost", "Orders since noon are lost"]
    world.vercel.live = FIX_RELEASE
    world.register(FIX_RELEASE, 0, losses=losses)
    rollback = world.propose("only-hosting", target=GOOD_RELEASE)
    assert rollback["losses"] == losses
    founder, success_lead = world.people.founder, world.people.success_lead
    # Every loss must be listed in `accepts`, and `confirm` must be the service's slug.
    assert world.vote(founder, rollback).expect_problem(422)["field"] == "accepts"
    assert (
        world.vote(founder, rollback, accepts=losses[:-1], confirm=world.slug).expect_problem(422)["field"] == "accepts"
    )
    assert world.vote(founder, rollback, accepts=losses).expect_problem(422)["field"] == "confirm"
    assert world.vote(founder, rollback, accepts=losses, confirm="portal").expect_problem(422)["field"] == "confirm"
    assert world.people.founder.get_rollback(rollback["id"])["approvals"]["given"] == []
    world.approve(rollback, accepts=losses, confirm=world.slug)
    assert success_lead.wait_for_rollback(rollback["id"])["state"] == "succeeded"


def test_cache_flush_requires_service_name_confirmation(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions()).prepare("cache")
    rollback = world.propose("only-flush")
    accepts = rollback["losses"]
    assert world.vote(world.people.founder, rollback, accepts=accepts).expect_problem(422)["field"] == "confirm"
    world.approve(rollback, accepts=accepts, confirm=world.slug)
    assert world.people.commander.wait_for_rollback(rollback["id"])["state"] == "succeeded"
    assert world.effects() == {"cache": ["flushed 12"]}  # all of CACHE_KEYS
    world.close()
