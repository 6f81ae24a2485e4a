"""Warns that the certificate of a production site expires soon."""

from __future__ import annotations

from uuid import UUID

from django.urls import reverse

from apps.accounts.permissions import get_scope
from apps.checks.certificates import RENEWAL_ADVICE, get_expiring_certificates
from apps.checks.events import CERTIFICATE_EXPIRY_DETECTED
from apps.communications.releases.recipients import add_fallback_recipients, filter_authorised
from apps.communications.runner_outages import list_administrators
from apps.deployments.models import Environment
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import notify_people
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("announce expiring certificates", CERTIFICATE_EXPIRY_DETECTED)
def announce_expiring_certificate(event: Event) -> None:
    environment = Environment.objects.filter(pk=event.subject_id).first()
    if environment is None or not environment.is_production:
        return
    certificate = get_expiring_certificates([environment.pk]).get(environment.pk)
    if certificate is None:  # renewed since
        return
    administrators = filter_authorised(list_administrators(environment.organisation_id), environment)
    notify_people(
        add_fallback_recipients(administrators, environment),
        f"{certificate.summary} Without a valid one, browsers refuse to open {environment}. {RENEWAL_ADVICE}",
        deduplication_key=f"certificate-expiry:{environment.pk}:{certificate.expires_at.timestamp():.0f}",
        kind=NotificationKind.CERTIFICATE_EXPIRY,
        scopes=[get_scope(environment)],
        subject=fit_subject("The certificate of {} expires soon", certificate.host),
        link_url=reverse("releases:service", args=[environment.service.slug], fragment=environment.name),
    )


def is_still_expiring(key_parts: list[str]) -> bool:
    """Return whether the environment in a message's deduplication key still needs a new certificate."""
    return bool(get_expiring_certificates([UUID(key_parts[0])]))
