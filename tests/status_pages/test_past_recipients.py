"""Whoever was notified of an incident or maintenance learns when it ends or no longer applies to them."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from django.db import transaction
from django.utils import timezone

from apps.accounts.events import EMAIL_CHANGED
from apps.accounts.permissions import SCIM
from apps.approvals.models import Rule
from apps.chat import incident_channels, live_messages
from apps.communications.incidents import incident_notices
from apps.communications.incidents.routes import create_route, retire_route
from apps.communications.runs import stopped_runs
from apps.incidents import lifecycle
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.affected import mark_affected
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.models import Client
from apps.notifications.models import Notification
from apps.notifications.personal_messages import RecipientChannels
from apps.status_pages.maintenance import lifecycle as maintenance_lifecycle
from apps.status_pages.maintenance.publishing import Announcement
from apps.status_pages.models import Maintenance, NotifiedRecipient, StatusPage, Subscription
from apps.status_pages.status_labels import INCIDENT_NOT_FOLLOWED, REINSTATED, WITHDRAWN
from apps.status_pages.status_page import public_page, shared_links
from apps.status_pages.subscribers import maintenance_notifications, subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_token
from apps.status_pages.subscribers.unsubscribing import unsubscribe
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import record_event
from apps.timeline.consumers import consume_events
from tests.adapters.support.statuspage import get_page
from tests.communications.support.paging_routes import pager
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
from tests.db_snapshots import shared_rows
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.support.scope import create_member
from tests.providers.factories import ConnectionFactory
from tests.support.migrations import run_migration_sql, run_sql

__all__ = ["amy", "api_environment", "mail", "organisation", "pager"]

pytestmark = pytest.mark.django_db(transaction=True)

SUPPORT = "support@agency.example"
HOUR = timedelta(hours=1)
REPEATED_BACKFILL = ("status_pages.0009_drop_notified_incidents", "RECIPIENTS_SQL")


def run_tasks():
    for _ in range(2):  # the second pass exposes duplicates
        deliver()
        maintenance_notifications.notify_of_maintenance()
        maintenance_notifications.notify_past_recipients()
        incident_notices.notify_past_recipients()
    deliver()


@pytest.fixture
def inbox(provider_simulators):
    """Run the periodic tasks and return an address's subject prefixes, without subscription confirmations."""

    def list_labels(address=ADA):
        run_tasks()
        subjects = [email["subject"] for email in list_emails(provider_simulators, address)]
        return [subject.partition(":")[0] for subject in subjects if ":" in subject]

    return list_labels


@pytest.fixture
def ada(organisation, environment):
    subscription = subscriptions.request_subscription(organisation, ADA)
    return subscriptions.confirm(subscription, [environment.status_component.pk])


@pytest.fixture
def add_rule(organisation, amy, mail):
    def add(name="Support", audience="public", connection=mail, **fields):
        fields.setdefault("recipients", [SUPPORT] if connection == mail else [])
        return create_route(organisation, by=amy, name=name, audience=audience, connection=connection, **fields)

    return add


@pytest.fixture
def rule(add_rule, environment):
    return add_rule(service=environment.service)


@pytest.fixture
def maintenance(organisation, environment, ada, rule, ian):
    start = timezone.now() - HOUR
    announcement = Announcement("Upgrade", "", start, start + 2 * HOUR, (environment.status_component.pk,))
    maintenance = maintenance_lifecycle.announce(organisation, announcement, by=ian)
    run_tasks()
    return maintenance


@pytest.fixture
@shared_rows()
def billing_chat(organisation, provider_simulators):
    return ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider="slack", name="Other")


@pytest.fixture
@shared_rows()
def billing(organisation, billing_chat):
    return create_production_environment(organisation, slug="billing", connections={"chat": billing_chat})


def revise(maintenance, by, **changes):
    announcement = maintenance_lifecycle.get_current_announcement(maintenance)
    maintenance_lifecycle.revise(maintenance, replace(announcement, **changes), by=by)
    run_tasks()


def publish(incident, by, audience="public"):
    post_update(incident, by=by, audience=audience, text="Payments fail.")
    run_tasks()


