"""The playbook's read-only checks run against the healthy live release, and a check that cannot pass is reported."""

import threading
from dataclasses import replace
from datetime import timedelta
from http.server import BaseHTTPRequestHandler

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.health.status import Health, Measurement
from apps.incidents import lifecycle as incidents
from apps.readiness import checking, rechecks
from apps.readiness.checks import playbook_checks
from apps.readiness.checks.check_selection import select_checks
from apps.readiness.context import build_context
from tests.accounts.factories import PersonFactory
from tests.readiness.breakages import ROLLBACK_STEP, use_steps
from tests.rollbacks.conftest import scenario
from tests.support.clients import make_api_client
from tests.support.servers import LocalThreadingHTTPServer

__all__ = ["scenario"]

CHECK = "{name: Orders load, check: {path: /orders, status: 200}}"
FOLLOW_UP = "verification: [{title: Later, from_minutes: 0, until_minutes: 5, checks: [%s]}]"


class SiteHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.paths.append(self.path)
        self.send_response(self.server.status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *args):
        pass


@pytest.fixture
def site(scenario):
    """The public URL of a verified release without an incident. It responds with `status`, and records `paths`."""
    with LocalThreadingHTTPServer(("127.0.0.1", 0), SiteHandler) as server:
        server.status, server.paths = 404, []
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        Environment.objects.update(public_url=f"http://127.0.0.1:{server.server_port}", version_endpoint={})
        Deployment.objects.update(verification_state="verified")
        incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
        rechecks.create_missing_rows([scenario.environment.pk])
        use_steps(scenario, ROLLBACK_STEP, CHECK)
        yield server
        server.shutdown()


@pytest.fixture
def check(site):
    """Return a function that runs the readiness check this much later than the test's start, and returns its states."""
    context = build_context(Environment.objects.get())
    outcomes = context._planning_outcomes

    def run(*, is_requested=False, **elapsed):
        now = context.now + timedelta(**elapsed)
        later = replace(context, environment=Environment.objects.get(), now=now, is_requested=is_requested)
        later.__dict__["_planning_outcomes"] = outcomes  # planning is slow, and would give the same result
        return [result.state for result in playbook_checks.run(later)]

    return run


def test_failure_is_confirmed_survives_inconclusive_attempts_and_ends_with_a_pass(site, check):
    assert check() == ["unknown"]
    assert check(seconds=5, is_requested=True) == ["unknown"]
    assert check(minutes=1) == ["not_ready"]
    for site.status in (429, 503):
        assert check(minutes=2, is_requested=True) == ["not_ready"]
    site.status = 200
    assert check(minutes=5) == ["ready"]
    assert site.paths == ["/orders"] * 6


def test_single_failures_during_two_deployments_do_not_confirm_each_other(scenario, site, check):
    assert check() == ["unknown"]
    Environment.objects.update(live=scenario.good)
    assert check(minutes=5) == ["unknown"]


def test_inconclusive_response_is_never_not_ready(site, check):
    site.status = 429
    assert [check(), check(minutes=1)] == [["unknown"]] * 2
    site.status = 503
    assert [check(minutes=3), check(minutes=5)] == [["unknown"], ["at_risk"]]


def test_check_waits_for_a_healthy_settled_release(scenario, site, check, monkeypatch):
    obstacles = [
        (Environment.objects, {"desired": scenario.good}, {"desired": None}),
        (
            Environment.objects,
            {"probe_settings": {"warm_up_seconds": 600}, "live_since": timezone.now() - timedelta(minutes=1)},
            {"probe_settings": {}},
        ),
        (Deployment.objects, {"verification_state": "inconclusive"}, {"verification_state": "verified"}),
    ]
    for rows, obstacle, cleared in obstacles:
        rows.update(**obstacle)
        assert (check(is_requested=True), site.paths) == ([], []), obstacle
        rows.update(**cleared)

    incidents.reopen(scenario.incident, by=scenario.rae, reason="It is back")
    assert (check(is_requested=True), site.paths) == ([], [])
    incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)

    assert check() == ["unknown"]
    site.status = 200
    monkeypatch.setattr(playbook_checks, "get_health", lambda _, now: Health((Measurement(50, 1, "Errors", now),)))
    assert (check(minutes=1, is_requested=True), len(site.paths)) == (["unknown"], 1)


