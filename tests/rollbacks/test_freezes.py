"""Rollback freezes: which runs are blocked, which resume when lifted, and the CLI without the web process."""

from __future__ import annotations

import os
import subprocess
import sys
from datetime import timedelta
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.db import connection
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.handlers import get_facts
from apps.core.clock import database_now
from apps.deployments.freezes import lifting, start_freeze
from apps.deployments.models import Freeze, FreezeSwitch, ScheduleInput
from apps.incidents.lifecycle import resolve
from apps.readiness.deploy_gate import check_no_freeze
from apps.rollbacks import incident_progress
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.models import Rollback
from apps.rollbacks.views import run_page
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.html import compact_html
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.shared_setup import create_approved_run, shared_setup
from tests.support.clients import make_api_client, sign_in

ROOT = Path(__file__).parents[2]
MAX_QUERIES = 32


@pytest.fixture
def second_operator(scenario: Scenario) -> Person:
    """A second user who may freeze and unfreeze."""
    return PersonFactory(organisation=scenario.organisation, name="Second", roles=["incident-commander"])


@pytest.fixture
def rollback(scenario: Scenario) -> Rollback:
    return create_approved_run(scenario)


@pytest.fixture
@shared_setup
def frozen_rollback(scenario: Scenario, rollback: Rollback) -> Rollback:
    """An approved run blocked by a freeze on its environment."""
    start_freeze(
        scenario.organisation,
        by=scenario.rae,
        stops="rollbacks",
        scope="environment",
        environment=scenario.environment,
        reason="Pending legal review",
    )
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert rollback.state == "running"
    return rollback


def test_freezes_page_shows_author_and_blocked_runs(
    scenario: Scenario, frozen_rollback: Rollback, second_operator: Person, django_assert_max_num_queries: Any
) -> None:
    browser = sign_in(scenario.rae)
    browser.get("/freezes/")
    with django_assert_max_num_queries(MAX_QUERIES):
        page = browser.get("/freezes/").content.decode()
    for expected_text in (
        "Rae",
        "Pending legal review",
        frozen_rollback.reference,
        "Resumes when this freeze is lifted.",
    ):
        assert expected_text in page
    # A request to lift the freeze tells the approver which runs will resume.
    reason = "Legal agrees. " * 30 + "But only for today."  # longer than `rule_reason`
    approval_request = lifting.request_lift(Freeze.objects.get(), by=scenario.rae, reason=reason)
    facts = {fact.label: fact.text for fact in get_facts(approval_request)}
    assert facts["Effect of lifting"].startswith(f"Resumes immediately: {frozen_rollback.reference}")
    approval_requests = make_api_client(second_operator).get("/api/v1/approvals").json()["items"]
    assert {"label": "Reason for lifting", "text": reason} in approval_requests[0]["facts"]
    page = compact_html(sign_in(second_operator).get("/freezes/"))
    assert f"Resumes immediately: {frozen_rollback.reference}" in page
    assert reason in page


def test_frozen_run_shows_freeze_and_no_estimate(scenario: Scenario, frozen_rollback: Rollback) -> None:
    worker.write_heartbeat()
    page = compact_html(sign_in(scenario.rae).get(f"/rollbacks/{frozen_rollback.pk}/"))
    assert "The run is blocked until the rollback freeze is lifted." in page
    assert "progress-stopped" in page
    assert "Starting the next step." not in page
    assert incident_progress.forecast_recovery(scenario.incident) is None


def test_run_page_tracks_worker_availability(scenario: Scenario, rollback: Rollback) -> None:
    # `were` is the worker count that the page last saw.
    browser, poll_url = sign_in(scenario.rae), f"{reverse('rollbacks:workers', args=[rollback.pk])}?were="
    assert "The background worker is not running. The run cannot continue." in compact_html(browser.get(f"{poll_url}1"))
    assert incident_progress.forecast_recovery(scenario.incident) is None
    worker.write_heartbeat()
    assert "Starting the next step." in compact_html(browser.get(f"{poll_url}0"))
    assert incident_progress.forecast_recovery(scenario.incident) is not None


def test_run_blocked_by_another_freeze_does_not_resume(
    scenario: Scenario, frozen_rollback: Rollback, second_operator: Person
) -> None:
    environment_freeze = Freeze.objects.get()
    start_freeze(scenario.organisation, by=scenario.rae, stops="rollbacks", scope="organisation", reason="All of it")
    approval_request = lifting.request_lift(environment_freeze, by=scenario.rae, reason="Legal agrees")
    facts = {fact.label: fact.text for fact in get_facts(approval_request)}
    assert "No runs will resume automatically." in facts["Effect of lifting"]
    assert f"Does not resume: {frozen_rollback.reference}" in facts["Effect of lifting"]
    assert "Also blocked by another freeze." in sign_in(scenario.rae).get("/freezes/").content.decode()


