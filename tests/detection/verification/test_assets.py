"""Verdicts, health and confirmation for a release whose page loads scripts and stylesheets."""

from datetime import timedelta

import pytest

from apps.checks.monitoring_preview import preview_monitoring
from apps.deployments.models import MonitoringChange
from apps.health.confirmation import Confirmation, confirm_symptoms
from apps.health.probes.assets import SHELL_ADVICE
from apps.health.status import get_health
from apps.health.symptoms import list_symptoms
from apps.health.warning_kinds import WarningKind
from apps.releases.marking import mark_good
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.live_release import request_verification
from tests.checks.support.probing import probe_environment
from tests.detection.support.public_url import get_observation
from tests.health.support.application import (
    FALLBACK,
    MISSING,
    RATE_LIMITED,
    SCRIPT,
    record_live_assets,
    serve_application,
)


@pytest.fixture
def application(team, monkeypatch):
    monkeypatch.setattr("apps.health.window.MAX_REQUESTS_PER_SAMPLE", 4)  # enough for a threshold of 20%
    with serve_application() as server:
        team.configure(public_url=server.url, error_threshold_percent=20, verification_minutes=1)
        team.environment.refresh_from_db()
        yield server


@pytest.fixture
def deploy(team, application):
    def deploy_build(version, **assets):
        application.build(version, **assets)
        release = team.deploy(version)
        team.environment.refresh_from_db()
        return release

    return deploy_build


@pytest.fixture
def baseline(team, deploy):
    deploy("v1")
    record_live_assets(team.environment)


def has_warning(team):
    return get_health(team.environment, team.now).has_warning(WarningKind.BROKEN_ASSETS)


def test_releases_with_new_asset_names_are_verified(team, application, deploy):
    for number in range(10):
        application.requests.clear()
        verdict = team.run(deploy(f"v{number}"), 70, step=10)
        assert (verdict.state, verdict.coverage) == ("verified", "1 page and 2 assets; no API and no sign-in")
        assert application.asset_requests == 2 * ["HEAD /site.css"] + 2 * [f"HEAD /v{number}.js"]


def test_paths_with_the_same_shell_count_once(team, application, deploy):
    team.configure(probe_settings={"paths": ["/", "/login", "/api"]})
    release = deploy("v1")
    application.responses["/api"] = (200, "application/json", "{}")
    verdict = team.run(release, 70, step=10)
    assert verdict.coverage == "1 page, 1 API path and 2 assets; no sign-in"
    assert SHELL_ADVICE in verdict.reason


@pytest.mark.parametrize(
    ("assets", "url"),
    [({"script": MISSING}, "/v2.js"), ({"script": FALLBACK}, "/v2.js"), ({"stylesheet": MISSING}, "/site.css")],
)
def test_broken_asset_fails_the_release(team, deploy, baseline, assets, url):
    release = deploy("v2", **assets)
    assert team.run(release, 45).state == "pending"
    verdict = team.run(release, 15)
    assert verdict.state == "failed"
    assert url in verdict.reason
    assert get_eligibility(release).is_excluded
    assert not get_observation(release).samples.filter(failures__gt=0).exists()


def test_failed_release_is_no_baseline_for_the_same_fault(team, deploy, baseline):
    for version in ("v2", "v3"):
        assert team.run(deploy(version, stylesheet=MISSING), 60).state == "failed"


def test_failure_stands_until_the_asset_is_seen_to_load(team, application, deploy, baseline):
    release = deploy("v2", script=MISSING)
    team.run(release, 60)
    application.requests.clear()
    assert probe_environment(team.environment).failures == 0
    assert (application.asset_requests, get_observation(release).review_at) == ([], None)
    assert get_health(team.environment, team.now + timedelta(days=2)).has_warning(WarningKind.BROKEN_ASSETS)

    for script, state in ((RATE_LIMITED, "failed"), (SCRIPT, "verified")):
        application.build("v2", script)
        request_verification(release)
        assert (team.run(release, 210).state, has_warning(team)) == (state, state == "failed")


