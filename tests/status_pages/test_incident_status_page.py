"""The incident status page: phases, updates and no internal data."""

from __future__ import annotations

from datetime import timedelta
from uuid import uuid4

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.checklists import lifecycle as checklists
from apps.health.models import ProbeRound
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from apps.rollbacks import events as runs
from apps.status_pages.status_page import live, shared_links
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.milestones import list_milestones
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.incidents.factories import create_live_deployment
from tests.metrics.history_builder import HistoryBuilder
from tests.story_model.markup import parse_html


def reload_incident(incident):
    return Incident.objects.with_related().get(pk=incident.pk)


def create_probe_history(environment, version):
    """Create one probe round per minute for the last half hour."""
    for minutes in range(30, 0, -1):
        probed_at = timezone.now() - timedelta(minutes=minutes)
        ProbeRound.objects.create(
            organisation=environment.organisation,
            environment=environment,
            at=probed_at,
            requests=12,
            failures=4 if minutes > 5 else 0,
            slowest_ms=200,
            version=version,
            detail="canary-detail",
        )


@pytest.mark.django_db(transaction=True)
def test_phases_follow_incident_state(incident, ian):
    assert build_status(incident).phase_label == "Investigating"
    lifecycle.identify(incident, by=ian)
    lifecycle.start_recovery(incident)
    page_status = build_status(reload_incident(incident))
    assert page_status.phase_label == "Mitigating"
    assert page_status.phase_text == "We are working to restore the service."
    lifecycle.start_monitoring(incident)
    assert build_status(reload_incident(incident)).phase_text == "We are monitoring the results."
    lifecycle.resolve(incident, by=ian)
    assert build_status(reload_incident(incident)).impacts[0].state == "working"


@pytest.mark.django_db(transaction=True)
def test_status_page_never_leaks_internal_data(browser_for, ian, stella, incident, environment):
    # Put "canary" in every internal field, then check that no stakeholder page shows it.
    incident.summary = "canary-summary"
    incident.save()
    suspect = create_live_deployment(
        environment, "canary-version", 20, author="canary-author", summary="canary-release"
    )
    create_probe_history(environment, version="canary-answer")
    notes.add_note(incident, by=ian, text="canary-note")
    lifecycle.identify(incident, by=ian, suspect=suspect, reason="canary-reason")
    lifecycle.change_severity(incident, by=ian, severity="P0", reason="canary-severity")
    post_update(incident, by=ian, audience="internal", text="canary-update")
    items = [{"text": "canary-item", "role": "canary-role"}]
    checklist = checklists.create_checklist(incident, uuid4(), "canary-list", items, by=SYSTEM)
    checklists.set_item_result(
        checklist.items.get(), by=ian, result="done", note="canary-tick", evidence="canary-evidence"
    )
    lifecycle.start_recovery(incident)
    with transaction.atomic():
        for kind in (runs.APPROVED, runs.RUN_STARTED):
            record_event(kind, incident, by=ian, incident=incident, title="canary-run")
    assert [mark["label"] for mark in build_status(reload_incident(incident)).chart.marks] == ["Deployed", "Detected"]
    lifecycle.halt_recovery(incident, reason="canary-halt")
    assert "canary" not in browser_for(stella).get("/").content.decode()
    lifecycle.resolve(incident, by=ian, note="canary-resolution")
    post_update(incident, by=ian, audience="stakeholder", text="This is resolved.")
    browser = browser_for(stella)
    for path in (
        "/",
        reverse("status_pages:home_poll"),
        incident.status_url,
        incident.status_url + "?order=oldest",
        reverse("status_pages:status_poll", args=[incident.pk]),
    ):
        response = browser.get(path)
        assert response.status_code == 200
        assert "canary" not in response.content.decode(), path
        assert not path.startswith(incident.status_url) or "Detected" in response.content.decode()
    assert "This is resolved." in browser.get(incident.status_url).content.decode()


def test_live_fragment_matches_initial_page(browser_for, ian, stella, incident):
    post_update(incident, by=ian, audience="public", text="Links fail.", next_update_minutes=15)
    full_page = browser_for(ian).get(incident.status_url).content.decode()
    live_response = browser_for(stella).get(reverse("status_pages:status_poll", args=[incident.pk])).content.decode()
    fragment = live_response[live_response.index('<div id="status"') : live_response.index("</hx-partial>")]
    for line in ("Links fail.", 'data-phase="investigating"', "Next update by <strong>"):
        assert line in full_page
        assert line in fragment
    assert "csrf" not in live_response


def test_overdue_update_is_flagged(browser_for, stella, ian, incident):
    post_update(incident, by=ian, audience="public", text="Links fail.", next_update_minutes=15)
    Incident.objects.filter(pk=incident.pk).update(next_update_at=timezone.now() - timedelta(minutes=2))
    assert "Update overdue since" in browser_for(stella).get(incident.status_url).content.decode()


def test_page_supports_both_sort_orders_and_refreshes_without_javascript(browser_for, stella, ian, incident):
    for text in ("First words", "Second words", "The latest update is always on top"):
        post_update(incident, by=ian, audience="public", text=text)
    newest_first = browser_for(stella).get(incident.status_url).content.decode()
    assert newest_first.index("Second words") < newest_first.index("First words")
    assert '<noscript><meta http-equiv="refresh"' in newest_first
    oldest_first = browser_for(stella).get(incident.status_url, {"order": "oldest"}).content.decode()
    assert oldest_first.index("First words") < oldest_first.index("Second words")


