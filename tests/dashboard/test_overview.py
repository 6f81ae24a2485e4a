"""What the overview lists, for whom, and at what cost."""

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.dashboard.inbox import build_inbox
from apps.dashboard.overview import BAD_RELEASE, Overview
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import AffectedEnvironment, Incident
from apps.readiness.models import EnvironmentReadiness
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.targets import TargetStatus, get_eligibility
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.dashboard.support import create_page
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.incidents.factories import IncidentFactory, record_probe_round
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.support.clients import sign_in
from tests.support.conditions import record_stored_facts, store_failed_verdict


def list_actions(person):
    inbox = build_inbox(Overview(person.organisation_id, FULL_VISIBILITY), person, [])
    return [task.action for task in inbox.tasks]


def test_known_bad_live_release_is_not_healthy_and_can_be_rolled_back(regions, commander):
    browser = sign_in(commander)
    assert browser.get("/").text.count(">Healthy<") == 3
    mark_unfit(regions[0].live, by=SYSTEM, reason="Corrupts uploads")

    for path in ("/", "/services/", "/services/uploads/"):
        html = browser.get(path).text
        reason = ">Still live<" if path == "/services/uploads/" else ">Release is known bad<"
        assert html.count(">Unhealthy<") == 3
        assert html.count(reason) >= 3
        assert ">Healthy<" not in html
        assert all(f"/rollbacks/new/?environment={region.pk}" in html for region in regions)
    assert f"/rollbacks/new/?release={regions[0].live.release_id}" in browser.get("/services/uploads/").text


def test_problems_are_listed_first(regions, monkeypatch):
    eu, us, _ = regions
    monkeypatch.setattr("apps.dashboard.overview.MAX_LISTED_ENVIRONMENTS", 3)
    unmonitored = EnvironmentFactory(service=eu.service, name="za")
    record_probe_round(us, failures=10)
    store_failed_verdict(Deployment.objects.get(pk=eu.live_id))

    rows = Overview(eu.organisation_id, FULL_VISIBILITY).environment_rows

    assert [row.environment for row in rows] == [us, eu, unmonitored]


def test_problems_beyond_the_list_are_counted_and_reachable(regions, commander, monkeypatch):
    eu, us, ap = regions
    monkeypatch.setattr("apps.dashboard.overview.MAX_LISTED_ENVIRONMENTS", 2)
    monkeypatch.setattr("apps.core.list_pages.PAGE_SIZE", 2)
    staging = EnvironmentFactory(service=eu.service, name="staging", kind="staging")
    record_probe_round(staging, failures=10)
    IncidentFactory(environment=eu)
    Incident.objects.update(suspect=eu.live)  # the other regions run the same release
    browser = sign_in(commander)

    home = browser.get("/")

    assert [row.environment for row in home.context["overview"].environment_rows] == [eu, ap]
    assert "1 more environment has a problem" in home.text
    assert "/environments/?page=2" in home.text
    assert [row.environment for row in browser.get("/environments/?page=2").context["environments"]] == [us, staging]


@pytest.mark.parametrize(
    ("other_result", "count"),
    [({"state": "at_risk"}, 0), ({"state": "not_ready"}, 1), ({"state": "not_ready", "is_expected": False}, 1)],
)
def test_expected_lack_of_a_target_is_not_counted_as_a_problem(regions, monkeypatch, other_result, count):
    eu = regions[0]
    monkeypatch.setattr("apps.dashboard.overview.MAX_LISTED_ENVIRONMENTS", 0)
    results = [{"state": "not_ready", "is_expected": True}, other_result]
    fields = {"state": "not_ready", "results": results, "checked_at": timezone.now(), "due_at": timezone.now()}
    EnvironmentReadiness.objects.update_or_create(organisation=eu.organisation, environment=eu, defaults=fields)

    assert Overview(eu.organisation_id, FULL_VISIBILITY).unlisted_problem_count == count