def test_run_page_names_blocking_freeze(scenario: Scenario, frozen_rollback: Rollback) -> None:
    page = run_page.render_fragments(str(frozen_rollback.pk), "inside")
    for expected_text in (
        "Rollback freeze active",
        "Rae",
        "Pending legal review",
        "The run continues when the freeze is lifted",
    ):
        assert expected_text in page


def run_command(*arguments: str, isolated: bool) -> str:
    """Run a management command and return its output.

    With `isolated`, it runs in a subprocess with only Postgres available (no web, workers or broker). That takes
    seconds, so other cases run in process.
    """
    if not isolated:
        stdout = StringIO()
        call_command(*arguments, stdout=stdout)
        return stdout.getvalue()
    process = subprocess.run(
        [sys.executable, "-c", RUN_COMMAND_SCRIPT, connection.settings_dict["NAME"], *arguments],
        cwd=ROOT,
        env={**os.environ, "DJANGO_SETTINGS_MODULE": "rollback_portal.settings"},
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert process.returncode == 0, process.stderr
    return process.stdout


RUN_COMMAND_SCRIPT = """
import sys, django
django.setup()
from django.db import connection
connection.settings_dict["NAME"] = sys.argv[1]
from django.core.management import call_command
call_command(*sys.argv[2:])
"""


@pytest.mark.parametrize(
    "scope_args",
    [["--service", "portal", "--environment", "production"], ["--service", "portal"], [], ["--all"]],
    ids=["environment", "service", "organisation", "everything"],
)
def test_freeze_and_unfreeze_need_only_database_and_two_people(
    scenario: Scenario,
    rollback: Rollback,
    second_operator: Person,
    scope_args: list[str],
    unreachable_url: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("REDIS_URL", unreachable_url.replace("http:", "redis:"))  # for the subprocess
    other_environment = EnvironmentFactory(service=ServiceFactory(organisation=scenario.organisation, slug="other"))
    arguments = ["--user", scenario.rae.email, *scope_args, "--reason", "Under investigation"]
    isolated = "--environment" in scope_args  # a subprocess is slow, so only one case uses it
    output = run_command("freeze", *arguments, isolated=isolated)
    assert f"Blocked: {rollback.reference}" in output
    assert FreezeSwitch.objects.get(environment=scenario.environment).frozen
    assert FreezeSwitch.objects.get(environment=other_environment).frozen is ("--service" not in scope_args)
    loop.advance(rollback.pk)
    assert rollback.attempts.count() == 0
    output = run_command("unfreeze", *arguments, "--approver", second_operator.email, isolated=isolated)
    assert f"Resumes immediately: {rollback.reference}" in output
    assert not FreezeSwitch.objects.filter(frozen=True).exists()
    assert scenario.run(rollback).state == "succeeded"


def test_scheduled_freeze_blocks_neither_a_rollback_nor_its_pipeline(scenario: Scenario) -> None:
    def is_blocked(version: str) -> bool:
        return bool(check_no_freeze(scenario.environment.service, scenario.environment, version, ""))

    schedule = ScheduleInput(ends_at=database_now() + timedelta(days=1))
    start_freeze(
        scenario.organisation,
        by=scenario.rae,
        stops="deployments",
        scope="organisation",
        reason="Weekend",
        schedule=schedule,
    )
    rollback = scenario.propose(ONLY_HOSTING)
    assert is_blocked(rollback.target.version)

    rollback = scenario.run(scenario.approve(rollback), until=lambda run: run.state == "running")
    assert not is_blocked(rollback.target.version)
    assert is_blocked("v99")

    assert scenario.run(rollback).state == "succeeded"
    assert is_blocked(rollback.target.version)


def test_break_glass_lifts_a_deployment_freeze_while_the_fix_is_outstanding(scenario: Scenario) -> None:
    enable_break_glass(scenario.organisation)
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    resolve(scenario.incident, by=SYSTEM)

    def request_lift_of(stops: str) -> ApprovalRequest:
        freeze = start_freeze(scenario.organisation, by=scenario.rae, stops=stops, scope="organisation", reason="Wait")
        return lifting.request_lift(freeze, by=scenario.rae, reason="The fix is ready")

    assert use_break_glass(request_lift_of("deployments"), scenario.rae).incident_id == scenario.incident.pk
    with raises_code("break_glass_refused"):
        use_break_glass(request_lift_of("rollbacks"), scenario.rae)
    scenario.environment.pins.update(lifted_at=database_now())
    with raises_code("break_glass_refused"):
        use_break_glass(request_lift_of("deployments"), scenario.rae)
