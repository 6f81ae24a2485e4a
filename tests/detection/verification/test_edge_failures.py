"""Certificate and DNS failures, from the request to health, the verdict and the notification."""

from datetime import timedelta
from unittest.mock import Mock

import pytest

from apps.checks.monitoring_preview import preview_monitoring
from apps.checks.url_checks import run_check
from apps.dashboard.environment_statuses import get_health_status
from apps.demo.history.clock import django_clock_at
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.health.confirmation import Confirmation, confirm_errors
from apps.health.edge_outages import find_edge_outage
from apps.health.models import KnownPage
from apps.health.probes import probe_paths
from apps.health.samples import build_round
from apps.health.status import get_health
from apps.releases.targets.trial_requests import judge_deployment, request_rounds
from apps.status_pages.models import Component, DailyCheckSummary
from apps.status_pages.status_page.check_summaries import summarise_checks
from apps.timeline.audit_log import SYSTEM
from rollback_portal.runner.network.edge_failures import POSSIBLE_EDGE_OUTAGES
from rollback_portal.runner.protocol import Job, JobKind
from rollback_portal.runner.targets.probes import ProbeOutcome, Prober
from tests.checks.support.tls_site import tls_site
from tests.detection.support.messages import list_message_kinds, queue_messages
from tests.health.support.rounds import save_rounds

__all__ = ["tls_site"]
EXPIRED = "certificate_expired"