@transaction.atomic
def migrate_recipient(migration, subscription, incident):
    """Run the migration with a row in the table that version 0.5.0 used."""
    run_sql("CREATE TABLE communications_heard (organisation_id uuid, subscription_id uuid, incident_id uuid)")
    row = [incident.organisation_id, subscription.pk, incident.pk]
    run_sql("INSERT INTO communications_heard VALUES (%s, %s, %s)", row)
    run_migration_sql(*migration)
    run_sql("DROP TABLE communications_heard")


def backfill(subscription, incident):
    NotifiedRecipient.objects.all().delete()
    migrate_recipient(("communications.0015_notified_recipients", "BACKFILL_SQL"), subscription, incident)


def list_replies(chat):
    replies = Notification.objects.filter(connection=chat, live_message=None, update=None, state="delivered")
    return list(replies.order_by("created_at").values_list("text", flat=True))


def get_root(chat):
    consume_events()
    return Notification.objects.get(connection=chat, live_message__isnull=False)


def test_maintenance_is_withdrawn_once_from_a_dropped_component(maintenance, api_environment, ian, inbox):
    revise(maintenance, ian, component_ids=(api_environment.status_component.pk,))
    maintenance_lifecycle.cancel(maintenance, by=ian)
    assert inbox() == inbox(SUPPORT) == ["Scheduled maintenance", WITHDRAWN]


@pytest.mark.parametrize("is_early", [True, False])
def test_end_of_maintenance_is_announced_once(maintenance, ian, inbox, is_early):
    if is_early:
        revise(maintenance, ian, ends_at=timezone.now())
    else:
        Maintenance.objects.update(ends_at=timezone.now())
    assert inbox() == inbox(SUPPORT) == ["Scheduled maintenance", "Maintenance ended"]


def test_closing_the_page_withdraws_nothing_but_cancellation_is_sent(maintenance, incident, ian, inbox):
    publish(incident, ian)
    StatusPage.objects.update(open=False)
    run_tasks()
    maintenance_lifecycle.cancel(maintenance, by=ian)
    assert inbox() == ["Scheduled maintenance", "Investigating", "Maintenance cancelled"]


def test_recipients_follow_moves_resolutions_and_reopening(ada, rule, incident, environment, billing, ian, inbox):
    publish(incident, ian)
    for target in (billing, environment):
        scope_changes.move(incident, target, by=ian)
        run_tasks()
    lifecycle.resolve(incident, by=ian)
    consume_events()
    lifecycle.reopen(incident, by=ian, reason="It is back.")
    run_tasks()
    lifecycle.resolve(incident, by=ian)
    assert inbox() == inbox(SUPPORT) == ["Investigating", WITHDRAWN, REINSTATED, "Resolved", "Reopened", "Resolved"]


@pytest.mark.parametrize("loss", ["client", "visibility", "environment"])
def test_rule_that_stops_matching_learns_nothing_new(add_rule, environment, billing, ian, inbox, loss):
    incident = IncidentFactory(environment=environment, externally_visible=True)
    client = Client.objects.create(organisation=ian.organisation, name="Acme")
    mark_affected(incident, by=ian, clients=[client])
    scope.add_environments(incident, [billing], by=ian)
    rule = add_rule(client=client, customer_visible_only=True, service=billing.service)
    publish(incident, ian)
    if loss == "client":
        mark_affected(incident, by=ian, clients=[])
    elif loss == "visibility":
        corrections.correct(incident, by=ian, externally_visible=False)
    else:
        scope_changes.remove_environment(incident, billing, by=ian)
    corrections.correct(incident, by=ian, title="canary")
    run_tasks()
    lifecycle.resolve(incident, by=ian)
    post_update(incident, by=ian, audience="public", text="canary")
    assert inbox(SUPPORT) == ["Investigating", WITHDRAWN, "Resolved"]
    assert not rule.notifications.filter(text__contains="canary").exists()


def test_subscriber_does_not_learn_a_title_given_after_the_move(ada, incident, billing, ian, provider_simulators):
    publish(incident, ian)
    scope_changes.move(incident, billing, by=ian)
    corrections.correct(incident, by=ian, title="canary")
    lifecycle.resolve(incident, by=ian)
    run_tasks()
    assert [email["subject"] for email in list_emails(provider_simulators)[2:]] == [f"Resolved: {incident.title}"]


