"""The incident page's feed, first panel, side panel and forms."""

from datetime import timedelta

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from apps.checklists.lifecycle import create_checklist
from apps.dashboard.feed import LISTED_RUN_KINDS, REDUNDANT_KINDS
from apps.dashboard.incident_page import build_stream_context
from apps.dashboard.situation import Situation
from apps.health.models import ProbeRound
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.page.sentences import SENTENCES
from apps.incidents.page.timeline import PAGE_SIZE
from apps.incidents.timeline import notes
from apps.notifications.events import NOTICE_DELIVERED, NOTICE_FAILED
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.event_kinds import EVENT_KINDS
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.rollbacks.conftest import ONLY_HOSTING, scenario, stuck_rollback
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario", "stuck_rollback"]

pytestmark = pytest.mark.django_db(transaction=True)

HTMX_HEADERS = {"HX-Request": "true"}


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


@transaction.atomic
def record_notifications(incident, count, kind=NOTICE_DELIVERED):
    for _ in range(count):
        record_event(kind, incident, by=SYSTEM, incident=incident, channel="Slack", message="Hello", why="Timed out.")


def get_rows(browser, incident):
    return browser.get(incident.get_absolute_url()).context["feed"].rows


def open_fold(browser, incident, fold):
    url = reverse("incidents:timeline", args=[incident.pk])
    return list(browser.get(f"{url}?rollback={fold.rollback.pk}", headers=HTMX_HEADERS).context["entries"])


def test_feed_refers_to_registered_event_kinds():
    assert {*LISTED_RUN_KINDS, *REDUNDANT_KINDS, *SENTENCES} <= set(EVENT_KINDS)


def test_timeline_lists_failed_notifications_but_not_deliveries(ian, incident):
    browser = sign_in(ian)
    record_notifications(incident, 1, NOTICE_FAILED)
    record_notifications(incident, PAGE_SIZE + 1)
    expected = ["Could not notify Slack. Timed out.", "declared a P1 incident"]

    feed = browser.get(incident.get_absolute_url()).context["feed"]
    assert ([row.text for row in feed.rows], feed.has_earlier) == (expected, False)
    page = browser.get(reverse("incidents:timeline", args=[incident.pk])).context["entries"]
    assert ([entry.text for entry in page], page.next_url) == (expected, "")
    items = make_api_client(ian).get(f"/api/v1/incidents/{incident.pk}/timeline").json()["items"]
    assert sum(item["kind"] == NOTICE_DELIVERED.name for item in items) == PAGE_SIZE + 1


def test_delivery_reloads_the_sections_of_each_viewer(incident):
    before = build_stream_context(incident, oldest_first=False)
    record_notifications(incident, 1)
    after = build_stream_context(incident, oldest_first=False)
    assert after["feed"] == before["feed"]
    assert after["state_digest"] != before["state_digest"]


def test_finished_run_is_one_row_and_names_its_target(scenario):
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    browser = sign_in(scenario.rae)
    rows = get_rows(browser, scenario.incident)
    (fold,) = [row for row in rows if row.is_fold and row.rollback == run]
    step_event = scenario.incident.events.get(kind="rollback.step_succeeded")
    assert step_event.seq not in [row.seq for row in rows]
    assert step_event.seq in [entry.seq for entry in open_fold(browser, scenario.incident, fold)]
    lifecycle.resolve(scenario.incident, by=scenario.rae)
    html = browser.get(scenario.incident.get_absolute_url()).text
    assert f"{run.reference} rolled back to v2.30.4" in html
    assert 'data-incident-state="resolved"' in html


def test_new_proposal_does_not_hide_a_stopped_run(scenario, stuck_rollback):
    proposal = scenario.propose()
    context = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).context
    assert context["situation"].current_run == stuck_rollback
    assert context["warnings"].other_runs == [proposal]


def test_query_count_does_not_grow_with_activity(ian, incident):
    browser = sign_in(ian)
    query_counts = []
    for round_count in (1, 12):
        for number in range(round_count):
            notes.add_note(incident, by=ian, text=f"Note {number} of {round_count}")
            post_update(incident, by=ian, audience="stakeholder", text=f"Update {number}", next_update_minutes=15)
            record_notifications(incident, 2)
        browser.get(incident.get_absolute_url())
        with CaptureQueriesContext(connection) as captured:
            browser.get(incident.get_absolute_url())
            browser.get(reverse("incidents:next_step", args=[incident.pk]))
        query_counts.append(len(captured))
    assert query_counts[0] == query_counts[1]


def test_late_update_is_marked_overdue(ian, incident):
    Incident.objects.update(next_update_at=timezone.now() - timedelta(minutes=8))
    overdue_badge = sign_in(ian).get(incident.get_absolute_url()).text.partition("Overdue by ")[2]
    assert overdue_badge.partition("</")[0].endswith(">8m")


def test_tab_and_page_count_the_same_follow_ups(ian, incident):
    items = [{"text": "Hold the review", "due_at": timezone.now()}, {"text": "Rotate the key"}]
    create_checklist(incident, None, "Follow-ups", items, by=SYSTEM)
    post_update(incident, by=ian, audience="stakeholder", text="Links fail.", next_update_minutes=15)
    browser = sign_in(ian)
    assert 'id="follow-up-count">3<' in browser.get(incident.get_absolute_url(), {"details": "all"}).text
    assert "3 follow-ups are" in browser.get(reverse("incidents:follow_ups", args=[incident.pk])).text


def test_new_incident_charts_the_preceding_half_hour_even_if_its_release_is_old(environment, incident):
    create_live_deployment(environment, "v1", minutes_ago=5 * 24 * 60)
    times = [incident.started_at - timedelta(minutes=age, seconds=1) for age in range(40)]
    ProbeRound.objects.bulk_create(
        ProbeRound(organisation=environment.organisation, environment=environment, at=at, requests=20, failures=0)
        for at in times
    )
    assert len(Situation(Incident.objects.with_related().get()).chart.points) == 30


def test_forms_open_as_dialogs_or_as_pages(ian, stella, incident):
    browser = sign_in(ian)
    stakeholder_browser = sign_in(stella)
    updates = ("update_severity", "update_commander", "update_cause", "update_affected", "update_privacy_risk")
    for name in (*updates, "resolve", "reopen", "add_environments", "move"):
        url = reverse(f"incidents:{name}", args=[incident.pk])
        assert browser.get(url, headers=HTMX_HEADERS).text.strip().startswith("<dialog")
        assert f'action="{url}"' in browser.get(url).text
        assert stakeholder_browser.get(url).status_code == 403