@pytest.fixture
def team(team, tls_site, monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    team.configure(public_url=tls_site.url)
    team.environment.refresh_from_db()
    return team


def probe_directly_and_on_runner(url):
    job = Job(JobKind.HTTP, "script.shop", "probe", {"method": "GET", "urls": [url]})
    (entry,) = Prober({"script.shop": url}).run(job).data["outcomes"]
    route = Mock(send=lambda *args: [ProbeOutcome.from_json(entry)])
    return [probe_paths(Environment(public_url=url), sender, ["/"])[0] for sender in (None, route)]


def record_rounds(team, cause, pattern, site):
    """Store a round a minute. The site has the failure in those that `pattern` marks with "x"."""
    for mark in pattern:
        site.repair()
        if mark == "x":
            site.fail_with(cause)
        team.now += timedelta(minutes=1)
        save_rounds([build_round(team.environment, probe_paths(team.environment, None), team.now, "")])


@pytest.mark.parametrize("cause", sorted(POSSIBLE_EDGE_OUTAGES))
def test_portal_and_runner_name_the_cause(tls_site, cause):
    tls_site.fail_with(cause)
    for result in probe_directly_and_on_runner(tls_site.url):
        assert (result.chain.final.edge_failure, result.is_counted) == (cause, False)
        assert result.advice


@pytest.mark.parametrize("fault", [{"context": None}, {"status": 526}, {"status": 525, "software": "cloudflare"}])
def test_what_a_crash_can_cause_is_a_failure(tls_site, fault):
    vars(tls_site).update(fault)
    assert [result.failed for result in probe_directly_and_on_runner(tls_site.url)] == [True, True]


@pytest.mark.parametrize("entry", [{"is_unknown": False}, {"is_unknown": True, "edge_failure": "added_later"}])
def test_outcome_from_another_runner_version_is_read(entry):
    assert ProbeOutcome.from_json({"error": "No.", **entry}) == ProbeOutcome(None, "No.", entry["is_unknown"])


@pytest.mark.parametrize(("status", "cause"), [(200, "certificate_mismatch"), (500, "")])
def test_bad_certificate_after_a_redirect_does_not_excuse_another_path(team, tls_site, status, cause):
    tls_site.status, tls_site.redirects = status, {"/shop": tls_site.url.replace("//", "//www.")}
    probe_round = build_round(team.environment, probe_paths(team.environment, None, ["/", "/shop"]), team.now, "")
    assert (probe_round.edge_failure, list(probe_round.paths)) == (cause, ["/"])


@pytest.mark.parametrize(("cause", "state"), [(EXPIRED, "unhealthy"), ("certificate_untrusted", "unknown")])
def test_health_follows_the_cause(team, tls_site, cause, state):
    for pattern, expected in ((".x", state), (".", "healthy")):
        record_rounds(team, cause, pattern, tls_site)
        assert get_health_status(team.environment, get_health(team.environment, team.now)).state == expected


def test_checks_and_trials_neither_pass_nor_fail(team, tls_site):
    tls_site.fail_with(EXPIRED)
    environment = team.environment
    assert confirm_errors(environment, ["/"], 1, team.now) is Confirmation.UNKNOWN
    assert run_check(environment, {"path": "/"}).passed is None
    assert run_check(environment, {"failing_percent": 1}).passed is None
    assert judge_deployment(environment, request_rounds(lambda: probe_paths(environment, None)))["/"].state == "unknown"
    assert preview_monitoring(environment, by=team.admin, change=MonitoringChange()).paths[0].outcome == "not_counted"


@pytest.mark.parametrize(("status", "state"), [(200, "verified"), (502, "failed")])
def test_release_is_judged_only_after_the_renewal(team, tls_site, status, state):
    release = team.deploy("v1")
    team.run(release, 45)
    tls_site.fail_with(EXPIRED)
    assert (team.run(release, 720, step=60).state, release.adverse_evidence_at) == ("inconclusive", None)
    tls_site.repair()
    tls_site.status = status
    assert team.run(release, 210).state == state


@pytest.mark.parametrize(
    ("cause", "pattern", "count"),
    [
        (EXPIRED, ".x.", 0),
        (EXPIRED, "xxx.xx", 1),
        (EXPIRED, f"xx{'.' * 16}xx", 2),
        ("dns", "xx.xx", 0),
        ("dns", "x" * 6, 1),
    ],
)
def test_each_outage_is_announced_once(team, tls_site, cause, pattern, count):
    for mark in pattern:
        record_rounds(team, cause, mark, tls_site)
        queue_messages(team.environment, team.now)
    assert list_message_kinds().count("unreachable") == count


@pytest.mark.parametrize(
    ("cause", "before", "after", "is_certain"),
    [
        (EXPIRED, "", "x" + "." * 11, None),
        (EXPIRED, "x", "x", True),
        ("dns", ".", "x" * 62, False),
        ("dns", "x", ".x", False),
        ("certificate_untrusted", "x", "x", None),
    ],
)
def test_outage_explains_an_incident_unless_it_is_over_or_standing(team, tls_site, cause, before, after, is_certain):
    record_rounds(team, cause, before, tls_site)
    team.environment.live_since = team.now + timedelta(seconds=1)
    record_rounds(team, cause, after, tls_site)
    outage = find_edge_outage(team.environment, team.now, timedelta())
    assert (outage and outage.is_certain_outage) is is_certain


@pytest.mark.parametrize(("pattern", "is_explained"), [(".", False), ("x", True)])
def test_outage_of_a_replaced_public_url_explains_nothing(team, tls_site, pattern, is_explained):
    record_rounds(team, EXPIRED, "x", tls_site)
    team.now += timedelta(seconds=1)
    with django_clock_at(team.now):
        change_environment(team.environment, by=SYSTEM, public_url=f"{tls_site.url}/shop")
    team.environment.refresh_from_db()
    record_rounds(team, EXPIRED, pattern, tls_site)

    assert bool(find_edge_outage(team.environment, team.now, timedelta())) is is_explained


def test_partly_blocked_round_is_at_most_a_doubt(team, tls_site):
    environment, now = team.environment, team.now + timedelta(minutes=1)
    tls_site.redirects = {"/shop": tls_site.url.replace("//", "//www.")}
    save_rounds([build_round(environment, probe_paths(environment, None, ["/", "/shop"]), team.now, "")])
    environment.live_since = team.now
    assert not find_edge_outage(environment, now, timedelta()).is_certain_outage
    environment.live_since = now
    assert find_edge_outage(environment, now, timedelta()) is None


@pytest.mark.django_db(transaction=True)  # the sampling thread reads the known page
def test_only_a_new_redirect_to_a_bad_certificate_fails_the_release(team, tls_site):
    assert team.run(team.deploy("v1"), 210).state == "verified"
    tls_site.fail_with(EXPIRED)
    assert not probe_paths(team.environment, None, ["/"])[0].is_counted

    tls_site.repair()
    target = tls_site.url.replace("//", "//www.") + "/"
    tls_site.redirects = {"/": target}
    assert probe_paths(team.environment, None, ["/"])[0].failed
    assert team.run(team.deploy("v2"), 210).state == "failed"
    assert confirm_errors(team.environment, ["/"], 1, team.now) is Confirmation.CONFIRMED

    KnownPage.objects.update(fingerprints=[{"url": target, "is_redirected": True}])
    assert not probe_paths(team.environment, None, ["/"])[0].is_counted


@pytest.mark.parametrize(("cause", "is_downtime"), [(EXPIRED, True), ("dns", False)])
def test_only_a_certain_outage_counts_against_uptime(team, tls_site, cause, is_downtime):
    Component.objects.create(organisation=team.environment.organisation, environment=team.environment, name="Shop")
    record_rounds(team, cause, ".x", tls_site)
    assert summarise_checks()
    assert DailyCheckSummary.objects.filter(failures__gt=0).exists() is is_downtime