def test_destination_with_a_rule_for_each_service_stays_affected(rule, add_rule, incident, billing, ian, inbox):
    add_rule("Billing", service=billing.service)
    publish(incident, ian)
    scope_changes.move(incident, billing, by=ian)
    run_tasks()
    lifecycle.resolve(incident, by=ian)
    assert inbox(SUPPORT) == ["Investigating", "Resolved"]


@pytest.mark.parametrize("update_count", [1, 2])
def test_recipients_of_a_duplicate_are_notified_once(ada, rule, incident, billing, ian, inbox, update_count):
    duplicate = IncidentFactory(environment=incident.environment, title="Cannot pay")
    for source in [duplicate, incident][:update_count]:
        publish(source, ian)
    merging.merge(duplicate, incident, by=ian)
    assert inbox()[update_count:] == []
    scope_changes.move(incident, billing, by=ian)
    run_tasks()
    lifecycle.resolve(incident, by=ian)
    assert inbox()[update_count:] == inbox(SUPPORT)[update_count:] == [WITHDRAWN, "Resolved"]


def test_internal_rule_gets_the_resolution_but_a_pager_does_not(add_rule, pager, incident, ian, inbox):
    add_rule(audience="internal")
    publish(incident, ian, "internal")
    lifecycle.resolve(incident, by=ian)
    assert inbox(SUPPORT) == ["Investigating", "Resolved"]
    assert Notification.objects.filter(route__connection=pager).count() == 1


def test_external_status_entry_is_resolved_after_a_move(add_rule, incident, billing, ian, provider_simulators):
    status = ConnectionFactory(organisation=ian.organisation, simulators=provider_simulators, provider="statuspage")
    rule = add_rule(connection=status, service=incident.service)
    publish(incident, ian)
    scope_changes.move(incident, billing, by=ian)
    run_tasks()
    entry_id = rule.notifications.get().external_reference
    lifecycle.resolve(incident, by=ian)
    run_tasks()
    assert get_page(provider_simulators)["incidents"][entry_id]["status"] == "resolved"


def test_paused_revoked_and_deleted_recipients_get_nothing(ada, rule, incident, billing, ian, amy, inbox):
    link = shared_links.create_link(incident, by=ian, audience="public")
    (bo,) = create_subscriptions(ian.organisation, "bo@agency.example", incident=incident, link=link)
    publish(incident, ian)
    subscriptions.pause(ada.organisation_id, [ADA], "Bounced")
    shared_links.revoke(link, by=ian)
    retire_route(rule, by=amy)
    scope_changes.move(incident, billing, by=ian)
    run_tasks()
    lifecycle.resolve(incident, by=ian)
    assert inbox() == inbox(SUPPORT) == inbox(bo.email) == ["Investigating"]


@pytest.mark.parametrize("others", [[], ["bo@agency.example"]])
def test_unsubscribing_cancels_queued_and_later_emails(maintenance, ada, ian, inbox, others):
    create_subscriptions(ian.organisation, *others)
    maintenance_lifecycle.cancel(maintenance, by=ian)
    maintenance_notifications.notify_of_maintenance()
    unsubscribe(get_subscription_token(ada))
    assert inbox() == ["Scheduled maintenance"]
    assert all(inbox(address) == ["Maintenance cancelled"] for address in others)


@pytest.mark.parametrize("is_scoped", [True, False])
def test_notice_does_not_bypass_approval(ada, rule, incident, billing, ian, inbox, is_scoped):
    publish(incident, ian)
    Rule.objects.create(
        organisation=ian.organisation,
        name="Review",
        service=incident.service if is_scoped else None,
        kinds=["message.external"],
        required_approvers={"all_of": ["founder"]},
    )
    scope_changes.move(incident, billing, by=ian)
    assert inbox() == inbox(SUPPORT) == ["Investigating"]


def test_notice_waits_for_an_undelivered_update(ada, rule, incident, billing, ian, inbox):
    post_update(incident, by=ian, audience="public", text="Payments fail.")
    consume_events()
    scope_changes.move(incident, billing, by=ian)
    assert incident_notices.notify_past_recipients() == 0
    assert inbox() == inbox(SUPPORT) == ["Investigating", WITHDRAWN]


