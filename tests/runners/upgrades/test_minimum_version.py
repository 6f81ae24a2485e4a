"""A runner below the minimum version stays connected and gets no job. A CLI below it is refused."""

from __future__ import annotations

from io import StringIO

import pytest
from django.urls import reverse

from apps.deployments.models import Environment
from apps.notifications.models import Notification
from apps.playbooks import lifecycle as playbooks
from apps.portal.management.commands import prepare
from apps.providers.models import Runner, RunnerJob
from apps.providers.runners import DatabaseChannel, exchange, lifecycle, messages
from apps.readiness import checking
from apps.readiness.models import EnvironmentReadiness
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.client import api_client
from rollback_portal.distribution import MIN_SUPPORTED_VERSION, VERSION
from rollback_portal.sdk.runners import Job, JobKind, JobStatus
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import run_cli
from tests.runners.records import INVENTORY
from tests.runners.team import RunnerTeam
from tests.support.clients import make_api_client, sign_in

__all__ = ["run_cli"]

UPGRADE_COMMAND = "sudo python3 ~/runner.pyz install"
MANUAL_PLAYBOOK = """
version: 1
slug: by-hand
name: By hand
approvals: {all_of: [technical-lead]}
steps:
  - {name: Switch the release, manual: Switch it on the server.}
"""


@pytest.fixture
def team(transactional_db, monkeypatch, settings):
    """The service `shop` is hosted through a runner, and `blog` is not."""
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    settings.BASE_URL = "https://portal.example"
    team = RunnerTeam.create("", "shop", "blog")
    lifecycle.enrol(team.variables["RUNNER_ENROLMENT_TOKEN"], hostname="web-1", version="0.10.0")
    team.register("v1", good=True)
    team.register("v2")
    team.connection = team.connect("script")
    return team


def poll(version):
    exchange.record_heartbeat(Runner.objects.get(), messages.Poll(protocol=1, version=version, inventory=INVENTORY))
    consume_events()


def list_notifications():
    return list(Notification.objects.filter(deduplication_key__startswith="runner-outdated:"))


@pytest.mark.parametrize(
    ("version", "is_outdated"),
    [("0.9.0", True), ("0.10.12", True), ("dev", True), ("0.11.0", False), ("0.100.0", False), ("", False)],
)
def test_versions_are_compared_as_numbers(version, is_outdated):
    assert Runner(version=version).is_outdated is is_outdated


def test_each_change_is_checked_at_once_and_administrators_are_notified_once(team):
    poll(MIN_SUPPORTED_VERSION)
    Runner.objects.update(last_seen_at=None)  # so that the first checks wait for no job
    for version, is_changed in (("0.10.0", True), ("0.10.0", False), (VERSION, True), (VERSION, False)):
        for environment in Environment.objects.all():
            checking.run_check(environment)
        EnvironmentReadiness.objects.update(first_requested_at=None, last_requested_at=None)
        poll(version)
        requested = EnvironmentReadiness.objects.exclude(first_requested_at=None)
        assert [row.environment.service.slug for row in requested] == (["shop"] if is_changed else [])
        Runner.objects.update(last_seen_at=None)

    [notification] = list_notifications()
    assert UPGRADE_COMMAND in notification.text


def test_prepare_names_the_runner_and_notifies_before_it_polls(team):
    stderr = StringIO()
    for _ in range(2):
        prepare.Command(stderr=stderr).report_runner_versions()
        consume_events()

    assert stderr.getvalue().count("“web-1” has version 0.10.0") == 2
    assert len(list_notifications()) == 1


def test_outdated_runner_is_one_readiness_problem_and_gets_no_job(team):
    poll("0.10.0")

    problems = team.list_problems()
    assert {problem.cause for problem in problems} == {f"runner_outdated:{team.runner.pk}"}
    assert "not_ready" in {problem.state for problem in problems}
    assert all(problem.fix.command.endswith(UPGRADE_COMMAND) for problem in problems)
    result = DatabaseChannel(team.connection).run(Job(JobKind.SCRIPT, "shop", "status", read_only=True))
    assert (result.status, RunnerJob.objects.count(), Runner.objects.get().state) == (
        JobStatus.NOT_STARTED,
        0,
        "online",
    )


def test_only_a_proposal_that_needs_the_runner_is_refused(team):
    poll("0.10.0")
    draft = playbooks.create_draft(team.organisation, by=SYSTEM, content=MANUAL_PLAYBOOK)
    playbooks.publish(draft, by=SYSTEM, comment="New")

    problem = team.propose().json()
    assert problem["code"] == "runner_outdated"
    assert UPGRADE_COMMAND in problem["detail"]
    assert "runner.pyz rollback --target script.shop v1" in problem["detail"]
    response = team.propose(playbook="by-hand")
    assert response.status_code == 201, response.text


def test_blocked_plan_shows_its_commands_as_code(team):
    poll("0.10.0")
    browser = sign_in(PersonFactory(organisation=team.organisation, roles=["admin"]), force=True)
    environment = Environment.objects.get(service__slug="shop")

    page = browser.get(reverse("rollbacks:new"), {"environment": environment.pk}, follow=True).text

    banner = page.partition("This plan is blocked.")[2].partition("</p>")[0]
    assert f"{UPGRADE_COMMAND}</code>" in banner
    assert "`" not in banner


@pytest.mark.parametrize(
    ("version", "has_command", "is_newer"), [("0.10.0", True, False), ("0.11.0", False, False), ("99.0.0", False, True)]
)
def test_page_names_an_unsupported_version(team, version, has_command, is_newer):
    poll(version)
    browser = sign_in(PersonFactory(organisation=team.organisation, roles=["admin"]), force=True)

    page = browser.get(reverse("providers:runner", args=[team.runner.pk])).text

    assert (UPGRADE_COMMAND in page, "newer than the portal" in page) == (has_command, is_newer)


@pytest.mark.parametrize(
    ("user_agent", "code"),
    [("rollback-portal/0.10.0", "cli_outdated"), ("rollback-portal/0.11.0", None), ("curl/0.1.0", None), ("", None)],
)
def test_only_a_cli_below_the_minimum_is_refused(db, user_agent, code):
    response = make_api_client(PersonFactory(roles=["admin"])).get(
        "/api/v1/incidents", headers={"User-Agent": user_agent}
    )

    assert (response.json().get("code"), response.status_code == 200) == (code, code is None)


@pytest.mark.parametrize(("version", "warning_count"), [(VERSION, 0), ("99.0.0", 1)])
def test_cli_warns_if_it_is_newer_than_the_portal(db, run_cli, monkeypatch, version, warning_count):
    monkeypatch.setattr(api_client, "VERSION", version)

    code, _, stderr = run_cli(PersonFactory(roles=["admin"]), "incidents")

    assert (code, stderr.count("newer than the portal")) == (0, warning_count)
