"""An approved rollback runs even while the broker is down.

`tests/faults/test_tier0.py` covers killed workers, web processes and databases, and `tests/stories/test_disruptions.py`
kills the web process while pages are open.
"""

from __future__ import annotations

import signal

from tests.acceptance.client import describe_rollback
from tests.acceptance.consistency import assert_consistent
from tests.acceptance.instance import PortalInstance
from tests.acceptance.world import GOOD_RELEASE, World
from tests.simulators.fixtures import send_request
from tests.support.waiting import wait_until


def test_approved_rollback_runs_while_broker_is_down(portal: PortalInstance, world: World) -> None:
    rollback = world.propose("only-hosting")
    world.vote(world.people.founder, rollback).expect_status(201)
    portal.signal_child("valkey", signal.SIGSTOP)
    try:
        world.vote(world.people.success_lead, rollback).expect_status(201)
        final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
        # /readyz reports the broker as down but still returns 200.
        readiness = wait_until(
            lambda: send_request(f"{portal.url}/readyz", timeout=4),
            condition=lambda response: response.json()["broker"] == "down",
            timeout=120,
            interval=0.05,
        )
        assert readiness.status == 200
    finally:
        portal.signal_child("valkey", signal.SIGCONT)
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}"]}
    assert_consistent(world, final_rollback)
