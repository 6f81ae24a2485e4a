"""The rule by which the release verification benchmark tells faulty releases from healthy ones."""

from __future__ import annotations

from collections.abc import Container

import pytest

from tests.benchmarks.faulty_releases.truth import measure_truth
from tests.benchmarks.faulty_releases.visitors import PageView


def build_page_views(failed_at: Container[int] = (), seconds: float = 0.06) -> list[PageView]:
    """Return one view a second for five minutes."""
    return [PageView("/cart", second, seconds, "status 500" if second in failed_at else "") for second in range(300)]


@pytest.mark.parametrize(
    ("candidate", "is_faulty"),
    [
        pytest.param([], False, id="no visitors"),
        pytest.param(build_page_views(failed_at=range(100, 110)), False, id="brief outage"),
        pytest.param(build_page_views(failed_at=range(100, 130)), True, id="long outage"),
        pytest.param(build_page_views(failed_at=range(0, 300, 30)), True, id="scattered errors"),
        pytest.param(build_page_views(seconds=0.1), False, id="slightly slower"),
        pytest.param(build_page_views(seconds=0.6), True, id="ten times slower"),
    ],
)
def test_only_sustained_failures_and_large_slowdowns_are_faulty(candidate, is_faulty):
    assert measure_truth(build_page_views(), candidate).is_faulty == is_faulty
