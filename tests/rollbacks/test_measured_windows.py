"""What was before a change counts for nothing when a number shall prove it."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.verification.measured_window import examine_since
from rollback_portal.sdk.contract import Access
from tests.providers.foreign import LOSS_SHARE, Vendor, vendor_answering


@pytest.fixture
def vendor(monkeypatch: pytest.MonkeyPatch) -> Iterator[Vendor]:
    with vendor_answering(monkeypatch) as vendor:
        yield vendor


def look(vendor: Vendor, minutes_ago: float, **parameters: Any) -> Any:
    """Ask for the share of failed requests so many minutes after the change."""
    asked = {"name": "loss_share", "unit": LOSS_SHARE.unit, "parameters": {"below": 1, **parameters}}
    planned = PlannedStep({"kind": "check", "provider": "foreign", "check": asked})
    now = timezone.now()
    return examine_since(
        planned, Access(vendor.url, {}, {"token": "a-token"}), now - timedelta(minutes=minutes_ago), now
    )


@pytest.mark.parametrize(
    ("minutes_ago", "holds", "over"),
    [
        (0.5, None, "not enough yet"),
        (4.9, None, "not enough yet"),
        (7.5, True, "over 7 min"),
        (60, True, "over 20 min"),
    ],
)
def test_a_window_begins_after_the_change_and_tells_nothing_before_it_can(
    vendor: Vendor, minutes_ago: float, holds: bool | None, over: str
) -> None:
    told = look(vendor, minutes_ago, window_minutes=20)
    assert told.holds is holds
    assert over in told.message


def test_errors_after_the_change_are_told_before_the_window_is_full(vendor: Vendor) -> None:
    vendor.rate = 25
    assert look(vendor, 6, window_minutes=20).holds is False
