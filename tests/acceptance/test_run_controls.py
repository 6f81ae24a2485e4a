"""Pausing, resuming and cancelling a run, and retrying, skipping or adopting a step."""

from __future__ import annotations

from typing import Any

from tests.acceptance.client import describe_rollback
from tests.acceptance.consistency import assert_consistent
from tests.acceptance.world import GOOD_RELEASE, World

FLAGS_OFF = ["new-share-links off", "milestone-drag off"]


def _start_and_pause(world: World) -> str:
    """Start a run that turns off two flags, and pause it while the first request is in flight."""
    rollback = world.propose("only-flags")
    with world.flags.hold_next_write() as held_request:
        world.approve(rollback)
        held_request.wait()
        path = f"/rollbacks/{rollback['id']}/pause"
        world.people.commander.post(path, {"reason": "Let me look"}).expect_status(201)
    world.people.commander.wait_for_rollback(rollback["id"], "paused")
    return str(rollback["id"])


def test_paused_run_sends_nothing_and_resumes_where_it_stopped(world: World) -> None:
    rollback_id, commander = _start_and_pause(world), world.people.commander
    effects_while_paused = world.effects()
    # Only the request that was in flight when the run paused has taken effect.
    assert effects_while_paused == {"flags": FLAGS_OFF[:1]}
    assert commander.get_rollback(rollback_id)["state"] == "paused"
    commander.post(f"/rollbacks/{rollback_id}/pause", {"reason": "Again"}).expect_problem(409)
    commander.post(f"/rollbacks/{rollback_id}/resume", {"reason": "Fine"}).expect_status(201)
    final_rollback = commander.wait_for_rollback(rollback_id)
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects()["flags"] == FLAGS_OFF
    assert_consistent(world, final_rollback)


def test_cancelled_run_keeps_applied_changes_and_cannot_resume(world: World) -> None:
    rollback_id, commander = _start_and_pause(world), world.people.commander
    # A cancellation needs a reason.
    commander.post(f"/rollbacks/{rollback_id}/cancellation", {}).expect_problem(422)
    commander.post(f"/rollbacks/{rollback_id}/cancellation", {"reason": "A fix is out"}).expect_status(201)
    final_rollback = commander.wait_for_rollback(rollback_id, "cancelled")
    assert world.effects() == {"flags": FLAGS_OFF[:1]}
    assert final_rollback["reason"]
    problem = commander.post(f"/rollbacks/{rollback_id}/resume", {"reason": "No"}).expect_problem(409)
    assert problem["state"] == "cancelled"
    assert_consistent(world, final_rollback)


def test_proposal_can_be_cancelled(world: World) -> None:
    rollback = world.propose("only-hosting")
    path = f"/rollbacks/{rollback['id']}/cancellation"
    assert world.people.commander.post(path, {"reason": "Not needed"}).expect_status(201)["state"] == "cancelled"
    # Voting afterwards is a conflict, and the error reports the rollback's state.
    assert world.vote(world.people.founder, rollback).expect_problem(409)["state"]
    assert world.effects() == {}


def test_run_controls_require_operator_permission(pending_rollback: tuple[World, dict[str, Any]]) -> None:
    world, rollback = pending_rollback
    for action in ("pause", "resume", "cancellation"):
        world.people.success_lead.post(f"/rollbacks/{rollback['id']}/{action}", {"reason": "I wish"}).expect_problem(
            403
        )
        world.people.stakeholder.post(f"/rollbacks/{rollback['id']}/{action}", {"reason": "I wish"}).expect_problem(403)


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


def test_only_stuck_step_can_be_retried_skipped_or_adopted(finished_rollback: tuple[World, dict[str, Any]]) -> None:
    commander, rollback_id = finished_rollback[0].people.commander, finished_rollback[1]["id"]
    for action in ("retry", "skip", "adoption"):
        body = {"reason": "Why not", "evidence": "None"} if action == "adoption" else {"reason": "Why not"}
        # Step 1 has finished (409); steps "9" and "one" do not exist (404).
        assert commander.post(f"/rollbacks/{rollback_id}/steps/1/{action}", body).expect_problem(409)["state"]
        commander.post(f"/rollbacks/{rollback_id}/steps/9/{action}", body).expect_problem(404)
        commander.post(f"/rollbacks/{rollback_id}/steps/one/{action}", body).expect_problem(404)
