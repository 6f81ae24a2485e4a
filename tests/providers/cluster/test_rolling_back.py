"""A workload goes back to a revision that the cluster keeps, carried out by Kubernetes' own controllers."""

from __future__ import annotations

import pytest

from rollback_portal.sdk.contract import OutcomeKind, Seen
from tests.providers.cluster.conftest import BAD, GOOD, Shop


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_a_workload_goes_back_and_forward_again(shop: Shop, kind: str) -> None:
    shop.deploy(GOOD, BAD, kind=kind)
    assert shop.provider.live(shop.access).reference == "2"
    back = shop.planned("rollback", deployment="1")
    before = shop.provider.observe(shop.access, back)
    assert before.seen is Seen.OTHER
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    assert shop.image() == GOOD
    assert shop.proven(back).message == f"All 2 pods of {kind.lower()}/web run revision 1 ({GOOD}) and are ready."
    assert shop.provider.observe(shop.access, back).seen is Seen.DESIRED
    assert shop.provider.live(shop.access).reference == "1", (
        "the cluster numbers it anew, and it stays the same release"
    )
    forward = shop.provider.inverse_of(back, before)
    assert forward
    assert shop.apply(forward).kind is OutcomeKind.SUCCEEDED
    shop.proven(forward)
    assert shop.image() == BAD
    assert shop.provider.live(shop.access).reference == "2"