def test_confirmation_reloads_the_page_and_its_assets(team, application, deploy, baseline):
    release = deploy("v2", script=MISSING)
    team.run(release, 60)
    symptoms = list_symptoms(get_observation(release))
    cases = {MISSING: Confirmation.CONFIRMED, RATE_LIMITED: Confirmation.UNKNOWN, SCRIPT: Confirmation.NOT_REPRODUCED}
    for script, expected in cases.items():
        application.build("v2", script)
        assert confirm_symptoms(team.environment, symptoms, team.now) is expected
    application.responses["/"] = (500, "", "")
    assert confirm_symptoms(team.environment, symptoms, team.now) is Confirmation.CONFIRMED


@pytest.mark.parametrize(
    ("seconds", "script", "state"), [(15, SCRIPT, "verified"), (60, SCRIPT, "verified"), (60, MISSING, "failed")]
)
def test_404_at_either_end_of_the_window_must_persist(team, application, deploy, baseline, seconds, script, state):
    release = deploy("v2")
    team.run(release, seconds)
    application.build("v2", MISSING)
    assert (team.run(release, 15).state, has_warning(team)) == ("pending", True)
    application.build("v2", script)
    assert team.run(release, 90).state == state


def test_long_broken_stylesheet_is_accepted_with_a_known_good_mark(team, deploy):
    first = deploy("v1", stylesheet=MISSING)
    team.run(first, 70, step=10)
    assert get_eligibility(first).status == "possibly_faulty"
    mark_good(first, by=team.admin, reason="It is unused.")
    assert not has_warning(team)

    verdict = team.run(deploy("v2", stylesheet=MISSING), 70, step=10)
    assert verdict.state == "verified"
    assert "/site.css" in verdict.reason
    blank = deploy("v3", script=MISSING, stylesheet=MISSING)
    team.run(blank, 70, step=10)
    assert get_eligibility(blank).status == "possibly_faulty"


@pytest.mark.parametrize(("asset", "state"), [("stylesheet", "verified"), ("script", "inconclusive")])
def test_asset_that_was_always_broken_is_a_remark_unless_the_page_may_be_blank(team, application, deploy, asset, state):
    deploy("v1", **{asset: MISSING})
    record_live_assets(team.environment)
    release = deploy("v2")
    application.build("v1", **{asset: MISSING})

    assert team.run(release, 70, step=10).state == state


def test_no_asset_is_requested_during_a_rollout(team, application, deploy):
    incoming, release = deploy("v1"), deploy("v2")
    team.run(release, 15)
    team.configure(desired=incoming)
    team.environment.refresh_from_db()
    team.run(release, 15)
    preview_monitoring(team.environment, by=team.admin, change=MonitoringChange())
    assert set(application.requests) == {"GET /"}


@pytest.mark.parametrize(("script", "outcome"), [(SCRIPT, "passed"), (MISSING, "failed")])
def test_preview_checks_assets_and_suggests_no_text_for_a_shell(team, application, script, outcome):
    application.build("v1", script)
    preview = preview_monitoring(team.environment, by=team.admin, change=MonitoringChange(paths=["/", "/login"]))
    assert {(row.outcome, row.suggested_text) for row in preview.paths} == {(outcome, "")}
    assert SHELL_ADVICE in preview.warnings[0]


def test_asset_that_only_some_instances_have_fails_the_release(team, application, deploy, baseline):
    release = deploy("v2")
    for script in (SCRIPT, MISSING, SCRIPT, MISSING, MISSING):
        application.build("v2", script)
        verdict = team.run(release, 15)
    assert verdict.state == "failed"


def test_coverage_names_an_asset_that_could_not_be_checked(team, deploy):
    verdict = team.run(deploy("v1", script=RATE_LIMITED), 70, step=10)
    assert verdict.coverage == "1 page and 1 asset; 1 asset not checked, no API and no sign-in"


def test_asset_that_the_baseline_skipped_is_no_regression(team, deploy, monkeypatch):
    deploy("v1", stylesheet=MISSING)
    with monkeypatch.context() as patch:
        patch.setattr("apps.health.probes.assets.MAX_ASSETS", 1)
        record_live_assets(team.environment)
    deploy("v2", stylesheet=MISSING)
    assert [asset.history for asset in record_live_assets(team.environment).faults] == ["unknown"]
