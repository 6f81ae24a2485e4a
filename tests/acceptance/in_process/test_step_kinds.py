"""Other kinds of step: unobservable calls, compensation, checks, batched deletes, notes and manual steps."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.acceptance.client import describe_rollback
from tests.acceptance.consistency import assert_consistent
from tests.acceptance.foreign import FakeHook
from tests.acceptance.playbooks import publish_playbook
from tests.acceptance.world import BAD_RELEASE, GOOD_RELEASE, World, WorldOptions

SWITCH_EFFECTS = ["POST /switch {'to': 'old'}"]


def _connect_hook(world: World) -> FakeHook:
    """Connect a custom HTTP endpoint to the environment in the `code` role."""
    hook = FakeHook(world.portal.free_sockets.get(), token=f"hook-{world.number}", prefix="/v1")
    body = {
        "name": f"hook {world.number}",
        "provider": "http",
        "base_url": hook.url,
        "settings": {},
        "credentials": {"headers": {"X-Hook-Token": hook.token}},
    }
    world.connections["code"] = world.people.admin.post("/connections", body).expect_status(201)["id"]
    return hook


def test_unobservable_call_with_lost_response_is_never_repeated(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions())
    hook, people = _connect_hook(world), world.people
    world.prepare("flags")
    # The endpoint applies the request, then resets the connection. Its state cannot be read back.
    hook.inject_fault("reset_after")
    rollback_id = world.start("unobservable")
    stuck_rollback = people.commander.wait_for_rollback(rollback_id, "needs_operator")
    assert stuck_rollback["steps"][0]["attempts"][0]["state"] == "conflict", describe_rollback(stuck_rollback)
    # A retry needs a second user's approval. The step is marked as done instead.
    retry_approval_id = people.commander.post(
        f"/rollbacks/{rollback_id}/steps/1/retry", {"reason": "Once more"}
    ).expect_status(202)["approval"]
    people.commander.post(f"/approvals/{retry_approval_id}/votes", {"decision": "approve"}).expect_problem(403)
    body = {"reason": "It has switched", "evidence": "Its own log"}
    adoption_request = people.commander.post(f"/rollbacks/{rollback_id}/steps/1/mark-done", body).expect_status(202)
    people.technical_lead.post(
        f"/approvals/{adoption_request['approval']}/votes", {"decision": "approve"}
    ).expect_status(201)
    final_rollback = people.commander.wait_for_rollback(rollback_id)
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert hook.effects == SWITCH_EFFECTS
    assert (
        len(hook.writes)
        == len([attempt for attempt in final_rollback["steps"][0]["attempts"] if attempt["sent_at"]])
        == 1
    )
    hook.stop()
    world.close()


def test_failed_step_with_compensate_reverts_earlier_changes(world: World) -> None:
    # Step 1 turns two flags off; step 2, the hosting rollback, is refused and triggers compensation.
    world.vercel.inject_fault("422", times=9)
    final_rollback = world.people.commander.wait_for_rollback(world.start("put-back"))
    assert final_rollback["state"] == "failed", describe_rollback(final_rollback)
    assert final_rollback["compensated"] == [1]
    # Both flags are turned off and then on again, in either order.
    assert world.effects() == {
        "flags": ["new-share-links off", "milestone-drag off", "milestone-drag on", "new-share-links on"]
    } or sorted(world.flags.effects[2:]) == ["milestone-drag on", "new-share-links on"]
    assert world.flags.flags == {"new-share-links": True, "milestone-drag": True, "unrelated": True}
    kinds = {attempt["kind"] for attempt in final_rollback["steps"][0]["attempts"]}
    assert kinds == {"apply", "compensate"}
    assert "Undone: step 1" in str(world.people.commander.get_timeline(world.incident))


def test_failed_check_fails_the_rollback(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions(with_site=True)).prepare("hosting", "cache")
    assert world.site
    # Make the site return 500 for the rollback's target too, so that the health check (step 2) fails.
    world.site.bad_deployments.add(GOOD_RELEASE)
    final_rollback = world.people.commander.wait_for_rollback(world.start("checked"))
    assert final_rollback["state"] == "failed", describe_rollback(final_rollback)
    states = [step["state"] for step in final_rollback["steps"]]  # an error rate step may follow
    assert states[:3] == ["succeeded", "failed", "pending"]
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}"]}
    assert "500" in final_rollback["steps"][1]["message"], describe_rollback(final_rollback)
    assert_consistent(world, final_rollback)
    world.close()


def test_many_keys_are_deleted_in_batches_exactly_once(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions()).prepare("cache")
    share_keys = [f"share:{number}" for number in range(1300)]
    with world.cache.lock:
        world.cache.keys |= dict.fromkeys(share_keys, "1")
    rollback = world.propose("only-cache")
    write_counter: list[Any] = []
    # Drop the response to the second batch.
    world.cache.inject_fault(
        "reset_after",
        lambda entry: world.cache.is_write(entry) and (write_counter.append(1) or len(write_counter) == 2),
    )
    world.approve(rollback)
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    # Only the keys without the "share:" prefix remain.
    assert sorted(world.cache.keys) == ["milestone:7", "session:1", "sharex"]
    deleted_keys = [key for effect in world.cache.effects for key in effect.removeprefix("deleted ").split()]
    assert len(deleted_keys) == len(set(deleted_keys)) == 1300
    world.close()


def test_note_is_written_once_despite_lost_response(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions()).prepare("paging")
    # The first run opens the PagerDuty incident that the note is added to.
    assert world.people.commander.wait_for_rollback(world.start("only-page"))["state"] == "succeeded"
    rollback = world.propose("noted")
    world.pagerduty.inject_fault("reset_after")
    world.approve(rollback)
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["steps"][0]["state"] == "succeeded", describe_rollback(final_rollback)
    (note,) = [effect for effect in world.pagerduty.effects if effect.startswith("noted")]
    assert "Going back" in note
    world.close()


def test_manual_step_waits_for_confirmation(world: World) -> None:
    rollback_id, people = world.start("by-hand"), world.people
    waiting_rollback = people.commander.wait_for_rollback(rollback_id, "needs_operator")
    assert waiting_rollback["steps"][0]["attempts"] == []
    body = {"reason": "Called", "evidence": "Ms Lee answered"}
    adoption = people.commander.post(f"/rollbacks/{rollback_id}/steps/1/mark-done", body).expect_status(202)
    # Confirming a manual step needs no second approver.
    assert "approval" not in adoption
    final_rollback = people.commander.wait_for_rollback(rollback_id)
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {}


def test_proposal_without_earlier_good_release_is_rejected(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions())
    world.connect("hosting")
    only_deployment = {
        "service": world.slug,
        "environment": "production",
        "reference": BAD_RELEASE,
        "version": "v2.31.0",
    }
    world.people.technical_lead.post("/deployments", only_deployment).expect_status(201)
    world.declare()
    publish_playbook(world.people.reliability_partner, "only-hosting")
    response = world.people.commander.post(f"/incidents/{world.incident}/rollbacks", {"playbook": "only-hosting"})
    assert response.expect_problem(422)["field"] == "target"
    # Registering the same deployment again is a conflict.
    world.people.commander.post("/deployments", only_deployment).expect_problem(409)
    world.close()
