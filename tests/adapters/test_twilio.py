"""Twilio adapter: trial accounts and unregistered US senders are reported with a fix that works."""

from __future__ import annotations

import pytest

from apps.providers import registry
from rollback_portal.adapters.twilio.webhooks import parse_delivery_result
from rollback_portal.sdk.contract import ActionCall, AttemptContext, OutcomeKind
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

TWILIO = registry.get_provider("twilio")
US_NUMBER = "+12025550156"
TEXT_CALL = ActionCall("text", {"to": [US_NUMBER], "text": "Approval needed"})


def test_trial_account_cannot_text_a_verified_number(
    connect: Connect, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("twilio", trial=True, verified=[US_NUMBER])
    outcome = TWILIO.apply(connect("twilio"), TEXT_CALL, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert outcome.message.endswith("Upgrade the account.")
    assert [finding.level for finding in TWILIO.check_connection(connect("twilio"))][:2] == ["ok", "error"]


@pytest.mark.parametrize(
    ("sender", "code", "advice"), [("+14155550100", "30034", "A2P 10DLC"), ("+18885550100", "30032", "toll-free")]
)
def test_unregistered_us_sender_is_explained_by_check_and_callback(
    sender: str, code: str, advice: str, connect: Connect, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("twilio", registered=False, extra_numbers=[sender])
    access = connect("twilio", settings={"sender": sender})
    (warning,) = [finding for finding in TWILIO.check_connection(access) if finding.level == "warning"]
    assert code in warning.message
    outcome = TWILIO.apply(access, TEXT_CALL, attempt_context)  # accepted now, fails later
    callback = simulators.run_action(
        "twilio", "report", sid=outcome.evidence["id"], status="delivered", address="https://portal.example/"
    )
    receipt = parse_delivery_result(callback["form"])
    assert receipt is not None
    assert not receipt.arrived
    assert code in receipt.reason
    assert advice in receipt.reason


def test_sender_outside_north_america_needs_no_registration(connect: Connect, simulators: Simulators) -> None:
    simulators.update_settings("twilio", extra_numbers=["+61491570006"])
    findings = TWILIO.check_connection(connect("twilio", settings={"sender": "+61491570006"}))
    assert [finding.level for finding in findings] == ["ok", "ok"]