def test_other_organisation_gets_404(browser_for, mallory, incident):
    for name in ("status", "status_stream", "status_poll"):
        assert browser_for(mallory).get(reverse(f"status_pages:{name}", args=[incident.pk])).status_code == 404


def test_impact_bar_spans_incident_start_to_now(incident, ian):
    lifecycle.resolve(incident, by=ian)
    now = timezone.now()
    bar = build_status(reload_incident(incident), now=now).impacts[0]
    assert (bar.start, bar.end) == (incident.started_at, now)


def list_milestone_names(incident, **options):
    status = build_status(reload_incident(incident), oldest_first=True, **options)
    return [entry.milestone for entry in status.timeline]


def record_run_events(incident, *kinds):
    run = HistoryBuilder(incident.environment).rollback(incident)
    details = dict.fromkeys(("title", "reason", "summary", "ahead", "name", "position"), "canary")
    with transaction.atomic():
        for kind in kinds:
            record_event(kind, run, by=SYSTEM, incident=incident, **details)


@pytest.mark.parametrize(
    ("kinds", "expected"),
    [
        ((runs.APPROVED, runs.RUN_STARTED, runs.STEP_STARTED, runs.FAILED), ["approved", "started", "failed"]),
        (
            (runs.RUN_STARTED, runs.NEEDS_OPERATOR, runs.PAUSED, runs.STEP_STARTED, runs.STEP_STARTED, runs.SUCCEEDED),
            ["started", "delayed", "resumed", "finished"],
        ),
        ((runs.RUN_STARTED, runs.CANCEL_REQUESTED), ["started"]),
        ((runs.APPROVED, runs.QUEUED, runs.CANCEL_REQUESTED, runs.CANCELLED), ["approved", "delayed", "cancelled"]),
        ((runs.PROPOSED, runs.CANCEL_REQUESTED), []),
    ],
)
def test_timeline_shows_only_the_latest_milestone_of_a_run(incident, kinds, expected):
    record_run_events(incident, *kinds)
    assert [milestone.name for milestone in list_milestones(incident)] == ["declared", *expected]
    assert list_milestone_names(incident) == ["declared", *expected[-1:]]
    assert list_milestone_names(incident, public=True) == ["declared"]


def test_share_link_shows_failed_run_without_details(client, incident, ian):
    record_run_events(incident, runs.RUN_STARTED, runs.FAILED)
    link = shared_links.create_link(incident, by=ian, audience="stakeholder", expires_at=None)
    html = client.get(shared_links.get_url(link)).content.decode()
    assert 'data-milestone="failed"' in html
    assert "canary" not in html
    assert live.is_affected_by(Event.objects.get(kind=runs.FAILED.name), str(incident.pk))


def test_timeline_lists_resolution_and_reopening(incident, ian):
    for _ in range(2):
        lifecycle.resolve(incident, by=ian)
        lifecycle.reopen(incident, by=ian, reason="It fails again")
    assert list_milestone_names(incident) == ["declared", "resolved", "reopened", "resolved", "reopened"]


def test_stage_line_groups_phases_and_moves_back(incident, ian):
    def get_stage():
        [stage] = [stage.label for stage in build_status(reload_incident(incident)).stages if stage.is_current]
        return stage

    lifecycle.identify(incident, by=ian)
    assert get_stage() == "Fixing"
    lifecycle.start_recovery(incident)
    update = post_update(incident, by=ian, audience="stakeholder", text="We are undoing the release.")
    assert (get_stage(), build_status(incident).timeline[0].label, update.phase) == ("Fixing", "Fixing", "rolling_back")
    lifecycle.start_monitoring(incident)
    assert get_stage() == "Monitoring"
    lifecycle.resolve(incident, by=ian)
    assert get_stage() == "Resolved"
    lifecycle.reopen(incident, by=ian, reason="It fails again")
    assert get_stage() == "Investigating"


@pytest.mark.django_db(transaction=True)
def test_resolved_page_leads_with_its_current_resolution(browser_for, incident, ian, stella):
    def get_lead():
        page = parse_html(browser_for(stella).get(incident.status_url).text)
        return page.find(having="data-status").text

    post_update(incident, by=ian, audience="stakeholder", text="We are watching.", phase="monitoring")
    lifecycle.resolve(incident, by=ian)
    assert "This incident has been resolved." in get_lead()
    for text in ("Links open again.", "A follow-up."):
        post_update(incident, by=ian, audience="stakeholder", text=text)
        assert "Links open again." in get_lead()
    lifecycle.reopen(incident, by=ian, reason="It fails again")
    assert "We are investigating this issue." in get_lead()
    lifecycle.resolve(incident, by=ian)
    assert "This incident has been resolved." in get_lead()


def test_home_and_status_page_show_every_update(browser_for, incident, ian, stella):
    texts = [f"Update number {number}." for number in range(8)]
    for text in texts:
        post_update(incident, by=ian, audience="stakeholder", text=text, instructions="Wait.")
    for url in ("/", incident.status_url):
        response = browser_for(stella).get(url)
        assert response.templates[0].name == "status_pages/status.html"
        positions = [response.text.index(text) for text in texts]
        assert positions == sorted(positions, reverse=True)
