"""Finds the status page emails that subscribers stopped after the backup.

Only the subscriber can make these changes, so a restore never skips them. It does not name their addresses.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from uuid import UUID

from apps.accounts.events import PERSON_ERASED
from apps.accounts.models import Person
from apps.portal.backup.revocations.revocation import Revocation, repeat_event
from apps.portal.backup.revocations.snapshot import Snapshot
from apps.status_pages.events import SUBSCRIBER_ERASED
from apps.status_pages.models import Component, SubscribedComponent, Subscription
from apps.status_pages.subscribers.subscriptions import delete_subscriptions, set_components
from apps.status_pages.subscribers.unsubscribing import mute_incidents
from apps.timeline.models import Event


def find_deleted_subscriptions(snapshot: Snapshot) -> Iterator[Revocation]:
    """An erasure is an administrator's change, which can be skipped. Its one event covers the whole address."""
    if not snapshot.has_table(Subscription):
        return
    deleted = Subscription.objects.exclude(pk__in=list(snapshot.get_rows(Subscription)))
    erasures: dict[tuple[UUID, str], Event] = {}
    for person in Person.objects.all():
        if event := snapshot.find_event(person, PERSON_ERASED):
            erasures[person.organisation_id, person.email.lower()] = event
    for subscription in deleted:
        if event := snapshot.find_event(subscription, SUBSCRIBER_ERASED):
            erasures[subscription.organisation_id, subscription.email] = event
    for subscription in deleted:
        erasure = erasures.get((subscription.organisation_id, subscription.email))
        if snapshot.is_later(subscription, erasure):
            apply = partial(_delete_subscription, subscription, snapshot.find_event(subscription, SUBSCRIBER_ERASED))
            action = "delete a status page subscription"
            yield Revocation(subscription, action, apply, erasure, is_skippable=erasure is not None)


def _delete_subscription(subscription: Subscription, event: Event | None) -> None:
    repeat_event(event, subscription)
    delete_subscriptions(Subscription.objects.filter(pk=subscription.pk))


def find_muted_incidents(snapshot: Snapshot) -> Iterator[Revocation]:
    """Keep the mutes of both databases, because a mute has no time that would show which is newer."""
    former_mutes = {
        pk: row.muted_incident_ids for pk, row in snapshot.get_rows(Subscription).items() if row.muted_incident_ids
    }
    for subscription in Subscription.objects.filter(pk__in=list(former_mutes)):
        if lost_ids := set(former_mutes[subscription.pk]) - set(subscription.muted_incident_ids):
            apply = partial(mute_incidents, subscription, lost_ids)
            yield Revocation(subscription, "stop an incident's emails to a subscriber", apply, None, is_skippable=False)


def find_component_selections(snapshot: Snapshot) -> Iterator[Revocation]:
    """Find the subscribers who stopped following a component."""
    former_components = snapshot.get_rows(Component)
    former_selections: dict[UUID, set[UUID]] = defaultdict(set)
    for row in snapshot.get_rows(SubscribedComponent).values():
        former_selections[row.subscription_id].add(row.component_id)
    for subscription in Subscription.objects.filter(pk__in=list(former_selections)).prefetch_related("components"):
        restored_ids = {row.component_id for row in subscription.components.all()}
        # Removing a component from the page also deselects it, which was not the subscriber's choice.
        former_ids = former_selections[subscription.pk] | (restored_ids - former_components.keys())
        follows_all = not restored_ids and not subscription.has_selection
        if (follows_all or restored_ids - former_ids) and snapshot.is_later(subscription, None):
            apply = partial(set_components, subscription, former_ids)
            yield Revocation(subscription, "keep a subscriber's choice of components", apply, None, is_skippable=False)
