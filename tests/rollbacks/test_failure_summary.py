"""The summary of a stuck, failed or cancelled run, for each idempotency class and provider fault."""

from __future__ import annotations

import re
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.communications.runs.run_messages import build_stopped_message
from apps.rollbacks.interventions import diagnosis, requests
from apps.rollbacks.interventions.failure_summary import load_summary
from apps.rollbacks.models import Rollback
from rollback_portal.client.watching import run_lines
from tests.html import compact_html
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.faulty_runs import cancel, publish_playbook, run_into_fault
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.step_approvals import vote
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

# Per fault: the summary's kind, the cause's category and status, the number of attempts and the effect of the step.
RETRIED = {
    "500": ("failed", "server_error", 500, 2, "unchanged"),
    "401": ("failed", "credentials", 401, 1, "unchanged"),
    "429": ("failed", "rate_limit", 429, 2, "unchanged"),
    "timeout": ("failed", "no_response", None, 2, "unchanged"),
    "cancelled": ("cancelled", "server_error", 500, 1, "unchanged"),
}
UNREPEATABLE = {
    "500": ("unknown", "server_error", 500, 1, "unknown"),
    "429": ("failed", "rate_limit", 429, 1, "unchanged"),
    "timeout": ("unknown", "no_response", None, 1, "unknown"),
    "cancelled": ("cancelled", "server_error", 500, 1, "unknown"),
}


@pytest.fixture
@shared_setup
def stuck(scenario: Scenario) -> Rollback:
    """A run that disabled two flags and then got a 500 from Vercel three times."""
    return run_into_fault(scenario, publish_playbook(scenario, "A"), "A", "500", max_attempts=3)


# Classes A to C are summarised alike, but Linear (B) and Jira (C) have their own error formats.
@pytest.mark.parametrize(
    ("class_name", "fault"),
    [
        ("A", "timeout"),
        ("A", "cancelled"),
        ("B", "500"),
        ("B", "401"),
        ("B", "429"),
        ("C", "500"),
        ("C", "401"),
        *(("D", fault) for fault in UNREPEATABLE),
    ],
)
def test_summary_reports_cause_attempts_and_effect(
    scenario: Scenario, settings: Any, class_name: str, fault: str
) -> None:
    if fault == "timeout":
        settings.ENGINE_CALL_SECONDS = 0.4
    rollback = run_into_fault(scenario, publish_playbook(scenario, class_name), class_name, fault, max_attempts=2)
    summary = serialize_rollback(rollback)["failure_summary"]
    effect = next(name for name, positions in summary["effects"].items() if 2 in positions)
    cause, expected = summary["cause"], UNREPEATABLE if class_name == "D" else RETRIED
    assert (summary["kind"], cause["category"], cause["status"], summary["attempt_count"], effect) == expected[fault]
    assert (summary["position"], summary["not_run"], len(summary["attempts"])) == (2, [3, 4], 1)
    assert bool(summary["connection_url"]) == (fault == "401")
    options = {option["name"] for option in summary["options"]}
    assert options == (set() if fault == "cancelled" else {"retry", "skip", "adoption", "cancellation"})
    if fault != "cancelled":
        cancel(scenario, rollback)


def test_every_channel_shows_the_same_summary(scenario: Scenario, stuck: Rollback) -> None:
    summary, message, browser = load_summary(stuck), build_stopped_message(stuck), sign_in(scenario.rae)
    assert summary
    assert message
    assert all(word in summary.error for word in ("Vercel", "500", "3 attempts"))
    decision_page = compact_html(browser.get(message.link_path))
    texts = [
        compact_html(browser.get(f"/rollbacks/{stuck.pk}/")),
        decision_page,
        compact_html(browser.get(scenario.incident.get_absolute_url())),
        "\n".join(run_lines(serialize_rollback(stuck))),
        message.body,
    ]
    for text in texts:
        assert all(part in text for part in (summary.headline, summary.error, "new-share-links"))
    # One row for the verified first step and one for all three attempts.
    assert re.findall(r'<li data-mark="(\w+)"', decision_page) == ["passed", "failed"]


def test_only_operators_can_retry_from_the_run_page(scenario: Scenario, stuck: Rollback) -> None:
    path, retry_button = f"/rollbacks/{stuck.pk}/", 'name="choice" value="retry"'
    assert retry_button not in compact_html(sign_in(scenario.cleo).get(f"{path}actions/"))
    browser = sign_in(scenario.rae)
    assert retry_button in compact_html(browser.get(f"{path}actions/"))
    assert 'value="skip" checked' in compact_html(browser.get(f"{path}steps/2/?choice=skip"))
    browser.post(f"{path}steps/2/decision/", {"choice": "retry", "reason": "No reason given"})
    stuck.refresh_from_db()
    assert (stuck.state, serialize_rollback(stuck)["failure_summary"]) == ("running", None)


def test_step_marked_as_done_is_not_reported_as_verified(
    scenario: Scenario, stuck: Rollback, second_operator: Person
) -> None:
    vote(requests.request_adoption(stuck, 2, by=scenario.rae, reason="Switched", evidence="Dashboard"), second_operator)
    scenario.outside.inject_fault("status", slug="upstash", status=401, reads=None, times=99)
    summary = serialize_rollback(scenario.run(stuck))["failure_summary"]
    assert (summary["effects"]["changed"], summary["effects"]["manual"], summary["live_version"]) == ([1], [2], None)
    findings = diagnosis.list_findings(stuck, stuck.steps.get(position=3))
    assert [finding.mark for finding in findings[:2]] == ["passed", "unknown"]