def test_move_is_announced_once_in_both_chats(add_rule, incident, chat, billing, billing_chat, ian):
    add_rule(audience="internal", connection=chat, service=incident.service)
    publish(incident, ian, "internal")
    moved = scope_changes.move(incident, billing, by=ian)
    assert get_root(billing_chat)
    corrections.correct(incident, by=ian, title="canary")
    run_tasks()
    (arrival,) = list_replies(billing_chat)
    (departure,) = list_replies(chat)
    old_card = live_messages.build_card(get_root(chat), "incident").message
    assert str(billing) in arrival
    assert INCIDENT_NOT_FOLLOWED in departure
    assert [name for name in ("billing", "canary") if name in f"{departure} {old_card}".lower()] == []
    assert incident_channels.get_chat_link(moved).url == get_root(billing_chat).external_url

    scope_changes.move(incident, incident.environment, by=ian)
    run_tasks()
    assert len(list_replies(chat)) == len(list_replies(billing_chat)) == 2
    assert live_messages.build_card(get_root(chat), "incident").message.text == "canary"


def test_added_environment_is_announced_after_a_lost_signal(incident, chat, billing, billing_chat, ian):
    scope.add_environments(incident, [billing], by=ian)
    run_tasks()
    assert (len(list_replies(chat)), len(list_replies(billing_chat))) == (0, 1)
    scope_changes.move(incident, billing, by=ian)  # both stay affected
    run_tasks()
    assert (len(list_replies(chat)), len(list_replies(billing_chat))) == (1, 2)


def test_resolved_incident_reaches_the_new_chat_only_when_reopened(incident, billing, billing_chat, ian):
    lifecycle.resolve(incident, by=ian)
    scope_changes.move(incident, billing, by=ian)
    run_tasks()
    assert not Notification.objects.filter(connection=billing_chat).exists()
    lifecycle.reopen(incident, by=ian, reason="It is back.")
    assert get_root(billing_chat)


def test_stopped_run_reaches_each_chat_and_address_once(add_rule, incident, chat, billing_chat, mail, ian):
    for name, target in (("A", chat), ("B", billing_chat), ("C", billing_chat), ("D", mail)):
        add_rule(name, "internal", target)
    overlapping = add_rule("E", "internal", recipients=[SUPPORT, ADA])
    message = SimpleNamespace(subject="Stopped", text="The run stopped.")
    channels = RecipientChannels([], incident, ian.organisation_id)
    assert stopped_runs._queue_for_routes(incident, message, (), "stopped:1", [chat], channels) == ["B", "D", "E"]
    assert overlapping.notifications.get().recipients == [ADA]


def test_migration_backfills_the_previous_versions_recipients(maintenance, incident, ada, ian):
    Notification.objects.filter(route__isnull=False).update(deduplication_key=f"maintenance:{maintenance.pk}:1")
    Notification.objects.filter(deduplication_key__startswith="subscribers:").update(
        deduplication_key=f"subscribers:{maintenance.pk}:1"
    )
    publish(incident, ian)
    records = NotifiedRecipient.objects.values_list("incident", "maintenance", "subscription", "route", "status")
    expected = set(records.all())
    backfill(ada, incident)
    assert len(expected) == 4
    assert set(records.all()) == expected


@pytest.mark.parametrize("has_record", [False, True])
def test_repeated_backfill_adds_only_missing_recipients(ada, incident, ian, inbox, has_record):
    publish(incident, ian)
    if not has_record:
        NotifiedRecipient.objects.all().delete()
    migrate_recipient(REPEATED_BACKFILL, ada, incident)
    assert list(NotifiedRecipient.objects.values_list("subscription", "status")) == [(ada.pk, "affected")]
    assert inbox() == ["Investigating"]


@pytest.mark.parametrize("is_merged", [False, True])
def test_repeated_backfill_does_not_undo_unsubscribing(ada, incident, billing, ian, is_merged):
    Subscription.objects.update(muted_incident_ids=[incident.pk])
    if is_merged:
        duplicate, incident = incident, IncidentFactory(environment=billing, by=ian)
        merging.merge(duplicate, incident, by=ian)
    migrate_recipient(REPEATED_BACKFILL, ada, incident)
    assert not NotifiedRecipient.objects.exists()


