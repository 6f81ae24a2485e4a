"""Cancelling a proposal, and retrying, skipping or adopting a step."""

from __future__ import annotations

from tests.acceptance.client import describe_rollback
from tests.acceptance.consistency import assert_consistent
from tests.acceptance.world import GOOD_RELEASE, World


def test_proposal_can_be_cancelled(world: World) -> None:
    rollback = world.propose("only-hosting")
    path = f"/rollbacks/{rollback['id']}/cancellation"
    assert world.people.commander.post(path, {"reason": "Not needed"}).expect_status(201)["state"] == "cancelled"
    # Voting afterwards is a conflict, and the error reports the rollback's state.
    assert world.vote(world.people.founder, rollback).expect_problem(409)["state"]
    assert world.effects() == {}


def _create_stuck_rollback_id(world: World) -> str:
    return str(world.create_stuck_rollback()["id"])


def test_retry_rechecks_provider_state_first(world: World) -> None:
    rollback_id = _create_stuck_rollback_id(world)
    # Restore the deployment that the plan expects to be live, so that the retry finds no drift.
    world.vercel.live = "dpl_BAD0003"
    body = {"reason": "Put back by the provider"}
    world.people.commander.post(f"/rollbacks/{rollback_id}/steps/1/retry", body).expect_status(202)
    final_rollback = world.people.commander.wait_for_rollback(rollback_id)
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}"]}


def test_skipping_step_requires_the_original_approvers(world: World) -> None:
    rollback_id, people = _create_stuck_rollback_id(world), world.people
    skip_request = people.commander.post(
        f"/rollbacks/{rollback_id}/steps/1/skip", {"reason": "Done by hand"}
    ).expect_status(202)
    path = f"/approvals/{skip_request['approval']}/votes"
    # Neither the requester nor the technical lead is one of the plan's approvers.
    people.commander.post(path, {"decision": "approve"}).expect_problem(403)
    people.technical_lead.post(path, {"decision": "approve"}).expect_problem(403)
    people.founder.post(path, {"decision": "approve"}).expect_status(201)
    # One of the two required approvals is not enough.
    assert people.founder.get_rollback(rollback_id)["state"] == "needs_operator"
    people.success_lead.post(path, {"decision": "approve"}).expect_status(201)
    final_rollback = people.commander.wait_for_rollback(rollback_id)
    assert final_rollback["steps"][0]["state"] == "skipped", describe_rollback(final_rollback)
    assert world.effects() == {}
    assert_consistent(world, final_rollback)


def test_adopting_step_requires_evidence_and_second_person(world: World) -> None:
    rollback_id, people = _create_stuck_rollback_id(world), world.people
    path = f"/rollbacks/{rollback_id}/steps/1/mark-done"
    # A reason without evidence is rejected.
    people.commander.post(path, {"reason": "Done by hand"}).expect_problem(422)
    body = {"reason": "Done by hand", "evidence": "The dashboard shows v2.30.4"}
    adoption_request = people.commander.post(path, body).expect_status(202)
    people.commander.post(f"/approvals/{adoption_request['approval']}/votes", {"decision": "approve"}).expect_problem(
        403
    )
    people.technical_lead.post(
        f"/approvals/{adoption_request['approval']}/votes", {"decision": "approve"}
    ).expect_status(201)
    final_rollback = people.commander.wait_for_rollback(rollback_id)
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert "Marked as done without verification" in final_rollback["steps"][0]["message"]
    assert world.effects() == {}
