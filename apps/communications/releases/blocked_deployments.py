"""Tells the people concerned that a rollback's hold on their server keeps a deployment from going live."""

from __future__ import annotations

from django.conf import settings
from django.urls import reverse

from apps.accounts.permissions import get_scope
from apps.communications.direct_messages import post_and_mention
from apps.communications.releases.recipients import add_fallback_recipients, filter_authorised, list_authors
from apps.deployments.events import DEPLOYMENT_BLOCKED
from apps.deployments.models import Pin
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import notify_people
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.releases.tracking import get_blocked_deployments, list_pin_requests
from apps.rollbacks.models import Rollback
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("announce blocked deployments", DEPLOYMENT_BLOCKED)
def announce_blocked_deployment(event: Event) -> None:
    """Notify whoever deployed, requested the redeployment or rolled back, and others if none of them can act."""
    pin = Pin.objects.filter(
        pk=event.details["pin"], lifted_at=None, is_enforced_by_provider=True, environment__archived_at=None
    ).first()
    if pin is None:
        return
    environment = pin.environment
    people = [author for deployment in get_blocked_deployments(pin) for author in list_authors(deployment)]
    people += [request.requester for request in list_pin_requests(pin)]
    if pin.rollback_id:
        people += [run.requester for run in Rollback.objects.filter(pk=pin.rollback_id).select_related("requester")]
    active_people = filter_authorised([person for person in people if person.active], environment)
    audience = add_fallback_recipients(active_people, environment)

    deduplication_key = f"deployment-blocked:{pin.pk}"
    subject = fit_subject("A deployment to {} is blocked by the last rollback", environment)
    body = f"A deployment to {environment} is blocked by the last rollback.\n{environment.hold_reason}"
    path = f"{reverse('releases:service', args=[environment.service.slug])}#{environment.name}"
    scopes = [get_scope(environment)]
    notify_people(
        audience,
        body,
        deduplication_key=deduplication_key,
        kind=NotificationKind.BLOCKED_DEPLOYMENT,
        scopes=scopes,
        subject=subject,
        link_url=path,
    )
    text = f"{body}\n{settings.BASE_URL}{path}"
    for link in environment.connections.filter(role=CHAT_ROLE).select_related("connection"):
        post_and_mention(
            link.connection,
            audience.people,
            text,
            deduplication_key=deduplication_key,
            kind=NotificationKind.BLOCKED_DEPLOYMENT,
            scopes=scopes,
        )


def is_still_blocked(key_parts: list[str]) -> bool:
    """Return whether the pin in a message's deduplication key is still in place."""
    return Pin.objects.filter(pk=key_parts[0], lifted_at=None).exists()
