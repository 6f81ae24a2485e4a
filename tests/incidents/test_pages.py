"""Incident pages: content, access control and query counts."""

from __future__ import annotations

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from apps.status_pages.updates.lifecycle import post_update
from tests.incidents.factories import IncidentFactory, create_live_deployment


@pytest.fixture
def active_incident(environment):
    """An incident with a bad release live and a known-good release before it."""
    create_live_deployment(environment, "v2.30.4", 5 * 24 * 60, good=True)
    create_live_deployment(environment, "v2.31.0", 14, author="Tom Okafor")
    started = timezone.now() - timezone.timedelta(minutes=9)
    return IncidentFactory(environment=environment, started_at=started, affected_users_percent=65)


def test_home_page_shows_incident_release_rollback_target_and_next_step(browser_for, ian, active_incident):
    html = browser_for(ian).get("/").text
    for fact in ("Share links fail for agencies", "v2.31.0", "v2.30.4"):
        assert fact in html
    assert f"/rollbacks/new/?environment={active_incident.environment_id}" in html


def test_countdown_is_hidden_after_recovery_deadline(browser_for, ian, environment):
    started_at = timezone.now() - timezone.timedelta(minutes=environment.service.rto_minutes + 5)
    incident = IncidentFactory(environment=environment, started_at=started_at)
    html = browser_for(ian).get(incident.get_absolute_url()).content.decode()
    assert "Exceeded by" in html
    assert "</count-down> left" not in html


def test_home_page_omits_resolved_incidents(browser_for, ian, environment):
    lifecycle.resolve(IncidentFactory(environment=environment, title="Yesterday"), by=ian)
    html = browser_for(ian).get("/").content.decode()
    assert "No open incidents" in html
    assert "Declare incident" in html
    assert "Yesterday" not in html


def test_stakeholder_sees_only_status_pages(browser_for, stella, active_incident):
    browser = browser_for(stella)
    html = browser.get("/").content.decode()
    assert reverse("status_pages:status", args=[active_incident.pk]) in html
    assert "v2.31.0" not in html
    assert browser.get(active_incident.get_absolute_url()).url == active_incident.status_url
    assert browser.get("/incidents/").url == "/"
    for name in ("incidents:stream", "incidents:poll", "incidents:next_step", "incidents:chart", "incidents:timeline"):
        assert browser.get(reverse(name, args=[active_incident.pk])).status_code == 403
    for path in ("/now/", "/now/stream/", "/audit/"):
        assert browser.get(path).status_code == 403


def test_other_organisation_cannot_access_incident(browser_for, mallory, active_incident):
    browser = browser_for(mallory)
    assert "Share links" not in browser.get("/").content.decode()
    assert "Share links" not in browser.get("/incidents/").content.decode()
    for name in ("incident", "stream", "poll", "next_step", "chart", "timeline"):
        assert browser.get(reverse(f"incidents:{name}", args=[active_incident.pk])).status_code == 404
    for name in ("create_note", "update_severity", "update_commander", "update_cause", "resolve"):
        assert browser.post(reverse(f"incidents:{name}", args=[active_incident.pk])).status_code == 404


def test_form_declares_incident_with_three_fields(browser_for, ian, environment):
    form_data = {"title": "Links fail", "severity": "P1", "environment": environment.pk}
    response = browser_for(ian).post("/incidents/new/", form_data)
    incident = Incident.objects.get()
    assert response.url == incident.get_absolute_url()
    assert (incident.title, incident.commander) == ("Links fail", ian)


def test_declaration_form_links_to_the_open_incidents_of_the_environment(browser_for, ian, environment):
    incident, browser = IncidentFactory(environment=environment), browser_for(ian)
    urls = [reverse(name, query={"environment": environment.pk}) for name in ("incidents:new", "paging:paging_option")]
    assert [browser.get(url).text.count("data-open-incident>") for url in urls] == [1, 1]
    assert "data-open-incident>" not in browser.get(reverse("paging:paging_option")).text
    lifecycle.resolve(incident, by=ian)
    assert [browser.get(url).text.count("data-open-incident>") for url in urls] == [0, 0]


def test_double_submit_declares_one_incident(browser_for, ian, environment):
    form_data = {"title": "Links fail", "severity": "P1", "environment": environment.pk}
    browser = browser_for(ian)
    first_url, second_url = (browser.post("/incidents/new/", form_data).url for _ in range(2))
    assert first_url == second_url == Incident.objects.get().get_absolute_url()
    browser.post("/incidents/new/", {**form_data, "title": "Emails are late"})
    assert Incident.objects.count() == 2


def test_invalid_form_shows_field_error(browser_for, ian, environment):
    form_data = {"title": "", "severity": "P1", "environment": environment.pk, "started_at": "2999-01-01T00:00"}
    response = browser_for(ian).post("/incidents/new/", form_data)
    assert response.status_code == 422
    form_data["title"] = "Links fail"
    response = browser_for(ian).post("/incidents/new/", form_data)
    assert "must not be in the future" in response.content.decode()
    assert not Incident.objects.exists()