def test_migration_marks_only_subscriptions_with_selected_components(organisation, api_environment, ada):
    subscriptions.request_subscription(organisation, SUPPORT)
    Subscription.objects.update(has_selection=False)
    run_migration_sql("status_pages.0009_drop_notified_incidents", "SELECTIONS_SQL")
    assert dict(Subscription.objects.values_list("email", "has_selection")) == {ADA: True, SUPPORT: False}


def test_revising_maintenance_on_a_closed_page_withdraws_nothing(maintenance, ian, inbox):
    StatusPage.objects.update(open=False)
    revise(maintenance, ian, text="It takes longer.")
    maintenance_lifecycle.cancel(maintenance, by=ian)
    assert inbox() == inbox(SUPPORT) == ["Scheduled maintenance", "Maintenance cancelled"]


def test_unlisted_component_keeps_its_incident(maintenance, incident, api_environment, billing, ian, amy, mail, inbox):
    scope.add_environments(incident, [billing], by=ian)
    publish(incident, ian)
    public_page.configure(
        amy.organisation, by=amy, open=True, intro="", names={api_environment.pk: "API"}, email_connection=mail
    )
    scope_changes.remove_environment(incident, billing, by=ian)
    assert inbox()[2:] == ["No longer listed as affecting you"]  # the maintenance
    lifecycle.resolve(incident, by=ian)
    maintenance_lifecycle.cancel(maintenance, by=ian)
    assert inbox()[3:] == ["Resolved"]


@pytest.mark.parametrize("stays_affected", [True, False])
def test_follower_who_loses_access_is_told_only_if_unaffected(incident, billing, ian, inbox, stays_affected):
    follower = create_member(incident.service)
    subscriptions.follow_incident(incident, by=follower)
    if stays_affected:
        scope.add_environments(incident, [billing], by=ian)
    publish(incident, ian)
    scope_changes.move(incident, billing, by=ian)
    assert inbox(follower.email)[1:] == ([] if stays_affected else [WITHDRAWN])


def test_updates_follow_a_changed_address(organisation, incident, ian, inbox):
    follower = create_member(incident.service)
    old_email = follower.email
    subscriptions.follow_incident(incident, by=follower)
    follower.email = "renamed@example.com"
    follower.save()
    with transaction.atomic():
        record_event(EMAIL_CHANGED, follower, by=SCIM, name=follower.name, before=old_email, email=follower.email)
    publish(incident, ian)
    assert (len(inbox(old_email)), len(inbox(follower.email))) == (0, 1)


def test_recovered_environment_is_not_affected_again(ada, rule, incident, environment, billing, ian, inbox):
    publish(incident, ian)
    scope_changes.move(incident, billing, by=ian)
    run_tasks()
    scope_changes.set_impacts(incident, [ImpactChange(environment, recovered=True)], by=ian)
    assert inbox() == inbox(SUPPORT) == ["Investigating", WITHDRAWN]
    scope_changes.mark_affected_again(incident, environment, by=ian)
    assert inbox()[2:] == inbox(SUPPORT)[2:] == [REINSTATED]


def test_upgrade_sends_nothing_about_an_earlier_move(ada, rule, incident, billing, ian, inbox):
    publish(incident, ian)
    scope_changes.move(incident, billing, by=ian)
    corrections.correct(incident, by=ian, title="canary")
    backfill(ada, incident)
    assert inbox() == inbox(SUPPORT) == ["Investigating"]
    lifecycle.resolve(incident, by=ian)
    assert inbox() == inbox(SUPPORT) == ["Investigating", "Resolved"]
    assert rule.notifications.latest("created_at").subject == f"Resolved: {incident.title}"


def test_unchanged_topics_are_not_due(maintenance, incident, ian):
    publish(incident, ian)
    assert not incident_notices.get_incidents_to_reconcile().exists()
    assert not maintenance_notifications.get_maintenance_to_reconcile().exists()


def test_subscribers_who_need_no_notice_are_not_loaded(ada, incident, billing, ian):
    publish(incident, ian)
    scope.add_environments(incident, [billing], by=ian)
    with patch.object(Subscription, "__init__", autospec=True, side_effect=Subscription.__init__) as load:
        assert incident_notices.notify_past_recipients() == 0
    load.assert_not_called()
