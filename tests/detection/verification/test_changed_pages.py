"""A page that returns 200 but has become another page, during verification and between releases."""

from datetime import timedelta
from unittest import mock

import pytest
from django.urls import reverse

from apps.checks.probe import run_due_probes
from apps.core.clock import frozen_at
from apps.deployments import events
from apps.deployments.models import MonitoringChange
from apps.deployments.services import lifecycle
from apps.health.models import KnownPage, ProbeRound, VerificationSample
from apps.health.page_changes import compute_digest, get_current_changes
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.status import get_health, get_recovery_health
from apps.health.warning_kinds import WarningKind
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.releases.marking import mark_good
from apps.releases.targets import get_eligibility
from apps.releases.tracking.live_release import mark_rolled_back
from apps.releases.verification import accept_pages, is_known_good
from apps.releases.verification.smoke_reports import finish_smoke_test, start_smoke_test
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification.error_baseline import run_url_check
from apps.timeline.models import Event
from tests.detection.support.public_url import get_observation
from tests.health.states import get_health_state
from tests.support.clients import make_api_client, sign_in
from tests.timeline.consuming import consuming_events

SHOP = "<title>Shop</title>" + "<p>A product</p>" * 300
MAINTENANCE = "<title>Down for maintenance</title><h1>Down for maintenance</h1>"
REDESIGN = "<title>Garden &lt;b&gt;</title>" + "<li>Seeds and bulbs</li>" * 300


def release_page(team, version, body):
    team.site.body = body
    deployment = team.deploy(version)
    team.run(deployment)
    return deployment


def probe(team, count=5, step=10):
    for _ in range(count):
        team.now += timedelta(seconds=step)
        with frozen_at(team.now):
            assert run_due_probes() == 1
    team.environment.refresh_from_db()


def list_changes(team):
    return get_current_changes([team.environment]).get(team.environment.pk, [])


def accept(team, deployment):
    with frozen_at(team.now):
        accept_pages(deployment, digest=compute_digest(list_changes(team)), by=team.admin)


@pytest.fixture
def good_release(team, verify_first_release):
    return verify_first_release(team, SHOP)


def test_maintenance_release_is_no_target_or_baseline_and_notifies_no_one(team, good_release):
    team.site.body = MAINTENANCE
    with consuming_events():
        release = team.deploy("v2")
        team.environment.deployments.update(good=True)
        verdict = team.run(release)
        probe(team)

    assert verdict.state == "inconclusive"
    assert "“Down for maintenance” instead of “Shop”" in verdict.reason
    assert not is_known_good(release)
    assert not Notification.objects.exists()
    assert not Incident.objects.exists()

    mark_good(release, by=team.admin, reason="Planned")
    fix = release_page(team, "v3", SHOP)
    assert (fix.verification_state, get_observation(fix).baseline_version) == ("verified", "v1")
    assert not list_changes(team)


@pytest.mark.parametrize("is_changed", [True, False])
def test_changed_page_confirms_no_recovery_from_its_first_response(team, good_release, is_changed):
    team.site.body = MAINTENANCE if is_changed else SHOP
    team.deploy("v2")
    probe(team, 1)
    assert get_recovery_health(team.environment, team.now).has_warning(WarningKind.PAGE_CHANGED) is is_changed
    result = run_url_check(Rollback(environment=team.environment), {"failing_percent": 1})
    assert (result.ok, result.readings[-1][0]) == (True, "unknown" if is_changed else "done")


def test_neither_a_second_release_nor_a_month_makes_it_normal_but_its_return_verifies(team):
    team.now -= timedelta(days=40)
    release_page(team, "v1", SHOP)
    release_page(team, "v2", MAINTENANCE)
    team.now += timedelta(days=40)
    VerificationSample.objects.all().delete()
    release = release_page(team, "v3", MAINTENANCE)
    assert release.verification_state == "inconclusive"

    team.site.body = SHOP
    probe(team, 1)
    assert team.run(release).state == "verified"


@pytest.mark.parametrize("location", ["/placeholder/", "http://localhost:{port}/"])
def test_change_between_releases_warns_then_suspends_the_pass_until_the_page_returns(team, good_release, location):
    since, location = team.now, location.format(port=team.site.server_port)
    team.site.redirects = {"/": location}
    probe(team, 4)
    assert not list_changes(team)
    probe(team, 2)
    health = get_health(team.environment, team.now)
    assert (get_health_state(health), [warning.kind for warning in health.warnings]) == (
        "unmeasured",
        [WarningKind.PAGE_CHANGED],
    )
    assert judge_paths(team.environment, since, team.now)["/"].state is PathState.CHANGED
    assert location in list_changes(team)[0].description
    assert is_known_good(good_release)

    probe(team, 1, step=300)
    assert not is_known_good(good_release)

    team.site.redirects = {}
    probe(team, 1)
    assert get_health_state(get_health(team.environment, team.now)) == "in_order"
    assert team.environment.live.verification == good_release.verification


def test_one_click_accepts_a_redesign_and_a_rollback_may_undo_it(team, good_release):
    release = release_page(team, "v2", REDESIGN)
    client, slug = sign_in(team.admin), team.environment.service.slug
    url = reverse("releases:accept_page_changes", args=[slug, team.environment.name, release.pk])
    digest = compute_digest(list_changes(team))
    page = client.get(reverse("releases:service", args=[slug])).text
    assert all(text in page for text in (url, digest, "“Garden &lt;b&gt;” instead of “Shop”"))

    assert client.post(url, {"digest": digest}).status_code == 302

    assert "Garden" in Event.objects.get(kind=events.PAGES_ACCEPTED.name).details["reason"]
    assert team.run(release).state == "verified"
    assert release_page(team, "v3", REDESIGN).verification_state == "verified"
    assert release_page(team, "v4", SHOP).verification_state == "inconclusive"
    team.put_live_again(good_release)
    assert team.run(good_release).state == "verified"
    assert not list_changes(team)


