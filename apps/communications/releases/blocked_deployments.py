"""Tells the people concerned that a rollback's hold on their server keeps a deployment from going live."""

from __future__ import annotations

from datetime import timedelta

from django.conf import settings
from django.db.models import Exists, OuterRef, QuerySet, TextField
from django.db.models.fields.json import KT
from django.db.models.functions import Cast, Now
from django.urls import reverse

from apps.accounts.scopes import get_scope
from apps.chat.live_messages import is_internal_chat
from apps.communications.direct_messages import post_and_mention
from apps.communications.releases.failed_verifications import add_fallback_recipients, filter_authorised, list_authors
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.events import DEPLOYMENT_BLOCKED
from apps.deployments.models import Pin
from apps.notifications.personal_messages import notify_people
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.releases.tracking.pin_approvals import list_pin_requests
from apps.releases.tracking.pin_sync import get_blocked_deployments
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event

MAX_AGE = timedelta(minutes=10)  # older events are not announced


def get_recently_blocking_pins() -> QuerySet[Pin]:
    """Return the pins whose hold still exists and has recently blocked a deployment."""
    events = Event.objects.alias(pin_id=Cast(KT("details__pin"), TextField())).filter(
        organisation=OuterRef("organisation"),
        subject_kind="environment",
        subject_id=Cast(OuterRef("environment"), TextField()),
        kind=DEPLOYMENT_BLOCKED.name,
        occurred_at__gt=Now() - MAX_AGE,
        pin_id=Cast(OuterRef("pk"), TextField()),
    )
    return Pin.objects.filter(Exists(events), lifted_at=None, holds=True, environment__archived_at=None)


@periodic_task("announce blocked deployments", interval_seconds=5, due=[get_recently_blocking_pins])
def announce_blocked_deployments() -> int:
    """Notify each person and chat once per rollback. Return the number of notifications queued."""
    return sum(process_each(get_recently_blocking_pins().select_related("environment__service"), _announce))


def _announce(pin: Pin) -> int:
    """Notify whoever deployed, requested the redeployment or rolled back, and others if none of them can act."""
    environment = pin.environment
    people = [author for deployment in get_blocked_deployments(pin) for author in list_authors(deployment)]
    people += [request.requester for request in list_pin_requests(pin)]
    if pin.rollback_id:
        people += [run.requester for run in Rollback.objects.filter(pk=pin.rollback_id).select_related("requester")]
    active_people = filter_authorised([person for person in people if person.active], environment)
    audience = add_fallback_recipients(active_people, environment)

    reason = f"deployment-blocked:{pin.pk}"  # the deduplication key
    subject = f"A deployment to {environment} is blocked by the last rollback"
    body = f"{subject}.\n{environment.hold_reason}"
    path = f"{reverse('releases:service', args=[environment.service.slug])}#{environment.name}"
    scopes = [get_scope(environment)]
    queued_count = notify_people(audience, body, reason=reason, scopes=scopes, subject=subject, link_url=path)
    for link in environment.connections.filter(role=CHAT_ROLE).select_related("connection"):
        if is_internal_chat(link.connection):
            text = f"{body}\n{settings.BASE_URL}{path}"
            queued_count += post_and_mention(link.connection, audience.people, text, reason=reason, scopes=scopes)
    return queued_count
