"""Helpers shared by `test_default_target.py` and related tests."""

from tests.support.conditions import store_failed_verdict


def fail_verification(deployment):
    store_failed_verdict(deployment)
