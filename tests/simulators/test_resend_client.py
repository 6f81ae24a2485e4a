"""Resend's own Python client works against the Resend simulator."""

from typing import Any

import pytest
import resend
from resend.exceptions import ResendError

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import send_request

FROM = "Motion Mavericks <status@mail.motion-mavericks.example>"
IDEMPOTENCY_OPTIONS: Any = {"idempotency_key": "inc-42/status-1"}


def build_email(to: str = "ada@harbour.example", **overrides: Any) -> Any:
    return {"from": FROM, "to": [to], "subject": "Update", "html": "<p>We know.</p>", **overrides}


@pytest.fixture
def resend_simulator(simulators: Simulators, monkeypatch: pytest.MonkeyPatch) -> Simulators:
    """The simulators, with the Resend client pointed at them using a full-access key."""
    monkeypatch.setattr(resend, "api_url", simulators.get_url("resend"))
    monkeypatch.setattr(resend, "api_key", "re_full_simulated_motion-mavericks")
    return simulators


def raises_resend_error() -> Any:
    return pytest.raises(ResendError)


def test_sent_email_progresses_to_delivered(resend_simulator: Simulators) -> None:
    email_id = resend.Emails.send(build_email())["id"]
    assert resend.Emails.get(email_id)["last_event"] == "queued"
    resend_simulator.advance(4)
    email = resend.Emails.get(email_id)
    assert (email["last_event"], email["to"], email["subject"]) == ("delivered", ["ada@harbour.example"], "Update")


def test_email_to_bounce_recipient_bounces(resend_simulator: Simulators) -> None:
    email_id = resend.Emails.send(build_email("bounced@resend.dev"))["id"]
    resend_simulator.advance(4)
    assert resend.Emails.get(email_id)["last_event"] == "bounced"


def test_batch_is_atomic_unless_validation_is_permissive(resend_simulator: Simulators) -> None:
    emails = [build_email(), build_email("nobody")]
    with raises_resend_error() as exc_info:
        resend.Batch.send(emails)
    assert (exc_info.value.code, exc_info.value.error_type) == (422, "validation_error")
    assert resend_simulator.effects("resend") == []
    batch_result = resend.Batch.send(emails, {"batch_validation": "permissive"})
    # One email is sent, and the invalid one is reported by its index.
    assert (len(batch_result["data"]), batch_result["errors"][0]["index"]) == (1, 1)
    assert len(resend.Batch.send([build_email(), build_email("bo@harbour.example")])["data"]) == 2


def test_idempotency_key_deduplicates_sends(resend_simulator: Simulators) -> None:
    first_id = resend.Emails.send(build_email(), IDEMPOTENCY_OPTIONS)["id"]
    assert resend.Emails.send(build_email(), IDEMPOTENCY_OPTIONS)["id"] == first_id
    assert len(resend_simulator.effects("resend")) == 1
    with raises_resend_error() as exc_info:
        resend.Emails.send(build_email(subject="Other"), IDEMPOTENCY_OPTIONS)
    assert (exc_info.value.code, exc_info.value.error_type) == (409, "invalid_idempotent_request")
    resend_simulator.advance(24 * 3600 + 1)  # idempotency keys expire after 24 hours
    assert resend.Emails.send(build_email(), IDEMPOTENCY_OPTIONS)["id"] != first_id


def test_emails_are_paginated_newest_first(resend_simulator: Simulators) -> None:
    email_ids = [resend.Emails.send(build_email(subject=str(number)))["id"] for number in range(3)]
    page = resend.Emails.list({"limit": 2})
    assert ([email["id"] for email in page["data"]], page["has_more"]) == ([email_ids[2], email_ids[1]], True)
    next_page = resend.Emails.list({"limit": 2, "after": email_ids[1]})
    assert ([email["id"] for email in next_page["data"]], next_page["has_more"]) == ([email_ids[0]], False)


def test_scheduled_email_can_be_cancelled(resend_simulator: Simulators) -> None:
    email_id = resend.Emails.send(build_email(scheduled_at="2030-01-01T00:00:00Z"))["id"]
    assert resend.Emails.get(email_id)["last_event"] == "scheduled"
    resend.Emails.cancel(email_id)
    assert resend.Emails.get(email_id)["last_event"] == "canceled"


def test_domains_are_listed_with_their_status(resend_simulator: Simulators) -> None:
    (domain,) = resend.Domains.list()["data"]
    assert (domain["name"], domain["status"]) == ("mail.motion-mavericks.example", "verified")
    assert resend.Domains.get(domain["id"])["records"]


@pytest.mark.parametrize(
    ("key", "code", "name"),
    [("re_nobody", 403, "invalid_api_key"), ("re_sending_simulated_motion-mavericks", 401, "restricted_api_key")],
)
def test_invalid_or_restricted_key_raises_named_error(
    key: str, code: int, name: str, resend_simulator: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(resend, "api_key", key)
    with raises_resend_error() as exc_info:
        resend.Domains.list()
    assert (exc_info.value.code, exc_info.value.error_type) == (code, name)


@pytest.mark.parametrize(
    ("change", "code", "name"),
    [
        ({"subject": ""}, 422, "missing_required_field"),
        ({"from": "ops@elsewhere.example"}, 403, "validation_error"),
        ({"reply_to": "nobody"}, 422, "validation_error"),
        ({"tags": [{"name": "a b", "value": "c"}]}, 422, "validation_error"),
    ],
)
def test_invalid_email_raises_named_error(
    change: dict[str, Any], code: int, name: str, resend_simulator: Simulators
) -> None:
    with raises_resend_error() as exc_info:
        resend.Emails.send(build_email(**change))
    assert (exc_info.value.code, exc_info.value.error_type) == (code, name)


def test_quota_and_rate_limit_errors_are_distinct(resend_simulator: Simulators) -> None:
    resend_simulator.update_settings("resend", daily_quota=1)
    resend.Emails.send(build_email())
    with raises_resend_error() as exc_info:
        resend.Emails.send(build_email())
    assert exc_info.value.error_type == "daily_quota_exceeded"
    resend_simulator.inject_fault("status", slug="resend", status=429, retry_after=2)
    with raises_resend_error() as exc_info:
        resend.Emails.send(build_email())
    assert exc_info.value.error_type == "rate_limit_exceeded"
    headers = {name.lower(): value for name, value in exc_info.value.headers.items()}
    assert (headers["retry-after"], headers["ratelimit-remaining"]) == ("2", "0")


def test_missing_key_returns_401(simulators: Simulators) -> None:
    response = send_request(f"{simulators.get_url('resend')}/domains")
    assert (response.status, response.json()["name"], response.headers["ratelimit-limit"]) == (
        401,
        "missing_api_key",
        "5",
    )


def test_created_webhook_has_signing_secret(resend_simulator: Simulators) -> None:
    webhook = resend.Webhooks.create({"endpoint": "https://portal.example/hooks", "events": ["email.delivered"]})
    assert webhook["signing_secret"].startswith("whsec_")
