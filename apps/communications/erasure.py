"""Deletes a person's contact data when the person is erased."""

from __future__ import annotations

from django.db.models import Q

from apps.accounts.models import Person
from apps.chat.models import ChatSubmission
from apps.core.clock import database_now
from apps.notifications import delivery
from apps.notifications.models import ChannelFailure, ChatAccount, Device, DeviceCredential, Notification
from apps.status_pages.models import Route, Subscription
from apps.status_pages.subscribers import delete_subscriptions


def erase_contact_data(person: Person) -> None:
    """Cancel a person's pending notifications and delete their contact data. Sent ones remain, without addresses."""
    ChatAccount.objects.filter(person=person).delete()
    ChannelFailure.objects.filter(person=person, affects_server=False).delete()
    ChatSubmission.objects.filter(person=person).delete()
    person_filter = Q(person=person) | Q(email__iexact=person.email)
    delete_subscriptions(Subscription.objects.filter(person_filter, organisation=person.organisation_id))
    for route in Route.objects.filter(organisation=person.organisation_id):
        remaining = [email for email in route.recipients if email.lower() != person.email.lower()]
        if remaining != route.recipients:
            route.recipients = remaining
            route.save(update_fields=["recipients"])
    delivery.cancel_pending_notifications(person, "The user's personal data was erased.")
    Notification.objects.filter(person=person).update(recipients=[], external_url="")
    DeviceCredential.objects.filter(device__person=person).delete()
    Device.objects.filter(person=person).update(
        name="",
        endpoint="",
        public_key="",
        secret="",
        ended_at=database_now(),
        end_reason="The user's personal data was erased.",
    )