@pytest.mark.parametrize("restored_page", [SHOP, REDESIGN], ids=["old design", "same design"])
def test_accepted_page_outlasts_a_rollback_until_another_is_accepted(team, good_release, restored_page):
    release = release_page(team, "v2", REDESIGN)
    accept(team, release)
    mark_rolled_back(release, good_release, by="someone")
    team.site.body = restored_page
    team.put_live_again(good_release)
    assert team.run(good_release).state == "verified"
    assert release_page(team, "v3", REDESIGN).verification_state == "verified"

    replacement = release_page(team, "v4", MAINTENANCE)
    assert replacement.verification_state == "inconclusive"
    accept(team, replacement)
    assert release_page(team, "v5", REDESIGN).verification_state == "inconclusive"


@pytest.mark.core
def test_api_accepts_only_the_page_that_was_shown(team, good_release):
    client, path = make_api_client(team.admin), f"/api/v1/deployments/{good_release.pk}"
    team.site.body = MAINTENANCE
    probe(team)
    outdated = client.get(f"{path}/page-changes").json()
    team.site.body = REDESIGN
    probe(team, 1)
    current = client.get(f"{path}/page-changes").json()
    probe(team, 1)

    assert [change["path"] for change in current["changes"]] == ["/"]
    for changes, status in ((outdated, 409), (current, 200)):
        response = client.post(f"{path}/accepted-pages", {"digest": changes["digest"]}, content_type="application/json")
        assert response.status_code == status
    assert [variant.title for variant in KnownPage.objects.get().variants] == ["Shop", "Garden <b>"]


@pytest.mark.core
def test_release_does_not_fail_for_being_slower_than_a_placeholder(team):
    release_page(team, "v1", MAINTENANCE)
    team.site.latency_seconds = 0.2
    release = release_page(team, "v2", SHOP)
    assert release.verification_state == "inconclusive"
    accept(team, release)
    assert team.run(release).state == "verified"


def test_slow_redesign_still_fails(team, good_release):
    team.site.latency_seconds = 1.5
    assert release_page(team, "v2", REDESIGN).verification_state == "failed"


def test_gradual_drift_and_rotating_titles_are_learned(team, good_release):
    for count in (120, 50, 20):
        team.site.body = "<title>Shop</title>" + "<p>A product</p>" * count
        probe(team, 3, step=60)
        assert not list_changes(team)
    for title in ("Seeds", "Tools", "Bulbs") * 4 + ("Seeds",) * 6:
        team.site.body = SHOP.replace("Shop", title)
        probe(team, 1)
        assert not list_changes(team)


@pytest.mark.parametrize("setting", ["url", "paths", "headers"])
def test_page_under_other_settings_is_not_compared(team, setting):
    with mock.patch("django.utils.timezone.now", return_value=team.now):
        lifecycle.change_environment(
            team.environment, by=team.admin, monitoring=MonitoringChange(headers={"Key": "first-key"})
        )
    release_page(team, "v1", SHOP)
    team.site.body = REDESIGN
    probe(team)
    assert list_changes(team)
    changes = {
        "url": {"public_url": f"{team.site.url}/garden"},
        "paths": {"monitoring": MonitoringChange(paths=["/garden"])},
        "headers": {"monitoring": MonitoringChange(headers={"Key": "second-key"})},
    }
    with mock.patch("django.utils.timezone.now", return_value=team.now):
        lifecycle.change_environment(team.environment, by=team.admin, **changes[setting])

    assert not list_changes(team)
    assert release_page(team, "v2", REDESIGN).verification_state == "verified"


@pytest.mark.parametrize(("round_count", "state"), [(0, "verified"), (12, "inconclusive")])
def test_upgraded_installation_learns_its_pages_from_synthetic_checks(team, good_release, round_count, state):
    KnownPage.objects.all().delete()
    VerificationSample.objects.update(fingerprint=None)
    probe(team, round_count)
    ProbeRound.objects.all().delete()

    assert release_page(team, "v2", REDESIGN).verification_state == state


@pytest.mark.core
def test_new_release_shows_a_changed_page_from_its_first_check(team, good_release):
    team.site.body = MAINTENANCE
    team.deploy("v2")
    probe(team, count=1)
    assert [change.path for change in list_changes(team)] == ["/"]

    team.site.body = SHOP
    probe(team, count=1)
    assert not list_changes(team)


def test_returning_page_restarts_verification_only_if_it_missed_most_of_the_window(team, good_release):
    release = team.deploy("v2")
    release.refresh_from_db()
    first_attempt = release.verification_attempt
    for changed_seconds, restarts in ((20, 0), (70, 1)):
        team.site.body = MAINTENANCE
        probe(team, 1)
        team.site.body = SHOP
        probe(team, 1, step=changed_seconds)
        assert team.environment.live.verification_attempt == first_attempt + restarts


def test_accepting_a_page_does_not_clear_a_failed_smoke_test(team, good_release):
    with frozen_at(team.now):
        test = start_smoke_test(good_release, by=team.admin, timeout=timedelta(minutes=1))
        finish_smoke_test(test, by=team.admin, exit_codes=[1], duration_seconds=1)
    team.site.body = REDESIGN
    probe(team, 6)

    accept(team, good_release)

    good_release.refresh_from_db()
    assert good_release.verification_state == "pending"
    assert get_eligibility(good_release).status == "possibly_faulty"