@pytest.mark.django_db(transaction=True)
def test_every_action_works_as_plain_form_post(browser_for, ian, active_incident, environment):
    browser = browser_for(ian)
    suspect = environment.deployments.get(version="v2.31.0")
    for name, form_data in (
        ("update_commander", {}),
        ("create_note", {"text": "Line one\r\nline two"}),
        ("update_severity", {"severity": "P0", "reason": "all of them"}),
        ("update_privacy_risk", {"at_risk": "yes"}),
        ("update_cause", {"suspect": suspect.pk, "reason": "errors began after it"}),
        ("resolve", {"note": "restarted"}),
    ):
        response = browser.post(reverse(f"incidents:{name}", args=[active_incident.pk]), form_data)
        assert response.url == active_incident.get_absolute_url(), name
    active_incident.refresh_from_db()
    assert (active_incident.state, active_incident.severity, active_incident.suspect) == ("resolved", "P0", suspect)
    assert active_incident.privacy_at_risk
    html = browser.get(active_incident.get_absolute_url()).content.decode()
    assert "Line one" in html
    assert "resolved the incident" in html


def test_rejected_action_shows_reason(browser_for, ian, active_incident):
    browser = browser_for(ian)
    lifecycle.start_recovery(active_incident)
    response = browser.post(reverse("incidents:resolve", args=[active_incident.pk]))
    assert response.status_code == 409
    assert "A rollback is in progress" in response.content.decode()
    assert browser.post(reverse("incidents:create_note", args=[active_incident.pk]), {"text": " "}).status_code == 422


def test_user_input_is_escaped(browser_for, ian, environment):
    incident = IncidentFactory(environment=environment, title="<script>alert(1)</script>\u202egnp")
    notes.add_note(incident, by=ian, text="<img src=x onerror=alert(1)>")
    for path in ("/", "/incidents/", incident.get_absolute_url(), incident.status_url):
        html = browser_for(ian).get(path).content.decode()
        assert "<script>alert" not in html
        assert "<img src=x" not in html
        assert "\u202e" not in html


def test_incident_list_filters_and_paginates(browser_for, ian, environment):
    for number in range(30):
        incident = IncidentFactory(environment=environment, title=f"Number {number:02}", severity=f"P{number % 4}")
        if number:
            lifecycle.resolve(incident, by=ian, note="Recovered.", anyway=True)
    browser = browser_for(ian)
    response = browser.get("/incidents/")
    html = response.content.decode()
    assert html.count("data-incident=") == 26  # the open incident and a page of resolved ones
    assert html.count("is-resolved") == 25
    first_page = response.context["incidents"]
    assert first_page.rows[0].title == "Number 00"
    assert len(browser.get(f"/incidents/{first_page.next_url}").context["incidents"]) == 4
    assert "Show older" in html
    assert browser.get("/incidents/", {"severity": "P2"}).content.decode().count("data-incident=") == 7
    assert browser.get("/incidents/", {"q": "number 07"}).content.decode().count("data-incident=") == 1
    assert "No matching incidents" in browser.get("/incidents/", {"q": "zebra"}).content.decode()
    assert browser.get("/incidents/", {"severity": "P9"}).status_code == 200
    assert browser.get("/incidents/", {"after": "garbage"}).status_code == 422


@pytest.mark.django_db(transaction=True)
def test_streamed_fragments_match_page_fragments(browser_for, ian, active_incident):
    browser = browser_for(ian)
    for path, partials_url in (
        ("/", "/now/"),
        (active_incident.get_absolute_url(), reverse("incidents:poll", args=[active_incident.pk])),
    ):
        full_page = browser.get(path).content.decode()
        partials = browser.get(partials_url).content.decode()
        assert partials.count("<hx-partial") == (3 if path == "/" else 6)
        assert "csrf" not in partials
        for fragment in ('id="now-production"',) if path == "/" else ('id="incident-state"', 'id="timeline"'):
            assert fragment in full_page
            assert fragment in partials


@pytest.mark.django_db(transaction=True)
def test_timeline_is_paginated(browser_for, ian, active_incident):
    for number in range(70):
        notes.add_note(active_incident, by=ian, text=f"note {number:02}")
    browser = browser_for(ian)
    first_page = browser.get(reverse("incidents:timeline", args=[active_incident.pk]))
    html = first_page.content.decode()
    assert "note 69" in html
    assert "note 05" not in html
    older_page = browser.get(
        reverse("incidents:timeline", args=[active_incident.pk]) + first_page.context["entries"].next_url
    )
    assert "note 05" in older_page.content.decode()
    oldest_first_html = browser.get(active_incident.get_absolute_url(), {"order": "oldest"}).content.decode()
    assert oldest_first_html.index("note 60") < oldest_first_html.index("note 69")


@pytest.mark.django_db(transaction=True)
def test_audit_log_is_searchable(browser_for, ian, active_incident):
    browser = browser_for(ian)
    assert "declared P1" in browser.get("/audit/").content.decode()
    assert "declared P1" not in browser.get("/audit/", {"q": "zebra"}).content.decode()
    assert browser.get("/audit/", {"kind": "incident.", "actor": "portal"}).status_code == 200
    assert browser.get("/audit/", {"before": "x"}).status_code == 422


def test_query_count_is_bounded_regardless_of_event_count(
    browser_for, ian, active_incident, environment, django_assert_max_num_queries
):
    browser = browser_for(ian)
    for path, max_queries in (
        ("/", 39),
        (active_incident.get_absolute_url(), 39),
        ("/incidents/", 14),
        (active_incident.status_url, 18),
    ):
        browser.get(path)
        with django_assert_max_num_queries(max_queries):
            browser.get(path)
    # The same limits hold with 30 more events.
    for number in range(15):
        notes.add_note(active_incident, by=ian, text=f"note {number}")
        post_update(active_incident, by=ian, audience="stakeholder", text=f"update {number}")
    for path, max_queries in (("/", 39), (active_incident.get_absolute_url(), 39), (active_incident.status_url, 18)):
        with django_assert_max_num_queries(max_queries):
            browser.get(path)
