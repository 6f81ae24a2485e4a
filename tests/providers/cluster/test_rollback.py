"""Rolling a workload back to a retained revision with Kubernetes' real controllers."""

from __future__ import annotations

import pytest

from rollback_portal.sdk.contract import ObservedState, OutcomeKind
from tests.providers.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.providers.cluster.next_deployment import assert_next_apply_succeeds


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_workload_rolls_back_and_forward(shop: Shop, kind: str) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE, kind=kind)
    assert shop.provider.live(shop.access).reference == "2"
    rollback = shop.plan_call("rollback", deployment="1")
    before = shop.provider.observe(shop.access, rollback)
    assert before.state is ObservedState.OTHER
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert shop.get_image() == GOOD_IMAGE
    assert (
        shop.wait_for_verification(rollback).message
        == f"All 2 pods of {kind.lower()}/web are ready on revision 1 ({GOOD_IMAGE})."
    )
    assert shop.provider.observe(shop.access, rollback).state is ObservedState.DESIRED
    assert shop.provider.live(shop.access).reference == "1", "a renumbered revision is still the same release"
    roll_forward = shop.provider.inverse_of(rollback, before)
    assert roll_forward
    assert shop.apply(roll_forward).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(roll_forward)
    assert shop.get_image() == BAD_IMAGE
    assert shop.provider.live(shop.access).reference == "2"
    assert_next_apply_succeeds(shop, kind)
