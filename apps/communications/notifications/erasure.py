"""What the portal keeps to reach one person: it goes when they are erased."""

from __future__ import annotations

from django.db.models import Q

from apps.accounts.models import Person
from apps.communications.models import ChatAccount, Device, Notice, Route, Subscription
from apps.communications.notifications import delivery
from apps.timeline.clock import database_now


def forget(person: Person) -> None:
    """Tell somebody nothing more, and forget every way to them. What they were told stays, without their address."""
    ChatAccount.objects.filter(person=person).delete()
    theirs = Q(person=person) | Q(address__iexact=person.email)
    Subscription.objects.filter(theirs, organisation=person.organisation_id).delete()
    for route in Route.objects.filter(organisation=person.organisation_id):
        left = [address for address in route.recipients if address.lower() != person.email.lower()]
        if left != route.recipients:
            route.recipients = left
            route.save(update_fields=["recipients"])
    delivery.give_up(person, "They were erased.")
    Notice.objects.filter(person=person).update(recipients=[], external_url="")
    Device.objects.filter(person=person).update(
        name="", endpoint="", public_key="", secret="", ended_at=database_now(), ended_because="They were erased."
    )
