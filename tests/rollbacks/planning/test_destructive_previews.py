"""Destructive steps preview the data loss and the safety copy before approval."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from apps.accounts.models import Organisation, Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.rules.vocabulary import DATA_LOSS, DESTRUCTIVE, RESTORE
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.playbooks.definition.approval_rule import get_step_impacts
from apps.providers import registry
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import Attempt, Rollback
from apps.timeline.models import Event
from apps.web.request_zone import COOKIE_NAME
from rollback_portal.sdk.contract import Provider, Risk
from tests.accounts.factories import PersonFactory
from tests.adapters.support.foreign import FakeVendor, ForeignProvider, running_vendor
from tests.incidents.factories import record_probe_round
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.support.clients import make_api_client, sign_in
from tests.support.page_zones import list_zones

RESTORE_PLAYBOOK = """
version: 1
slug: restores
name: Restores
approvals: {all_of: [cto]}
steps:
  - {name: Put the data back, use: database.restore, with: {point: "2026-03-01T02:15:00Z"}}
"""
LOSS_MESSAGE = "Everything written to the database since 2026-03-01T02:15:00Z."
UNINTERRUPTIBLE_MESSAGE = (
    "This step is running at Foreign and cannot be interrupted. A pause or cancellation takes effect after it finishes."
)


@pytest.fixture
def vendor(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeVendor]:
    """A stub database vendor connected to the environment."""
    with running_vendor(monkeypatch) as vendor:
        connection = ConnectionFactory(
            organisation=scenario.organisation,
            provider="foreign",
            base_url=vendor.url,
            credentials={"token": "a-token"},
        )
        EnvironmentConnection.objects.create(
            organisation=scenario.organisation, environment=scenario.environment, role="database", connection=connection
        )
        yield vendor


def load_plan(rollback: Rollback) -> dict[str, Any]:
    return json.loads(bytes(rollback.plan.canonical))


@pytest.fixture
def theo(scenario: Scenario) -> Person:
    """The CTO, who may approve a restore in production."""
    return PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])


@pytest.fixture
def approved_restore(scenario: Scenario, vendor: FakeVendor, theo: Person) -> Rollback:
    """A restore approved by the CTO."""
    rollback = scenario.propose(RESTORE_PLAYBOOK)
    approve_with_losses(rollback, theo)
    rollback.refresh_from_db()
    return rollback


def approve_with_losses(rollback: Rollback, person: Person) -> None:
    """Approve, accepting every loss and typing the confirmation name."""
    lifecycle.vote_on_run(
        rollback,
        Ballot(
            "approve",
            rollback.plan_hash,
            accepts=rollback.approval_request.losses,
            confirm=rollback.approval_request.confirmation_text,
        ),
        by=person,
    )


def test_plan_includes_loss_time_window_and_safety_copy(scenario: Scenario, vendor: FakeVendor, theo: Person) -> None:
    rollback = scenario.propose(RESTORE_PLAYBOOK)
    plan = load_plan(rollback)
    # The stub vendor supplies the preview. Its clock stands at 03:00, 45 minutes after the restore point.
    assert plan["steps"][0]["airlock"] == {
        "": {
            "loses": LOSS_MESSAGE,
            "safety_copy": "Foreign keeps the database as it is now under “before-restore”.",
            "lost_from": "2026-03-01T02:15:00+00:00",
            "lost_until": "2026-03-01T03:00:00+00:00",
        }
    }
    assert plan["losses"] == [LOSS_MESSAGE] == rollback.approval_request.losses
    assert rollback.approval_request.confirmation_text == "portal"


def test_page_and_api_show_destructive_preview(scenario: Scenario, vendor: FakeVendor, theo: Person) -> None:
    rollback = scenario.propose(RESTORE_PLAYBOOK)
    worker.write_heartbeat()
    page = sign_in(scenario.ava, force=True).get(f"/rollbacks/{rollback.pk}/").content.decode()
    for expected_text in (
        "Step 1 (Put the data back) cannot be undone.",
        LOSS_MESSAGE,
        "1 Mar 2026, 02:15 UTC",
        "The data loss window was 45m",
        "before-restore",
        "It cannot be interrupted once sent to Foreign.",
        "foreign.example/support",
    ):
        assert expected_text in page, expected_text
    approver_page = sign_in(theo, force=True).get(f"/rollbacks/{rollback.pk}/").text
    assert "Type the service name <b>portal</b>" in approver_page
    previews = make_api_client(scenario.ava).get(f"/api/v1/rollbacks/{rollback.pk}").json()["destructive_previews"]
    assert previews[0]["lost_seconds"] == 45 * 60
    assert previews[0]["loses"] == LOSS_MESSAGE
    assert previews[0]["interruptible"] is False


def test_restore_uses_one_zone_and_accepts_the_stored_loss(
    scenario: Scenario, vendor: FakeVendor, theo: Person
) -> None:
    Organisation.objects.update(time_zone="Australia/Melbourne")
    scenario.environment.organisation.refresh_from_db()
    run, browser = scenario.propose(RESTORE_PLAYBOOK), sign_in(theo)
    browser.cookies[COOKIE_NAME] = "Asia/Tokyo"
    worker.write_heartbeat()
    html = browser.get(run.get_absolute_url()).text
    assert "1 Mar 2026, 11:15 JST" in html
    assert f'value="{run.approval_request.losses[0]}"' in html
    incident_url = scenario.incident.get_absolute_url()
    urls = ["/", "/rollbacks/", run.get_absolute_url(), incident_url, f"{incident_url}timeline/"]
    assert {url: list_zones(browser, url) for url in urls} == {url: {"JST"} for url in urls}


def test_preview_blocker_rejects_proposal(scenario: Scenario, vendor: FakeVendor) -> None:
    vendor.refusals = ["The wanted time is before the history that Foreign keeps."]
    with pytest.raises(InvalidInputError, match="Step 1: The wanted time is before the history") as exc_info:
        scenario.propose(RESTORE_PLAYBOOK)
    assert exc_info.value.status == 422
    assert exc_info.value.extra["field"] == "playbook"
    assert not Rollback.objects.exists()


def test_unavailable_preview_rejects_proposal(scenario: Scenario, vendor: FakeVendor) -> None:
    vendor.broken = 503
    with pytest.raises(InvalidInputError, match="data loss could not be determined"):
        scenario.propose(RESTORE_PLAYBOOK)
    vendor.broken, vendor.until = 0, "not a timestamp"
    with pytest.raises(InvalidInputError, match=r"Could not parse the response from Foreign \(ValueError\)"):
        scenario.propose(RESTORE_PLAYBOOK)


def test_approval_requires_accepted_losses_and_typed_name(scenario: Scenario, vendor: FakeVendor, theo: Person) -> None:
    rollback = scenario.propose(RESTORE_PLAYBOOK)
    for vote_kwargs in (
        {},
        {"accepts": [LOSS_MESSAGE]},
        {"confirm": "portal"},
        {"accepts": [LOSS_MESSAGE], "confirm": "portl"},
    ):
        with pytest.raises(ApplicationError):
            lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash, **vote_kwargs), by=theo)
    assert not rollback.approval_request.votes.exists()


def test_production_restore_requires_restore_permission(scenario: Scenario, vendor: FakeVendor, theo: Person) -> None:
    with pytest.raises(
        ApplicationError,
        match="Founder must approve this request but does not have permission to approve a restore in production",
    ):
        scenario.propose(RESTORE_PLAYBOOK.replace("[cto]", "[founder, cto]"))
    rollback = scenario.propose(RESTORE_PLAYBOOK.replace("all_of: [cto]", "any_of: [founder, cto], needed: 1"))
    with pytest.raises(ForbiddenError):
        approve_with_losses(rollback, scenario.ava)
    approve_with_losses(rollback, theo)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_approved_restore_is_sent_once_and_awaited(
    scenario: Scenario, vendor: FakeVendor, approved_restore: Rollback
) -> None:
    rollback = scenario.run(approved_restore)
    assert rollback.state == "succeeded"
    assert vendor.restores == ["2026-03-01T02:15:00Z"]


def test_blocker_after_approval_stops_step_before_sending(
    scenario: Scenario, vendor: FakeVendor, approved_restore: Rollback
) -> None:
    vendor.refusals = ["Foreign restores another database just now."]
    rollback = scenario.run(approved_restore)
    assert rollback.state == "needs_operator"
    step = rollback.steps.get()
    assert step.message == "Foreign restores another database just now. No request was sent."
    assert vendor.restores == []
    assert not Attempt.objects.filter(rollback=rollback).exists(), "no intent was written"
    page = sign_in(scenario.rae, force=True).get(f"/rollbacks/{rollback.pk}/steps/1/").content.decode()
    assert "foreign.example/support" in page
    assert (
        make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["steps"][0]["support"]
        == ForeignProvider.support
    )
    # Once the blocker is gone, a retry succeeds.
    vendor.refusals = []
    requests.retry(rollback, 1, by=scenario.rae, reason="It is free again")
    assert scenario.run(rollback).state == "succeeded"
    assert len(vendor.restores) == 1


def test_unreadable_preview_after_approval_stops_step(
    scenario: Scenario, vendor: FakeVendor, approved_restore: Rollback
) -> None:
    vendor.until = "not a timestamp"
    assert scenario.run(approved_restore).state == "needs_operator"
    assert vendor.restores == []


@pytest.fixture
def running_restore(scenario: Scenario, vendor: FakeVendor, approved_restore: Rollback) -> Rollback:
    """A restore that is still in progress at the vendor."""
    vendor.under_way = True
    return scenario.run(approved_restore, until=lambda run: run.steps.get().state == "verifying")


def test_pause_waits_for_uninterruptible_step(
    scenario: Scenario, vendor: FakeVendor, running_restore: Rollback
) -> None:
    lifecycle.pause(running_restore, by=scenario.rae, reason="Let us look")
    event = Event.objects.filter(kind="rollback.pause_asked").latest("id")
    assert event.details["reason"] == f"Let us look. Step 1: {UNINTERRUPTIBLE_MESSAGE}"
    assert (
        make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{running_restore.pk}").json()["uninterruptible_notice"]
        == f"Step 1: {UNINTERRUPTIBLE_MESSAGE}"
    )
    page = sign_in(scenario.rae, force=True).get(f"/rollbacks/{running_restore.pk}/").content.decode()
    assert f"<b>Waiting.</b> Step 1: {UNINTERRUPTIBLE_MESSAGE}" in page
    loop.advance(running_restore.pk)
    running_restore.refresh_from_db()
    assert (running_restore.state, running_restore.steps.get().state) == ("running", "verifying")
    vendor.under_way = False
    running_restore = scenario.run(running_restore)
    assert running_restore.steps.get().state == "succeeded"
    assert running_restore.state in {"paused", "succeeded"}
    assert len(vendor.restores) == 1


def test_cancellation_waits_for_uninterruptible_step(
    scenario: Scenario, vendor: FakeVendor, running_restore: Rollback
) -> None:
    page = sign_in(scenario.rae, force=True).get(f"/rollbacks/{running_restore.pk}/").content.decode()
    assert f"Step 1: {UNINTERRUPTIBLE_MESSAGE}" in page.partition('id="cancel"')[2].partition("</dialog>")[0]
    lifecycle.cancel(running_restore, by=scenario.rae, reason="We changed our mind")
    event = Event.objects.filter(kind="rollback.cancellation_asked").latest("id")
    assert event.details["reason"] == f"We changed our mind. Step 1: {UNINTERRUPTIBLE_MESSAGE}"
    loop.advance(running_restore.pk)
    running_restore.refresh_from_db()
    assert running_restore.state == "cancelling"
    vendor.under_way = False
    running_restore = scenario.run(running_restore)
    assert running_restore.state == "cancelled"
    assert running_restore.steps.get().state == "succeeded"
    assert "Completed: step 1." in running_restore.reason


def test_timed_out_restore_needs_operator_and_shows_vendor_support(
    scenario: Scenario, vendor: FakeVendor, running_restore: Rollback
) -> None:
    running_restore.steps.update(timeout_seconds=1)
    Rollback.objects.filter(pk=running_restore.pk).update(decisions=running_restore.decisions + 1)
    rollback = scenario.run(running_restore)
    assert rollback.state == "needs_operator"
    assert (
        "foreign.example/support"
        in sign_in(scenario.rae, force=True).get(f"/rollbacks/{rollback.pk}/").content.decode()
    )
    choices = {choice.name: choice for choice in list_options(rollback, rollback.steps.get(), scenario.rae)}
    assert "Foreign already accepted the request, so this only polls" in choices["retry"].text
    vendor.under_way = False
    requests.retry(rollback, 1, by=scenario.rae, reason="Foreign says that it is over")
    assert scenario.run(rollback).state == "succeeded"
    assert len(vendor.restores) == 1


def test_destructive_action_requires_typed_name(scenario: Scenario, vendor: FakeVendor, theo: Person) -> None:
    text = RESTORE_PLAYBOOK.replace('database.restore, with: {point: "2026-03-01T02:15:00Z"}', "cache.flush")
    rollback = scenario.propose(text)
    assert rollback.approval_request.confirmation_text == "portal"
    assert [loss.startswith("All ") for loss in rollback.approval_request.losses] == [True], (
        "the data loss text comes from the provider's preview"
    )


DESTRUCTIVE_ACTIONS = [
    (provider, action)
    for provider in registry.list_providers()
    for action in provider.actions
    if action.risk is Risk.DESTRUCTIVE
]


@pytest.mark.parametrize(("provider", "action"), DESTRUCTIVE_ACTIONS, ids=lambda param: param.name)
def test_every_destructive_action_has_a_loss_preview(provider: Any, action: Any) -> None:
    has_preview = type(provider).preview_data_loss is not Provider.preview_data_loss
    assert has_preview, f"{provider.name}: {action.name} has no data loss preview"
    assert action.lost or has_preview
    assert provider.support, f"{provider.name} names no vendor contact"
    for role in provider.roles:
        impacts = get_step_impacts([{"role": role, "action": action.name, "risk": str(action.risk)}], [action.lost])
        assert {DESTRUCTIVE, DATA_LOSS} <= impacts
        assert RESTORE in impacts or role not in {"database", "backend"}


@pytest.mark.parametrize(
    ("role", "action", "risk", "is_restore"),
    [
        ("database", "restore_to_time", Risk.DESTRUCTIVE, True),
        ("database", "run_sql", Risk.DISRUPTIVE, True),
        ("database", "create_restore_point", Risk.SAFE, False),
        ("backend", "import_snapshot", Risk.DESTRUCTIVE, True),
        ("backend", "redeploy", Risk.DISRUPTIVE, False),
        ("code", "restore_branch", Risk.DISRUPTIVE, False),
        ("hosting", "restore", Risk.DISRUPTIVE, True),
        ("cache", "flush", Risk.DESTRUCTIVE, False),
    ],
)
def test_restore_impact_classification(role: str, action: str, risk: Risk, is_restore: bool) -> None:
    assert (RESTORE in get_step_impacts([{"role": role, "action": action, "risk": str(risk)}], [])) is is_restore


@pytest.mark.parametrize(("failures", "is_shown"), [(0, False), (7, True)])
def test_pending_restore_has_a_chart_only_if_errors_are_high(
    scenario: Scenario, vendor: FakeVendor, theo: Person, failures: int, is_shown: bool
) -> None:
    rollback = scenario.propose(RESTORE_PLAYBOOK)
    record_probe_round(scenario.environment, failures=failures)
    browser = sign_in(theo)
    for subject in (rollback, scenario.incident):
        assert ("<figure hidden>" not in browser.get(subject.get_absolute_url()).text) is is_shown
