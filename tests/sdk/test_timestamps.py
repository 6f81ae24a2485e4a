"""The SDK's timestamp parser, and the contract types that apply it."""

from datetime import UTC, datetime

import pytest

from rollback_portal.sdk import HostedDeployment, ProductionPin, parse_timestamp
from rollback_portal.sdk.alerts import Alert
from tests.adapters.support.timestamps import YEAR_10000

EXPECTED = datetime(2026, 8, 18, 14, 2, tzinfo=UTC)
SECONDS = int(EXPECTED.timestamp())


@pytest.mark.parametrize("value", [
    "2026-08-18T14:02:00Z", " 2026-08-18 16:02:00 +0200 ", "2026-08-18T14:02:00.000000000Z", EXPECTED,
    "2026-08-19T13:02:00+23:00",  # an offset that Postgres rejects
    "2026-08-18t14:02:00z",  # RFC 3339 allows lower case
    "2026-8-18 9:02:00.0  -05:00",  # from a hand-written alert template
])  # fmt: skip
def test_timestamp_is_returned_in_utc(value):
    assert parse_timestamp(value).isoformat() == EXPECTED.isoformat()


@pytest.mark.parametrize("value", [SECONDS, float(SECONDS), f"{SECONDS}.000", SECONDS * 10**3, str(SECONDS * 10**9)])
def test_epoch_time_is_accepted_only_on_request(value):
    assert parse_timestamp(value, allow_epoch=True) == EXPECTED
    assert parse_timestamp(value) is None


def test_naive_time_needs_a_default_zone():
    assert parse_timestamp("2026-08-18T14:02:00") is None
    assert parse_timestamp("2026-08-18T14:02:00", default_zone=UTC) == EXPECTED


@pytest.mark.parametrize("value", [
    "0001-01-01T00:00:00Z", "0001-01-01T00:00:00+14:00", "0001-01-01T00:00:00", "9999-12-31T23:59:59-05:00",
    "10000-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "2099-12-31T23:00:00-05:00", "2026-02-30T00:00:00Z", YEAR_10000,
    0, -1, True, 10**400, "9" * 13, "9" * 5000, float("nan"), float("inf"), "NaN", "", "\x00", "\ud800", None, [], {},
], ids=lambda value: ascii(value)[:30])  # fmt: skip
def test_implausible_value_is_dropped(value):
    assert parse_timestamp(value, allow_epoch=True, default_zone=UTC) is None


def test_implausible_time_from_a_plugin_is_dropped():
    alert = Alert("key", "Title", fires=True, began_at=YEAR_10000, at=YEAR_10000)
    assert (alert.began_at, alert.at) == (None, None)
    assert ProductionPin("v1", YEAR_10000).since is None
    assert (
        HostedDeployment(reference="v1", created_at=YEAR_10000, ready=True, served_production=True).created_at is None
    )
