"""Verdicts that come from the public URL alone."""

import itertools
from datetime import timedelta
from types import SimpleNamespace

import pytest

from apps.core.clock import frozen_at
from apps.deployments.models import MonitoringChange
from apps.deployments.services import lifecycle
from apps.health.models import VerificationSample
from apps.health.probes import probe_paths, stale_copies
from apps.notifications.models import Notification
from apps.releases.verification.baseline import MAX_SAMPLES_PER_SERIES
from tests.detection.support.failed_verification import add_person
from tests.detection.support.messages import queue_messages
from tests.detection.support.public_url import get_observation, record_probe_hour
from tests.timeline.consuming import consuming_events

VERSION_ENDPOINT = {"path": "/", "header": "x-version"}


@pytest.mark.parametrize("minutes", [1, 2])
def test_healthy_release_is_verified_when_the_window_ends(team, minutes):
    team.configure(verification_minutes=minutes)
    release = team.deploy("v1")
    assert release.verification.state == "pending"

    assert team.run(release, 60 * minutes, step=10).state == "pending"
    verdict = team.run(release, 1)

    assert verdict.state == "verified"
    assert f"0 of {team.site.request_count} requests failed" in verdict.reason
    assert release.good is None
    assert team.list_events(release) == ["release.verified"]


def test_server_errors_end_the_window_early_and_notify_once(team, monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    engineer = add_person(team.environment)
    team.configure(verification_minutes=30)
    team.site.status = 500
    release = team.deploy("v1")

    verdict = team.run(release, 120)

    assert verdict.state == "failed"
    assert "/ returned 500" in verdict.reason
    assert team.list_events(release) == ["release.verification_failed"]
    queue_messages(team.environment, team.now)
    assert Notification.objects.filter(person=engineer).count() == 1


def test_server_that_refuses_connections_fails(team, unreachable_url):
    team.configure(public_url=unreachable_url)
    release = team.deploy("v1")

    assert team.run(release).state == "failed"


def test_one_stray_error_does_not_prevent_a_pass(team):
    release = team.deploy("v1")
    team.run(release, 30, step=10)
    team.site.next_statuses = [500]

    verdict = team.run(release, 100, step=10)

    assert verdict.state == "verified"
    assert "Public URL: 1 of " in verdict.reason


def test_errors_during_the_switch_are_not_counted(team):
    team.configure(verification_minutes=12)
    team.site.status = 502
    release = team.deploy("v1")
    team.run(release, 45)
    team.site.status = 200

    assert team.run(release, 780, step=30).state == "verified"


def test_much_slower_release_fails_against_the_probe_history(team):
    team.deploy("v1")
    record_probe_hour(team)
    team.site.latency_seconds = 0.1
    release = team.deploy("v2")

    verdict = team.run(release)

    assert verdict.state == "failed"
    assert "(5 ms with v1)" in verdict.reason
    assert get_observation(release).samples.filter(is_baseline=True).count() == MAX_SAMPLES_PER_SERIES


@pytest.mark.core
def test_start_up_and_shutdown_of_the_previous_release_are_not_in_the_baseline(team):
    team.configure(probe_settings={"warm_up_seconds": 15})
    team.deploy("v1")
    record_probe_hour(team)
    rounds = team.environment.probe_rounds
    rounds.filter(pk__in=[rounds.order_by("at")[1].pk, rounds.latest("at").pk]).update(failures=1)
    release = team.deploy("v2")

    assert "0 of 357 with v1" in team.run(release, 150).reason


def test_briefly_restored_release_is_represented_by_its_verified_observation(team, verified_release):
    request_count = team.site.request_count
    team.run(team.deploy("v2"), 15)
    team.put_live_again(verified_release)
    team.run(verified_release, 30)
    team.site.latency_seconds = 0.1

    verdict = team.run(team.deploy("v3"))

    assert verdict.state == "failed"
    assert f"0 of {request_count} with v1" in verdict.reason


@pytest.mark.parametrize(("redirected_seconds", "state"), [(30, "inconclusive"), (600, "verified")])
def test_redirect_that_began_just_before_the_registration_belongs_to_the_release(team, redirected_seconds, state):
    team.deploy("v1")
    record_probe_hour(team)
    for page, age in (("/", 3600), ("/maintenance", redirected_seconds)):
        rounds = team.environment.probe_rounds.filter(at__gt=team.now - timedelta(seconds=age))
        rounds.update(paths={"/": {"requests": 1, "failures": 0, "latency_ms": 10, "page": page}})
    team.site.redirects = {"/": "/maintenance"}

    assert team.run(team.deploy("v2")).state == state


def test_probe_history_from_before_the_upgrade_is_no_baseline_for_paths_chosen_since(team):
    team.deploy("v1")
    record_probe_hour(team)
    with frozen_at(team.now):
        lifecycle.change_environment(team.environment, by=team.admin, monitoring=MonitoringChange(paths=["/report"]))
    team.site.latency_seconds = 0.4

    assert team.run(team.deploy("v2")).state == "verified"


def test_failed_release_is_no_baseline_so_the_last_verified_one_is_used(team):
    team.configure(probe_settings={"times": 3})
    assert team.run(team.deploy("v1")).state == "verified"
    team.site.status = 500
    assert team.run(team.deploy("v2")).state == "failed"
    release = team.deploy("v3")

    assert team.run(release).state == "failed"
    assert get_observation(release).baseline_version == "v1"


@pytest.mark.parametrize("history", [{"failures": 1}, {"version": "v2"}], ids=["failing", "of the new release"])
def test_unsuitable_probe_history_is_no_baseline(team, history):
    team.deploy("v1")
    record_probe_hour(team, **history)
    release = team.deploy("v2")

    assert team.run(release).state == "verified"
    assert not get_observation(release).samples.filter(is_baseline=True).exists()


def test_url_that_rejects_every_release_fails_only_after_one_that_it_accepted(team):
    team.site.status = 404
    assert team.run(team.deploy("v1")).state == "inconclusive"
    team.site.status = 200
    assert team.run(team.deploy("v2")).state == "verified"
    team.site.status = 404
    assert team.run(team.deploy("v3")).state == "failed"


@pytest.mark.parametrize(("status", "state"), [(200, "verified"), (500, "failed"), (403, "inconclusive")])
def test_redirect_on_the_same_host_is_judged_by_the_page_that_it_leads_to(team, status, state):
    team.deploy("v1")
    record_probe_hour(team)
    team.site.redirects = {"/": "/app", "/app": f"{team.site.url}/login?next=/app"}
    team.site.status = status

    assert team.run(team.deploy("v2")).state == state
    details = set(VerificationSample.objects.exclude(failures=0).values_list("detail", flat=True))
    assert details == ({"/ redirected to /login, which returned 500"} if status == 500 else set())


@pytest.mark.parametrize("location", ["http://localhost:{port}/sso", "//localhost:{port}/sso"])
def test_redirect_to_another_host_is_no_evidence(team, location):
    team.site.redirects = {"/": location.format(port=team.site.server_port)}

    verdict = team.run(team.deploy("v1"))

    assert verdict.state == "inconclusive"
    assert "/ returned 302" in verdict.reason
    assert "Use the final address as the public URL" in verdict.reason


@pytest.mark.parametrize("location", ["/", "http://["])
def test_redirect_that_leads_nowhere_fails(team, location):
    team.deploy("v1")
    record_probe_hour(team)
    team.site.redirects = {"/": location}

    assert team.run(team.deploy("v2"), 60).state == "failed"


def test_latency_includes_the_page_behind_a_redirect(team):
    team.site.redirects = {"/": "/login"}
    assert team.run(team.deploy("v1")).coverage == "1 path; no API and no signed-in requests; learned /login"
    team.site.latency_seconds_by_path = {"/login": 1.5}

    verdict = team.run(team.deploy("v2"))

    assert verdict.state == "failed"
    assert "Median latency was 1,505 ms" in verdict.reason


def test_release_that_was_never_judged_is_neither_the_baseline_nor_a_target(team, verified_release):
    team.site.latency_seconds = 1
    unjudged = team.deploy("v2")
    team.run(unjudged, 60)
    release = team.deploy("v3")

    assert team.run(release).state == "failed"
    assert get_observation(release).baseline_version == "v1"
    unjudged.refresh_from_db()
    assert unjudged.verification_state == "inconclusive"
    assert unjudged.adverse_evidence_at


@pytest.mark.parametrize(("is_static", "state"), [(False, "inconclusive"), (True, "verified")])
def test_cached_page_counts_only_for_a_static_site(team, is_static, state):
    team.configure(probe_settings={"static": is_static})
    team.site.extra_headers = {"X-Vercel-Cache": "HIT"}

    verdict = team.run(team.deploy("v1"))

    assert verdict.state == state
    assert ("from a cache" in verdict.reason) is not is_static


@pytest.mark.parametrize(("header", "state"), [("CF-Cache-Status", "inconclusive"), ("X-Vercel-Cache", "verified")])
def test_stale_page_verifies_a_static_site_only_where_it_is_routine(team, header, state):
    team.configure(probe_settings={"static": True})
    team.site.extra_headers = {header: "STALE"}

    assert team.run(team.deploy("v1")).state == state


@pytest.mark.parametrize(("later_status", "is_counted"), [("HIT", True), ("STALE", False)])
def test_stale_page_from_nginx_counts_once_it_is_refreshed(team, monkeypatch, later_status, is_counted):
    team.configure(probe_settings={"static": True})
    team.site.extra_headers = {"X-Cache-Status": "STALE"}
    clock = SimpleNamespace(
        monotonic=itertools.count().__next__,
        sleep=lambda seconds: team.site.extra_headers.update({"X-Cache-Status": later_status}),
    )
    monkeypatch.setattr(stale_copies, "time", clock)

    team.environment.refresh_from_db()
    (result,) = probe_paths(team.environment, None, ["/"])

    assert result.is_counted is is_counted


def test_challenge_after_a_healthy_baseline_is_no_outage(team):
    team.deploy("v1")
    record_probe_hour(team)
    team.site.status, team.site.extra_headers = 403, {"CF-Mitigated": "challenge"}

    verdict = team.run(team.deploy("v2"))

    assert verdict.state == "inconclusive"
    assert "bot challenge" in verdict.reason


def test_window_starts_after_the_warm_up(team):
    team.configure(probe_settings={"warm_up_seconds": 120})
    team.site.status = 503
    release = team.deploy("v1")
    assert team.run(release, 120, step=30).state == "pending"
    assert team.site.request_count == 0
    team.site.status = 200

    assert team.run(release).state == "verified"


def test_window_with_too_few_requests_is_extended_up_to_a_limit(team):
    release = team.deploy("v1")
    verdict = team.run(release, 150, step=30)
    assert (verdict.state, team.site.request_count) == ("pending", 48)
    assert verdict.reason == "Observing for 1m longer, because 2m gave no verdict."

    assert team.run(release, 60, step=30).state == "verified"


@pytest.mark.parametrize(("status", "state"), [(429, "verified"), (500, "failed")])
def test_later_attempt_replaces_a_pass_only_with_evidence(team, verified_release, status, state):
    type(verified_release).objects.filter(pk=verified_release.pk).update(
        verification_state="pending", verification_attempt=9
    )
    team.site.status = status

    assert team.run(verified_release).state == state
    assert verified_release.passed_verification is (state == "verified")


def test_worker_that_keeps_restarting_fails_a_release_whose_url_is_healthy(team):
    release = team.deploy("v1")
    for count in range(6):
        processes = {"worker-1": {"restarts": count, "is_crashing": False}}
        team.configure(host_report={"at": team.now.isoformat(), "processes": processes})
        verdict = team.run(release, 15)

    assert verdict.state == "failed"
    assert "Host: worker-1 keeps crashing or restarting" in verdict.reason


def test_rate_limit_slows_the_sampling_and_is_no_failure(team):
    team.site.status = 429
    release = team.deploy("v1")

    assert team.run(release).state == "inconclusive"
    assert team.site.request_count == get_observation(release).samples.count()


@pytest.mark.parametrize("status", [200, 500])
def test_responses_from_another_version_give_no_verdict(team, status):
    team.configure(version_endpoint=VERSION_ENDPOINT)
    release = team.deploy("v2")
    team.site.version, team.site.status = "v1", status

    verdict = team.run(release)

    assert verdict.state == "inconclusive"
    assert "It served v1, not v2." in verdict.reason


def test_url_that_the_egress_policy_refuses_gives_no_verdict(team, monkeypatch):
    release = team.deploy("v1")
    monkeypatch.setenv("OUTBOUND_ALLOW", "")

    verdict = team.run(release)

    assert (verdict.state, team.site.request_count) == ("inconclusive", 0)
    assert "not allowed" in verdict.reason


@pytest.mark.parametrize("uptime_seconds", [1, 45])
def test_portal_that_was_down_for_most_of_the_window_gives_no_verdict(team, uptime_seconds):
    release = team.deploy("v1")
    team.run(release, uptime_seconds)
    team.now += timedelta(minutes=10)

    assert team.run(release, 1).state == "inconclusive"


def test_release_without_a_source_is_observed_once_it_has_one(team):
    team.configure(public_url="")
    release = team.deploy("v1")
    assert team.run(release, 1).state == "inconclusive"

    with consuming_events():
        lifecycle.change_environment(team.environment, by=team.admin, public_url=team.site.url)

    assert team.run(release).state == "verified"
    assert team.list_events(release) == ["release.left_unverified", "release.verified"]
