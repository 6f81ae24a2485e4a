"""Version 0.9.0 queued messages without a kind, which a migration derives from their keys."""

import pytest
from django.core import mail
from django.utils import timezone

from apps.chat.threads import enqueue_in_thread
from apps.communications.email_retries import get_retry_schedule
from apps.core.ids import new_id
from apps.notifications.delivery import EXTENDED_SCHEDULE
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import find_connection
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from tests.communications.support.worker import deliver_messages
from tests.support.migrations import run_migration_sql


def migrate_kinds():
    Notification.objects.update(kind="")
    run_migration_sql("notifications.0006_backfill_kinds")


def email(person, key, kind=NotificationKind.OTHER):
    channels = RecipientChannels([person], None, person.organisation_id)
    return notify_people(channels, "Hello", deduplication_key=key, kind=kind, scopes=(), subject=key, link_url="/")


def test_migration_classifies_by_the_first_word_of_the_key(ian):
    kinds_by_key = {
        "alarm:1:P0": NotificationKind.ALERT,
        "break-glass-upgrade": NotificationKind.BREAK_GLASS,
        "corrected:resolved:1": NotificationKind.PAGER_UPDATE,
        "incident:1": NotificationKind.THREAD_ROOT,
        "incident-outcome:1": NotificationKind.INCIDENT_OUTCOME,
        "incidental:1": NotificationKind.OTHER,
        "event:incident:1": NotificationKind.OTHER,
    }
    for key in kinds_by_key:
        email(ian, key)
    migrate_kinds()
    emails = Notification.objects.filter(deduplication_key__in=kinds_by_key)
    assert dict(emails.values_list("deduplication_key", "kind")) == kinds_by_key


@pytest.mark.parametrize("kind", [NotificationKind.BREAK_GLASS, NotificationKind.OTHER])
def test_migration_keeps_a_stored_kind(ian, kind):
    email(ian, "incident:1", kind)
    run_migration_sql("notifications.0006_backfill_kinds")
    assert Notification.objects.get(deduplication_key="incident:1").kind == kind


def test_old_email_keeps_its_retry_schedule_and_is_delivered_once(ian):
    key = f"ended:{new_id()}"
    email(ian, key, NotificationKind.RUN_OUTCOME)
    migrate_kinds()
    outcome = Outcome(OutcomeKind.NOT_SENT, "The mail server is down.")
    assert get_retry_schedule(Notification.objects.get(deduplication_key=key), outcome) == EXTENDED_SCHEDULE
    for _ in range(2):
        assert email(ian, key, NotificationKind.RUN_OUTCOME) == 0  # this version handles the same event again
        deliver_messages()
    assert [message.subject for message in mail.outbox].count(key) == 1


@pytest.mark.parametrize("fault", ["status", "reset_after"])
def test_old_thread_is_posted_once_and_in_order(incident, provider_simulators, fault):
    chat = find_connection("chat", incident, incident.organisation_id)
    enqueue_in_thread(chat, "Old reply", deduplication_key="event:1", scopes=(), incident=incident)
    migrate_kinds()
    options = {"status": 503} if fault == "status" else {}
    provider_simulators.inject_fault(fault, slug="slack", **options)
    deliver_messages()
    root = Notification.objects.get(kind=NotificationKind.THREAD_ROOT)
    assert (root.state, root.attempts) == ("waiting", 1)

    Notification.objects.update(next_attempt_at=timezone.now())
    assert enqueue_in_thread(chat, "Old reply", deduplication_key="event:1", scopes=(), incident=incident) == 0
    assert enqueue_in_thread(chat, "New reply", deduplication_key="event:2", scopes=(), incident=incident) == 1
    deliver_messages()
    assert deliver_messages() == 0
    root.refresh_from_db()
    journal = provider_simulators.journal("slack")
    posts = [str(entry) for entry in journal if "chat.postMessage" in entry["path"]]
    replies = [post for post in posts if root.external_reference in post and " reply" in post]
    assert ["Old reply" in reply for reply in replies] == [True, False]
    assert len(posts) == (4 if fault == "status" else 3)  # the root, its refused attempt, and the replies
