"""Stored host reports load, whichever version wrote them."""

from datetime import UTC, datetime, timedelta

import pytest

from apps.deployments.models import HostState

NOW = datetime(2026, 3, 1, tzinfo=UTC)
FIRST_FORMAT = {
    "at": NOW.isoformat(),
    "host": "Vercel",
    "live": "dpl_1",
    "pinned": "",
    "shares": {},
    "source": "the production addresses",
    "problem": "",
    "addresses": {"shop.example": "dpl_1"},
}


def test_environment_without_a_report_has_no_current_state():
    host = HostState.from_stored({})

    assert (host.is_current(NOW), host.reports_processes, host.is_promoted_manually) == (False, False, None)


@pytest.mark.parametrize(
    "additions",
    [
        {},
        {"by_hand": None, "moving_to": "", "stuck_reason": ""},
        {"dependencies": [{"name": "db", "problem": "is unhealthy"}]},
        {"restarted_at": {"web": NOW.isoformat()}},  # a change of host removes only "processes"
        {"key_of_a_later_version": 1},
    ],
)
def test_optional_keys_can_be_missing(additions):
    host = HostState.from_stored(FIRST_FORMAT | additions)

    assert (host.live_reference, host.reported_at, host.crashing_processes) == ("dpl_1", NOW, [])


@pytest.mark.parametrize(("query_error", "is_current"), [("", True), ("Timed out.", False)])
def test_rate_limit_extends_only_a_successful_report(query_error, is_current):
    host = HostState.from_stored(FIRST_FORMAT | {"min_poll_seconds": 300, "problem": query_error})

    assert host.is_current(NOW + timedelta(minutes=4)) is is_current
