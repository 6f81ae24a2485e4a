"""Helpers shared by `sdk/test_timestamps.py` and related tests."""

from datetime import datetime, timedelta, timezone

YEAR_10000 = datetime(9999, 12, 31, 23, 59, 59, tzinfo=timezone(timedelta(hours=-5)))
