"""Clerk adapter: checks that sign-in works without reading any user data."""

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_with

CLERK = registry.get_provider("clerk")
USERS = ActionCall("users", {})


def test_users_check_requests_only_the_count(connect: Connect, log: list[str]) -> None:
    result = CLERK.run_check(connect("clerk"), USERS)
    assert (result.passed, result.value, result.message) == (True, 40.0, "Clerk reports 40 users.")
    assert [line for line in log if line.startswith("→")] == ["→ GET /clerk/v1/users/count"]


@pytest.mark.parametrize(("minimum", "holds"), [(40, True), (41, False)])
def test_users_check_fails_below_minimum(minimum: int, holds: bool, connect: Connect) -> None:
    """The simulator has 40 users."""
    result = CLERK.run_check(connect("clerk"), ActionCall("users", {"at_least": minimum}))
    assert (result.passed, result.value) == (holds, 40.0)
    assert f"expected at least {minimum}" in result.message


@pytest.mark.parametrize(("keys", "holds"), [(2, True), (0, False)])
def test_signing_keys_check_fails_without_keys(
    keys: int, holds: bool, connect: Connect, simulators: Simulators
) -> None:
    simulators.update_settings("clerk", signing_keys=keys)
    assert CLERK.run_check(connect("clerk"), ActionCall("signing_keys", {})).passed is holds


@pytest.mark.parametrize("body", [{"object": "total_count"}, {"total_count": True}, {"total_count": "40"}, []])
def test_malformed_count_gives_unknown_result(body: object, serve: Serve) -> None:
    access = ConnectionConfig(serve(respond_with(200, body)).url, {}, {"secret_key": "sk_live_0123456789"})
    result = CLERK.run_check(access, USERS)
    assert (result.passed, result.value) == (None, None)


def test_clerk_error_message_is_quoted(connect: Connect) -> None:
    result = CLERK.run_check(connect("clerk", credentials={"secret_key": "sk_live_nobody"}), USERS)
    assert "Response: “The provided Clerk Secret Key is invalid." in result.message


def test_key_of_other_instance_fails_check(connect: Connect, log: list[str]) -> None:
    access = connect("clerk", settings={"instance": "development"})
    result = CLERK.run_check(access, USERS)
    # The mismatch is detected from the key itself, so no request is logged.
    assert (result.passed, log) == (False, [])
    assert "This key is for the production Clerk instance" in result.message
    assert ("error", "instance") in [(finding.level, finding.code) for finding in CLERK.check_connection(access)]


def test_preflight_warns_that_key_has_full_access(connect: Connect) -> None:
    findings = {finding.code: finding for finding in CLERK.check_connection(connect("clerk"))}
    assert findings["sign-in"].message == "Authenticated. The instance has 40 users."
    assert findings["limits"].message == "Rate limit for this instance: 1000 requests per 10 seconds."
    assert findings["rights"].level == "warning"


def test_publishable_key_is_rejected_before_any_request(connect: Connect, log: list[str]) -> None:
    findings = CLERK.check_connection(connect("clerk", credentials={"secret_key": "pk_live_0123456789"}))
    assert ([(finding.level, finding.code) for finding in findings], log) == ([("error", "key")], [])
