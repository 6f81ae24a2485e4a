"""Pausing, resuming and cancelling a run while a worker executes it, and rejected controls."""

from __future__ import annotations

from typing import Any

from tests.acceptance.client import describe_rollback
from tests.acceptance.consistency import assert_consistent
from tests.acceptance.world import World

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


def test_run_controls_require_operator_permission(pending_rollback: tuple[World, dict[str, Any]]) -> None:
    world, rollback = pending_rollback
    for action in ("pause", "resume", "cancellation"):
        world.people.success_lead.post(f"/rollbacks/{rollback['id']}/{action}", {"reason": "I wish"}).expect_problem(
            403
        )
        world.people.stakeholder.post(f"/rollbacks/{rollback['id']}/{action}", {"reason": "I wish"}).expect_problem(403)


def test_only_stuck_step_can_be_retried_skipped_or_adopted(finished_rollback: tuple[World, dict[str, Any]]) -> None:
    commander, rollback_id = finished_rollback[0].people.commander, finished_rollback[1]["id"]
    for action in ("retry", "skip", "mark-done"):
        body = {"reason": "Why not", "evidence": "None"} if action == "mark-done" else {"reason": "Why not"}
        # Step 1 has finished (409); steps "9" and "one" do not exist (404).
        assert commander.post(f"/rollbacks/{rollback_id}/steps/1/{action}", body).expect_problem(409)["state"]
        commander.post(f"/rollbacks/{rollback_id}/steps/9/{action}", body).expect_problem(404)
        commander.post(f"/rollbacks/{rollback_id}/steps/one/{action}", body).expect_problem(404)
