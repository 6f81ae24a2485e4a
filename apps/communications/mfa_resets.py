"""Tells a user and the administrators that the user's second factors were removed."""

from __future__ import annotations

from django.urls import reverse

from apps.accounts.events import MFA_RESET
from apps.accounts.models import Person
from apps.communications.runner_outages import list_administrators
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("announce 2FA resets", MFA_RESET)
def announce_reset(event: Event) -> None:
    person = Person.objects.filter(pk=event.subject_id, erased_at=None).first()
    if person is None:
        return
    actor = event.actor.name if event.actor else "The portal operator"
    text = f"{actor} reset two-factor authentication for {person.name} on {event.occurred_at:%d %B at %H:%M} UTC."
    administrators = [
        administrator
        for administrator in list_administrators(event.organisation_id)
        if administrator not in (person, event.actor)
    ]
    for recipients, advice, path in (
        (
            [person] if person.active else [],
            "Set it up again. If you did not ask for this, change your password and tell an administrator.",
            reverse("people:profile"),
        ),
        (administrators, "If they did not ask for this, deactivate them.", reverse("people:person", args=[person.pk])),
    ):
        notify_people(
            RecipientChannels(recipients, subject=None, organisation_id=event.organisation_id),
            f"{text} {advice}",
            deduplication_key=f"mfa-reset:{event.pk}",
            scopes=(),
            subject=fit_subject("Two-factor authentication was reset for {}", person.name),
            link_url=path,
        )
