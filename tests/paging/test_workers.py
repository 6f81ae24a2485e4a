"""Paging while workers are busy, late or concurrent."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from smtplib import SMTPRecipientsRefused

from django.core import mail
from django.db import connection, transaction

from apps.communications.delivery import deliver_pages
from apps.detection.alarms.detections import record_detection
from apps.detection.models import Alert
from apps.incidents.impact.scope_changes import move
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.people.messages import enqueue_for_person
from apps.paging import alert_paging, lifecycle
from apps.paging.models import Page
from apps.timeline.consumers import consume_events
from tests.communications.support.paging import list_paged_addresses, run_workers
from tests.communications.support.worker import deliver_messages
from tests.incidents.factories import IncidentFactory


def queue_routine_email(person):
    enqueue_for_person(
        person,
        "Reminder",
        deduplication_key="due",
        scopes=(),
        subject="Reminder",
        link_url="/",
        channel=PersonalChannel.MAIL,
    )


def run_in_other_worker(task):
    """Run the task on its own connection. It fails if it needs a lock that the caller holds."""

    def run():
        with closing(connection):
            connection.cursor().execute("SET lock_timeout = '1s'")
            return task()

    with ThreadPoolExecutor() as executor:
        return executor.submit(run).result()


def test_page_overtakes_queued_notifications(team):
    queue_routine_email(team.manager)
    team.page()
    assert [message.to[0] for message in mail.outbox] == [team.primary.email, team.manager.email]


def test_page_task_sends_only_pages(team):
    queue_routine_email(team.manager)
    team.send_alert("Payments are down")
    alert_paging.page_on_call()
    assert deliver_pages() == 1
    assert list_paged_addresses() == [team.primary.email]


def test_page_does_not_inherit_backoff_of_another_email(team, monkeypatch):
    def refuse_while_alert_arrives(message):
        patch.undo()
        team.send_alert("Payments are down")
        alert_paging.page_on_call()
        raise SMTPRecipientsRefused({"": (452, b"4.2.2 Mailbox full")})

    queue_routine_email(team.manager)
    Notification.objects.update(attempts=8)
    with monkeypatch.context() as patch:
        patch.setattr(mail.EmailMessage, "send", refuse_while_alert_arrives)
        deliver_messages()
    assert list_paged_addresses() == [team.primary.email]


def test_move_before_first_page_pages_once(team):
    team.send_alert("Payments are down")
    move(Alert.objects.get().incident, team.add_environment("search"), by=team.primary)
    consume_events()
    run_workers()
    assert list_paged_addresses() == [team.primary.email]


def test_simultaneous_alerts_merged_before_paging_are_each_named(team):
    team.send_alert("Payments are down")
    team.send_alert("Search is down", team.add_environment("search"))
    duplicate, survivor = Incident.objects.filter(detected=True)
    merge(duplicate, survivor, by=team.primary)
    run_workers()
    assert sorted(Page.objects.values_list("title", flat=True)) == ["Payments are down", "Search is down"]


def test_tasks_are_not_due_without_anyone_to_notify(team, chat):
    incident = IncidentFactory(environment=team.environment, severity="P1")
    move(incident, team.add_environment("search", chat=chat), by=team.primary)
    record_detection(team.environment, title="Slow", description="Slow responses", severity="P2")
    run_workers()
    assert not Page.objects.exists()
    assert not alert_paging.get_due_requests().exists()


def test_paging_does_not_lock_merged_incident(team):
    """A merge locks an incident before its earlier duplicates, so the opposite order would deadlock."""
    survivor = team.page().incident
    team.send_alert("Search is down", team.add_environment("search"))
    duplicate = Alert.objects.get(title="Search is down").incident
    merge(duplicate, survivor, by=team.primary)
    with transaction.atomic():
        Incident.objects.select_for_update(no_key=True).get(pk=duplicate.pk)
        assert run_in_other_worker(alert_paging.page_on_call) == 1


def test_due_queries_use_indexes_of_large_tables(team):
    with transaction.atomic():
        connection.cursor().execute("SET LOCAL enable_seqscan = off")
        assert "Index Cond: (page_id = communications_page.id)" in lifecycle.get_due_pages().explain()