def test_incident_page_agrees_with_the_overview_about_a_blamed_release(regions, commander):
    eu, us, ap = regions
    incident = IncidentFactory(environment=eu)
    AffectedEnvironment.objects.create(organisation=eu.organisation, incident=incident, environment=us)
    browser = sign_in(commander)
    assert browser.get(incident.get_absolute_url()).text.count(">Healthy<") == 2

    Incident.objects.filter(pk=IncidentFactory(environment=ap).pk).update(suspect=ap.live)

    for path, count in (("/", 3), (incident.get_absolute_url(), 2)):
        assert browser.get(path).text.count('title="Release was identified as a cause"') == count


def test_cause_of_a_resolved_incident_is_ranked_as_bad_until_it_is_marked_as_good(regions, commander):
    def list_blamed():
        ranks = Overview(eu.organisation_id, FULL_VISIBILITY).stored_ranks
        blamed = [row for row in regions if get_eligibility(row.live).status == TargetStatus.INCIDENT_CAUSE]
        assert [row for row in regions if ranks[row.pk] == BAD_RELEASE] == blamed
        return blamed

    eu, us, ap = regions
    IncidentFactory(environment=eu)
    Incident.objects.update(suspect=eu.live, state="resolved", resolved_at=timezone.now())
    assert list_blamed() == [eu, us, ap]

    mark_good(us.live, by=commander, reason="The fault was in the EU database.")
    assert list_blamed() == [eu, ap]


def test_environment_list_shows_only_visible_environments(regions):
    browser = sign_in(add_scoped_person(regions[0], ["see", "see_internal"]))

    assert [row.environment for row in browser.get("/environments/").context["environments"]] == [regions[0]]
    assert not browser.get("/environments/?find=us").context["environments"]


def test_approval_shows_both_releases(scenario):
    rollback = scenario.propose(ONLY_HOSTING)

    html = sign_in(scenario.ava).get("/now/pending-actions/").text

    assert html.index(f">{rollback.previous.version}<") < html.index(f">{rollback.target.version}<")


def test_overdue_update_needs_only_those_who_can_post_it(regions, commander):
    IncidentFactory(environment=regions[0])
    Incident.objects.update(next_update_at=timezone.now() - timedelta(minutes=8))

    assert "Overdue by" in sign_in(commander).get("/now/pending-actions/").text
    assert list_actions(add_scoped_person(regions[0], ["see", "see_internal"])) == []


def test_stopped_rollback_comes_first(scenario):
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.outside.inject_fault("status", status=401, slug="vercel", times=10)
    assert scenario.run(rollback).state == "needs_operator"

    assert list_actions(scenario.rae)[0] == "View rollback"
    assert "View rollback" not in list_actions(scenario.ava)  # may approve, but not operate


def test_query_count_does_not_depend_on_incidents_or_environments(regions, add_regions, commander):
    browser = sign_in(commander)
    query_counts = []
    for names in (["first"], ["second", "third", "fourth"]):
        for environment in add_regions(regions[0].service, names):
            create_page(IncidentFactory(environment=environment))
        Deployment.objects.filter(version="v3.8.0").update(verification_state="failed")
        record_stored_facts()
        browser.get("/")
        with CaptureQueriesContext(connection) as queries:
            browser.get("/")
        query_counts.append(len(queries))

    assert query_counts[0] == query_counts[1]


def test_health_needs_internal_access(regions):
    browser = sign_in(add_scoped_person(regions[0], ["see", "register_deployments"]))

    for path in ("/services/", "/services/uploads/", "/services/uploads/now/", "/services/uploads/matrix/"):
        html = browser.get(path).text
        assert "v3.8.0" in html
        assert ">Healthy<" not in html


def test_verification_settings_name_only_visible_environments(regions):
    eu, us, _ = regions
    Environment.objects.filter(pk=us.pk).update(name="hidden-region")
    Environment.objects.filter(pk=eu.pk).update(requires_verification_in=us, verification_minutes=45)
    admin = PersonFactory(organisation=eu.organisation, roles=["admin"])

    assert "/services/uploads/eu/change/" in sign_in(admin).get("/release-verification/").text
    html = sign_in(add_scoped_person(eu, ["see", "see_internal"])).get("/release-verification/").text
    assert "45 min" in html
    assert "hidden-region" not in html
    assert "/services/uploads/eu/change/" not in html