def test_pass_is_repeated_rarely_or_after_a_change(scenario, site, check):
    site.status = 200
    for hours in (0, 1, 3, 5):
        assert check(hours=hours) == ["ready"]
    assert len(site.paths) == 2

    Environment.objects.update(probe_settings={"continuous": False})
    check(days=3)
    assert len(site.paths) == 2
    Environment.objects.update(live=scenario.good)
    check(days=3)
    assert len(site.paths) == 3


def test_environment_without_regular_requests_gets_few_retries(site, check):
    Environment.objects.update(probe_settings={"continuous": False})
    for minutes in (0, 1, 3, 10, 60, 300):
        check(minutes=minutes)
    assert len(site.paths) == 2


def test_check_that_passed_on_the_target_is_only_at_risk(scenario, site, check):
    Environment.objects.update(live=scenario.good)
    site.status = 200
    assert check() == ["ready"]
    Environment.objects.update(live=scenario.bad)
    site.status = 404
    assert [check(minutes=1), check(minutes=2)] == [["unknown"], ["at_risk"]]


def test_only_reads_that_do_not_depend_on_the_run_are_selected(scenario, site):
    use_steps(
        scenario,
        ROLLBACK_STEP,
        "{name: Purge, use: cache.delete_prefix, with: {prefix: a}}",
        CHECK,
        '{name: Version, check: {path: /version, contains: "{target.version}"}}',
        "{name: Optional, check: {path: /a}, on_failure: continue}",
        "{name: Asks, check: {path: /b}, on_failure: ask}",
        "{name: On call, check: {use: paging.on_call}}",
        "{name: Close, manual: Show the maintenance page., turns_on: maintenance}",
        "{name: Closed, check: {path: /, status: 503}}",
        "{name: Open, manual: Hide the maintenance page., turns_off: maintenance}",
        "{name: Reopened, check: {path: /c}}",
        "{name: Flags off, use: flags.flags_off, with: {flags: [new-share-links]}}",
        "{name: Hidden, check: {path: /share, status: 404}}",
    )
    checks, skipped_count = select_checks(build_context(Environment.objects.get()))
    expected = {"Orders load": True, "Optional": False, "Asks": False, "On call": True, "Reopened": False}
    assert ({check.spec["name"]: check.stops_run for check in checks}, skipped_count) == (expected, 3)


def test_api_reports_the_step_and_a_corrected_playbook_or_environment_is_checked_again(scenario, site):
    on_call = "{name: On call, check: {use: paging.on_call}}"
    use_steps(scenario, ROLLBACK_STEP, on_call, extra=FOLLOW_UP % CHECK)
    client = make_api_client(PersonFactory(organisation=scenario.organisation, roles=["admin"]))
    url = "/api/v1/services/portal/environments/production"

    def list_results():
        checking.run_check(Environment.objects.get())
        return [
            check for check in client.get(f"{url}/readiness").json()["checks"] if check["name"] == "playbook_checks"
        ]

    [result] = list_results()
    assert result["state"] == "unknown"
    assert all(part in result["message"] for part in ("Follow-up check “Orders load”", "404", "v2.31.0"))
    assert result["fix"]["url"].endswith("/custom/")
    use_steps(scenario, ROLLBACK_STEP, CHECK)
    assert list_results()[0]["fix"]["url"].endswith("/custom/draft/steps/2/")

    site.status = 200
    assert client.patch(url, {"verification_minutes": 7}, content_type="application/json").status_code == 200
    assert [result["state"] for result in list_results()] == ["ready"]
    use_steps(scenario, ROLLBACK_STEP, CHECK.replace("/orders", "/cart"))
    assert [result["state"] for result in list_results()] == ["ready"]
    assert (site.paths[-1], scenario.outside.effects()) == ("/cart", [])
