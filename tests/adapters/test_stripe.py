"""Stripe adapter: read-only checks that should use a restricted key."""

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import ActionCall, Finding
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

BALANCE = ActionCall("balance", {})
SECRET_KEY = "sk_live_simulated_motion_mavericks"


def summarise_findings(findings: list[Finding]) -> list[tuple[str, str]]:
    return [(finding.level, finding.code) for finding in findings]


def test_balance_check_does_not_disclose_amounts(connect: Connect) -> None:
    result = registry.get_provider("stripe").run_check(connect("stripe"), BALANCE)
    assert result.passed is True
    assert result.message == "Stripe returned the live mode balance (EUR)."
    assert "184" not in repr(result)  # the leading digits of the simulator's balance


@pytest.mark.parametrize(("livemode", "mode"), [(False, "live"), (True, "test")])
def test_mode_mismatch_fails_balance_check(connect: Connect, simulators: Simulators, livemode: bool, mode: str) -> None:
    simulators.update_settings("stripe", livemode=livemode)
    access = connect("stripe", settings={"mode": mode})
    result = registry.get_provider("stripe").run_check(access, BALANCE)
    assert result.passed is False
    assert f"the connection is set to {mode} mode" in result.message
    assert summarise_findings(registry.get_provider("stripe").check_connection(access)) == [
        ("ok", "sign-in"),
        ("error", "mode"),
    ]


def test_unset_mode_accepts_test_balance(connect: Connect, simulators: Simulators) -> None:
    simulators.update_settings("stripe", livemode=False)
    assert registry.get_provider("stripe").run_check(connect("stripe", settings={"mode": ""}), BALANCE).passed is True


def test_missing_key_permission_is_named(connect: Connect, simulators: Simulators) -> None:
    simulators.update_settings("stripe", balance_right=False)
    result = registry.get_provider("stripe").run_check(connect("stripe"), BALANCE)
    # None means that the check could not be evaluated.
    assert result.passed is None
    assert "Balance: Read" in result.message


def test_preflight_warns_of_unrestricted_key(connect: Connect) -> None:
    findings = registry.get_provider("stripe").check_connection(connect("stripe", credentials={"api_key": SECRET_KEY}))
    assert summarise_findings(findings) == [("ok", "sign-in"), ("warning", "rights")]


def test_publishable_key_is_rejected_before_sending(connect: Connect, log: list[str]) -> None:
    findings = registry.get_provider("stripe").check_connection(
        connect("stripe", credentials={"api_key": "pk_live_0123456789"})
    )
    assert summarise_findings(findings) == [("error", "key")]
    assert log == []


def test_unknown_key_fails_preflight(connect: Connect) -> None:
    findings = registry.get_provider("stripe").check_connection(
        connect("stripe", credentials={"api_key": "rk_live_unknown_key"})
    )
    assert summarise_findings(findings) == [("error", "sign-in")]
    assert "returned 401" in findings[0].message


def test_failed_payments_are_measured(connect: Connect, simulators: Simulators) -> None:
    simulators.update_settings("stripe", failing_payments_percent=60)
    call = ActionCall("payment_failures", {"window_minutes": 60, "above": 50})
    result = registry.get_provider("stripe").run_check(connect("stripe"), call)
    assert (result.passed, result.value) == (True, 60)


def test_any_action_is_reported_as_unsupported(connect: Connect, log: list[str]) -> None:
    stripe, call = registry.get_provider("stripe"), ActionCall("refund", {})
    access = connect("stripe")
    assert stripe.validate_action(call) == ("Stripe does not support the action “refund”.",)
    assert stripe.observe(access, call).summary == "Stripe does not support the action “refund”."
    assert log == []
