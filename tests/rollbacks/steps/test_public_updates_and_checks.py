"""Status page and email steps, and payment, identity, media and performance checks, selected by role."""

from __future__ import annotations

from typing import Any

import pytest

from apps.deployments.models import EnvironmentConnection
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification import provider_checks
from tests.providers.factories import ConnectionFactory

PLAYBOOK_HEADER = """
version: 1
slug: tells
name: Tells
approvals: {all_of: [founder, client-success-lead]}
steps:
"""
STATUS_UPDATE_PLAYBOOK = f"""{PLAYBOOK_HEADER}
  - name: Open an incident
    use: status.create
    with:
      name: "{{incident.title}}"
      body: "We put the previous version back."
      components: {{Share links: major_outage}}
  - name: Tell the customers
    use: mail.send
    with: {{to: [ada@harbour.example, bo@harbour.example], subject: "{{incident.title}}", text: "We are on it."}}
  - name: Say what was found
    use: status.update
    with: {{incident: "{{incident.title}}", body: "Found.", status: identified}}
  - name: Say that it is over
    use: status.resolve
    with: {{incident: "{{incident.title}}", body: "Over."}}
"""
CHECKS_PLAYBOOK = f"""{PLAYBOOK_HEADER}
  - {{name: Payments answer, check: {{use: payments.balance, with: {{}}, within_seconds: 5}}}}
  - {{name: People can sign in, check: {{use: identity.users, with: {{at_least: 10}}, within_seconds: 5}}}}
  - {{name: Videos play, check: {{use: media.playback, with: {{playback_id: MOTIONMAReadyPlay}}, within_seconds: 5}}}}
  - name: Pages are as fast as before
    check:
      use: metrics.change
      with: {{category: performance, window_minutes: 60, above: -3, baseline: 4be02aa}}
      within_seconds: 5
"""


@pytest.fixture
def connect(scenario: Any) -> Any:
    """Return a function that connects simulated providers to the environment by role."""

    def connect_providers(**roles: str) -> None:
        for role, slug in roles.items():
            connection = ConnectionFactory(
                organisation=scenario.organisation, provider=slug, simulators=scenario.outside, name=slug
            )
            EnvironmentConnection.objects.create(
                organisation=scenario.organisation, environment=scenario.environment, role=role, connection=connection
            )

    return connect_providers


def list_step_results(rollback: Rollback) -> list[tuple[str, str]]:
    return [(step.state, step.message) for step in rollback.steps.order_by("position")]


@pytest.mark.parametrize("status_provider", ["statuspage", "cachet"])
def test_one_playbook_opens_updates_and_resolves_on_either_status_page(
    scenario: Any, connect: Any, status_provider: str
) -> None:
    connect(status=status_provider, mail="resend")
    rollback = scenario.run(scenario.approve(scenario.propose(STATUS_UPDATE_PLAYBOOK)))
    assert rollback.state == "succeeded", list_step_results(rollback)
    page_state = scenario.outside.run_action(status_provider, "look", organisation="motion-mavericks")
    public_incident = list(page_state["incidents"].values())[-1]
    assert (public_incident["name"], public_incident["status"]) == (
        scenario.incident.title,
        4 if status_provider == "cachet" else "resolved",  # 4 is Cachet's "Fixed"
    )
    assert len(scenario.outside.effects(status_provider)) == 3
    assert [len(effect["mails"]) for effect in scenario.outside.effects("resend")] == [2]


@pytest.mark.parametrize("status_provider", ["statuspage", "cachet"])
def test_lost_responses_are_reconciled_without_duplicate_notifications(
    scenario: Any, connect: Any, status_provider: str
) -> None:
    connect(status=status_provider, mail="resend")
    rollback = scenario.approve(scenario.propose(STATUS_UPDATE_PLAYBOOK))
    for slug in (status_provider, "resend"):
        scenario.outside.inject_fault("reset_after", slug=slug, times=2)
    rollback = scenario.run(rollback)
    assert rollback.state == "succeeded", list_step_results(rollback)
    assert len(scenario.outside.effects(status_provider)) == 3
    (email_effect,) = scenario.outside.effects("resend")
    assert email_effect["to"] == ["ada@harbour.example", "bo@harbour.example"]


def test_checks_pass_at_four_providers(scenario: Any, connect: Any) -> None:
    connect(payments="stripe", identity="clerk", media="mux", metrics="lighthouse")
    scenario.outside.run_action("lighthouse", "measure", organisation="motion-mavericks", hash="4be02aa" * 5)
    rollback = scenario.run(scenario.approve(scenario.propose(CHECKS_PLAYBOOK)))
    assert rollback.state == "succeeded", list_step_results(rollback)
    assert [message for _, message in list_step_results(rollback)][:3] == [
        "Stripe returned the live mode balance (EUR).",
        "Clerk reports 40 users; expected at least 10.",
        "The stream is playable.",
    ]


def test_persistent_slowdown_fails_performance_check(
    scenario: Any, connect: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(provider_checks, "MAX_POLL_SECONDS", 1.0)  # shorten the interval
    connect(payments="stripe", identity="clerk", media="mux", metrics="lighthouse")
    # Without a new measurement, the simulator's latest Lighthouse score is the bad release's.
    rollback = scenario.run(
        scenario.approve(scenario.propose(CHECKS_PLAYBOOK.replace("within_seconds: 5", "within_seconds: 1")))
    )
    assert rollback.state == "failed"
    assert [state for state, _ in list_step_results(rollback)] == ["succeeded", "succeeded", "succeeded", "failed"]
    assert "expected above -3 points" in list_step_results(rollback)[-1][1]
