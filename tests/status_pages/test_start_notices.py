"""Subscribers hear of a published incident, and of its end, even if no one writes an update."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection
from django.db.models import F
from django.utils import timezone

from apps.approvals.models import Rule
from apps.communications.incidents.incident_notices import notify_past_recipients
from apps.detection.alarms.detections import escalate
from apps.detection.models import Alert
from apps.drills.models import Drill
from apps.incidents import lifecycle
from apps.incidents.impact import scope, scope_changes
from apps.incidents.lifecycle import merging
from apps.notifications.destinations import get_due_notifications
from apps.notifications.models import Notification
from apps.playbooks.models import Playbook
from apps.status_pages.models import StartNotice, StatusPage, Update
from apps.status_pages.status_page import public_page
from apps.status_pages.subscribers import finalize_notification, subscriptions
from apps.status_pages.subscribers.start_notices import DELAY, MIN_INTERVAL, send_start_notices
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from tests.communications.support.subscribing import (
    ADA,
    amy,
    api_environment,
    create_subscriptions,
    deliver,
    list_emails,
    mail,
    organisation,
)
from tests.db_triggers import constraints_disabled
from tests.detection.factories import create_firing_alert
from tests.periodic_tasks import is_due
from tests.support.conditions import store_alert

__all__ = ["amy", "api_environment", "mail", "organisation"]

pytestmark = pytest.mark.django_db(transaction=True)

BO = "bo@agency.example"
TITLE = "Leaked key in the billing worker"
START, END = "Investigating: Issue affecting The portal", "Resolved: Issue affecting The portal"


@pytest.fixture(autouse=True)
def subscribers(organisation, api_environment):
    """Ada follows the whole page, and Bo only the API."""
    create_subscriptions(organisation, ADA)
    subscriptions.confirm(subscriptions.request_subscription(organisation, BO), [api_environment.status_component.pk])
    deliver()


@pytest.fixture
def declare(organisation, environment, ian):
    def declare_incident(environment=environment, by=ian, **fields):
        fields = {"title": TITLE, "severity": "P0", "externally_visible": True, **fields}
        incident = lifecycle.declare(
            organisation, by=by, service=environment.service, environment=environment, **fields
        )
        consume_events()
        return incident

    return declare_incident


def advance(duration):
    consume_events()
    StartNotice.objects.update(due_at=F("due_at") - duration, sent_at=F("sent_at") - duration)


@pytest.fixture
def inbox(provider_simulators):
    """Let time pass, run the worker's tasks, and return an address's subjects after its confirmation."""

    def list_subjects(address=ADA, after=DELAY):
        advance(after)
        for _ in range(2):  # the second pass exposes duplicates
            deliver()
            send_start_notices()
            notify_past_recipients()
        deliver()
        return [email["subject"] for email in list_emails(provider_simulators, address)[1:]]

    return list_subjects


def require_approval(organisation):
    approvers = {"all_of": ["founder"]}
    return Rule.objects.create(
        organisation=organisation, name="Review", kinds=["message.external"], required_approvers=approvers
    )


def test_subscriber_hears_of_start_and_end_without_an_update(declare, ian, inbox, provider_simulators):
    incident = declare()
    incident.refresh_from_db()
    deadline = incident.next_update_at
    assert inbox(after=DELAY / 2) == []
    advance(DELAY / 2)
    assert is_due(send_start_notices)
    assert inbox() == [START]
    assert not is_due(send_start_notices)
    incident.refresh_from_db()
    assert deadline is not None
    assert incident.next_update_at == deadline

    lifecycle.resolve(incident, by=ian)
    assert inbox() == [START, END]
    assert inbox(BO) == []
    assert not Update.objects.exists()
    emails = list_emails(provider_simulators)
    assert "We are investigating this issue." in emails[1]["text"]
    assert f"/status/motion/#incident-{incident.pk}" in emails[1]["text"]
    assert TITLE not in str(emails)


@pytest.mark.parametrize("method", ["edit", "detection", "escalation", "move", "page"])
def test_every_way_to_publish_sends_a_notice(
    declare, organisation, environment, api_environment, amy, ian, mail, inbox, method
):
    names = {environment.pk: "The portal"}
    if method == "detection":
        declare(by=SYSTEM, detected=True)
    elif method in ("move", "page"):
        public_page.configure(organisation, by=amy, open=method == "move", intro="", names=names, email_connection=mail)
        incident = declare(api_environment if method == "move" else environment)
    else:
        incident = declare(externally_visible=False)
    if method != "detection":
        assert inbox() == []

    if method == "edit":
        lifecycle.correct(incident, by=ian, externally_visible=True)
    elif method == "escalation":
        escalate(incident, description="An alert fired", severity="P0", externally_visible=True)
    elif method == "move":
        scope_changes.move(incident, environment, by=ian)
    elif method == "page":
        public_page.configure(organisation, by=amy, open=True, intro="", names=names, email_connection=mail)
    assert inbox() == [START]


@pytest.mark.parametrize("has_update", [False, True])
def test_later_component_is_announced_only_to_its_own_followers(declare, api_environment, ian, inbox, has_update):
    incident = declare()
    if has_update:
        post_update(incident, by=ian, audience="public", text="Pages fail.")
    assert len(inbox()) == 1
    scope.add_environments(incident, [api_environment], by=ian)
    assert inbox(BO) == ["Investigating: Issue affecting The portal and The API"]
    lifecycle.resolve(incident, by=ian)
    assert len(inbox()) == len(inbox(BO)) == 2


def test_automatic_resolution_skips_those_who_knew_nothing(declare, organisation, api_environment, ian, inbox):
    incident = declare()
    post_update(incident, by=ian, audience="public", text="Pages fail.")
    consume_events()
    (latecomer,) = create_subscriptions(organisation, "cy@agency.example")
    assert inbox(latecomer.email) == []
    scope.add_environments(incident, [api_environment], by=ian)
    lifecycle.resolve(incident, by=ian)
    assert inbox(BO) == []
    assert inbox(latecomer.email) == [f"Resolved: {TITLE}"]


@pytest.mark.parametrize("reason", ["unpublished", "resolved", "past", "drill", "before the upgrade"])
def test_no_start_and_no_end(declare, organisation, ian, inbox, reason):
    now = timezone.now()
    if reason == "past":
        declare(started_at=now - 2 * MIN_INTERVAL, resolved_at=now - MIN_INTERVAL)
        assert inbox() == []
        return
    incident = declare(externally_visible=reason != "before the upgrade")
    if reason == "unpublished":
        lifecycle.correct(incident, by=ian, externally_visible=False)
    elif reason == "drill":
        playbook = Playbook.objects.create(organisation=organisation, slug="restart", name="Restart")
        with constraints_disabled():
            Drill.objects.create(organisation=organisation, playbook=playbook, day=now.date(), incident=incident)
    elif reason == "before the upgrade":
        StatusPage.objects.update(start_notices_since=timezone.now())
        lifecycle.correct(incident, by=ian, externally_visible=True)
    if reason != "resolved":
        assert inbox() == []
    lifecycle.resolve(incident, by=ian)
    assert inbox() == []


def test_incident_after_the_upgrade_is_announced(declare, inbox):
    StatusPage.objects.update(start_notices_since=timezone.now() - DELAY)
    declare()
    assert inbox() == [START]


@pytest.mark.parametrize("change", ["reopen", "publish again"])
def test_delay_starts_again(declare, ian, inbox, change):
    incident = declare()
    advance(DELAY / 2)
    if change == "reopen":
        lifecycle.reopen(lifecycle.resolve(incident, by=ian), by=ian, reason="It failed again.")
    else:
        lifecycle.correct(incident, by=ian, externally_visible=False)
        consume_events()
        lifecycle.correct(incident, by=ian, externally_visible=True)
    assert inbox(after=DELAY / 2) == []
    assert inbox() == [START]


def test_reopening_after_the_end_sends_no_second_start(declare, ian, inbox):
    incident = declare()
    inbox()
    incident = lifecycle.resolve(incident, by=ian)
    inbox()
    lifecycle.reopen(incident, by=ian, reason="It failed again.")
    assert inbox(after=MIN_INTERVAL) == [START, END, "Reopened: Issue affecting The portal"]


def test_end_follows_a_start_although_the_incident_was_unpublished(declare, ian, inbox):
    incident = declare()
    inbox()
    lifecycle.correct(incident, by=ian, externally_visible=False)
    lifecycle.resolve(incident, by=ian)
    assert inbox() == [START, END]


def test_stakeholder_update_does_not_replace_the_notice(declare, ian, inbox):
    incident = declare()
    post_update(incident, by=ian, audience="stakeholder", text="For partners.")
    assert inbox() == [START]
    lifecycle.resolve(incident, by=ian)
    assert inbox() == [START, END]


def test_update_that_is_not_yet_emailed_replaces_the_notice(declare, ian, inbox):
    incident = declare()
    advance(DELAY)
    post_update(incident, by=ian, audience="public", text="Pages fail.")
    assert send_start_notices() == 0
    assert inbox() == [f"Investigating: {TITLE}"]


def test_update_does_not_overtake_the_notice(declare, ian, inbox):
    incident = declare()
    advance(DELAY)
    send_start_notices()
    post_update(incident, by=ian, audience="public", text="Pages fail.")
    consume_events()
    assert [batch.subject for batch in get_due_notifications().filter(subscriber_count__gt=0)] == [START]
    lifecycle.resolve(incident, by=ian)
    assert inbox() == [START, f"Investigating: {TITLE}", f"Resolved: {TITLE}"]


def test_undelivered_start_has_no_end(declare, ian, inbox):
    incident = declare()
    advance(DELAY)
    send_start_notices()
    batch = Notification.objects.get(subject=START)
    finalize_notification(batch, Outcome(OutcomeKind.NOT_SENT, "The server is unreachable."))
    batch.delete()
    lifecycle.resolve(incident, by=ian)
    assert inbox() == []


@pytest.mark.parametrize("is_survivor_published", [False, True])
@pytest.mark.parametrize("was_sent", [False, True])
def test_merged_incidents_have_one_end(declare, ian, inbox, was_sent, is_survivor_published):
    duplicate, survivor = declare(), declare(externally_visible=is_survivor_published)
    if was_sent:
        inbox()
    merging.merge(duplicate, survivor, by=ian)
    starts = [START, START] if was_sent and is_survivor_published else [START]
    assert inbox(after=2 * MIN_INTERVAL) == starts
    lifecycle.resolve(survivor, by=ian)
    assert inbox() == [*starts, END]


def test_merge_itself_sends_nothing(declare, api_environment, ian, inbox):
    duplicate, survivor = declare(), declare(api_environment, externally_visible=False)
    inbox()
    merging.merge(duplicate, survivor, by=ian)
    assert (inbox(), inbox(BO)) == ([START], [])


def test_notice_is_held_while_updates_need_approval(declare, organisation, inbox):
    rule = require_approval(organisation)
    declare()
    assert inbox() == []
    Rule.objects.filter(pk=rule.pk).update(active=False)
    assert inbox() == [START]


def test_new_incident_is_announced_within_the_hour(declare, ian, inbox):
    first = declare()
    inbox()
    lifecycle.resolve(first, by=ian)
    inbox()
    second = declare()
    assert inbox() == [START, END, START]
    lifecycle.resolve(second, by=ian)
    assert inbox() == [START, END, START, END]


@pytest.mark.parametrize("change", [None, "alert", "severity", "declarer"])
def test_only_a_flapping_alert_waits_for_the_hour(declare, ian, inbox, change):
    first = declare(by=SYSTEM, detected=True, severity="P1")
    alert = create_firing_alert(first)
    inbox()
    Alert.objects.update(ended_at=timezone.now())
    lifecycle.resolve(first, by=ian, anyway=True)
    inbox()
    origin = {} if change == "declarer" else {"by": SYSTEM, "detected": True}
    second = declare(severity="P0" if change == "severity" else "P1", **origin)
    name = {"key": "search", "title": "Search fails"} if change == "alert" else {"key": alert.key, "title": alert.title}
    store_alert(
        organisation=second.organisation,
        connection=alert.connection,
        incident=second,
        environment=second.environment,
        **name,
    )
    assert inbox() == ([START, END, START] if change else [START, END])
    assert inbox(after=MIN_INTERVAL) == [START, END, START]


def test_two_workers_send_one_notice(declare, inbox):
    declare()
    advance(DELAY)

    def work(_):
        try:
            return send_start_notices()
        finally:
            connection.close()

    with ThreadPoolExecutor(2) as workers:
        assert sum(workers.map(work, range(2))) == 1
    assert inbox() == [START]
