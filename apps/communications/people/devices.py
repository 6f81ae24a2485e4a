"""The browsers and phones on which somebody wants notifications: added there by themselves, until one is removed."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.db import transaction

from apps.accounts.models import Person
from apps.communications import events
from apps.communications.models import Device
from apps.communications.people import web_push
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable
from rollback_portal.sdk.network import egress_policy

MOST = 10
PORTS = frozenset({443})  # of push services on the internet
BROKEN = "This browser did not say where notifications go. Nothing was changed. Reload the page and try again."


def living(person: Person) -> list[Device]:
    """Return the devices that show somebody notifications now."""
    return list(Device.objects.filter(person=person, ended_at=None))


def application_key() -> str:
    """Return the key by which browsers know this installation."""
    return web_push.encoded(web_push.point_of(web_push.signing_key(settings.SECRET_KEY)))


@transaction.atomic
def add(person: Person, *, endpoint: str, public_key: str, secret: str, name: str) -> Device:
    """Show this person's notifications on a browser from now on, and nobody else's of the organisation.

    Adding it again renews its keys. Raises Unacceptable or Refused.
    """
    _refuse_what_cannot_be(endpoint, public_key, secret)
    Person.objects.select_for_update(no_key=True).get(pk=person.pk)
    there = Device.objects.filter(organisation_id=person.organisation_id, endpoint=endpoint, ended_at=None)
    there.exclude(person=person).update(ended_at=database_now(), ended_because="Somebody else uses this browser now.")
    if known := there.first():
        known.public_key, known.secret = public_key, secret
        known.save(update_fields=["public_key", "secret"])
        return known
    if len(living(person)) >= MOST:
        raise Refused(f"You have {MOST} devices already. Nothing was changed. Remove one that you no longer use.")
    made = Device.objects.create(
        organisation_id=person.organisation_id, person=person, name=name[:120], endpoint=endpoint,
        public_key=public_key, secret=secret,
    )  # fmt: skip
    record(events.DEVICE_ADDED, made, by=person, device=made.name)
    return made


@transaction.atomic
def end(device: Device, *, by: Any, because: str = "") -> None:
    """Show nothing there any more. Twice is once."""
    device = Device.objects.select_for_update(of=["self"]).select_related("person").get(pk=device.pk)
    if device.ended_at is None:
        device.ended_at, device.ended_because = database_now(), because[:200]
        device.save(update_fields=["ended_at", "ended_because"])
        why = f": {because}" if because else "."
        record(events.DEVICE_ENDED, device, by=by, device=device.name, name=device.person.name, because=why)


def _refuse_what_cannot_be(endpoint: str, public_key: str, secret: str) -> None:
    try:
        right = len(web_push.decoded(public_key)) == 65 and len(web_push.decoded(secret)) == 16
        web_push.encrypt(b"", public_key, secret)
    except ValueError:  # also a point that is not on the curve
        right = False
    if not right or not endpoint or len(endpoint) > 1000:
        raise Unacceptable(BROKEN, field="endpoint")
    try:
        egress_policy.check_address(endpoint, public_ports=PORTS)
    except egress_policy.AddressRefused as refused:
        raise Unacceptable(f"The push service of this browser cannot be used. {refused}", field="endpoint") from None
