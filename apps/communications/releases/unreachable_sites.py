"""Notifies people when something in front of the application stops a site's checks."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.urls import reverse

from apps.accounts.permissions import get_scope
from apps.chat.live_messages import is_internal_chat
from apps.communications.direct_messages import post_and_mention
from apps.communications.releases.failed_verifications import add_fallback_recipients, filter_authorised
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment, non_production_filter
from apps.health.models import ProbeRound
from apps.health.onset import find_streak_start
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import notify_people
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.people.on_call import list_on_call
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES, EdgeFailure

MIN_DURATION = timedelta(minutes=3)
MAX_DURATION = timedelta(hours=3)  # by then it has been announced, and its first round may be deleted later
MAX_OUTAGE_GAP = timedelta(minutes=15)  # if one of several servers has a bad certificate, only some rounds show it


def get_unreachable_environments() -> QuerySet[Environment]:
    """Return those with a certificate outage and, in production, those with any other edge failure."""
    latest = ProbeRound.objects.filter(environment=OuterRef("pk")).order_by("-at").values("edge_failure")[:1]
    probed = Environment.objects.active().exclude(public_url="").alias(edge_failure=Subquery(latest))
    return probed.filter(edge_failure__in=list(EdgeFailure)).filter(
        Q(edge_failure__in=EDGE_OUTAGES) | ~non_production_filter()
    )


@periodic_task(
    "announce unreachable sites", interval_seconds=30, due=[get_unreachable_environments], max_skip_seconds=None
)
def announce_unreachable_sites() -> None:
    """Send one message for each period in which an environment cannot be reached."""
    process_each(get_unreachable_environments(), _announce)


@transaction.atomic
def _announce(environment: Environment) -> None:
    latest = environment.probe_rounds.latest("at")
    is_outage = latest.edge_failure in EDGE_OUTAGES
    since = _find_outage_start(environment, latest.at) if is_outage else _find_unknown_start(environment, latest.at)
    if since is None or latest.at - since > MAX_DURATION:
        return
    if is_outage:
        subject = "{} has an invalid certificate"
        summary = f"{environment} is unhealthy: visitors get a certificate error."
    else:
        subject = "{} cannot be reached from the portal"
        summary = (
            f"The portal cannot reach {environment}, and cannot tell whether visitors can. Open the site yourself."
        )
    on_call = filter_authorised([shift.person for shift in list_on_call(environment.organisation_id)], environment)
    audience = add_fallback_recipients(on_call, environment)
    urgent_ids = [person.pk for person in audience.people[:1] if environment.is_production]
    body = f"{summary}\n{latest.detail}\nThis does not count against the release. The portal keeps checking."
    deduplication_key = f"unreachable:{environment.pk}:{since.timestamp():.0f}"
    scopes = [get_scope(environment)]
    path = reverse("releases:service", args=[environment.service.slug])
    for chat in environment.connections.filter(role=CHAT_ROLE).select_related("connection"):
        text = f"{body if is_internal_chat(chat.connection) else summary}\n{settings.BASE_URL}{path}"
        post_and_mention(chat.connection, audience.people, text, deduplication_key=deduplication_key, scopes=scopes)
    notify_people(
        audience,
        body,
        deduplication_key=deduplication_key,
        scopes=scopes,
        subject=fit_subject(subject, environment),
        link_url=path,
        urgent_ids=urgent_ids,
        phone_alert_ids=urgent_ids if is_outage else (),
    )


def _find_outage_start(environment: Environment, until: datetime) -> datetime | None:
    """Return when the certificate outage began, or None until a second round has shown it."""
    max_gap = max(MAX_OUTAGE_GAP, timedelta(seconds=2 * environment.monitoring.interval_seconds))
    rounds = environment.probe_rounds.filter(
        edge_failure__in=EDGE_OUTAGES, at__range=(until - MAX_DURATION - max_gap, until)
    )
    since = find_streak_start(rounds.order_by("-at").values_list("at", flat=True), until, max_gap)
    return since if since < until else None


def _find_unknown_start(environment: Environment, until: datetime) -> datetime | None:
    """Return since when the site's state has been unknown, or None if that is less than MIN_DURATION."""
    times = environment.probe_rounds.order_by("at").values_list("at", flat=True)
    known_at = times.filter(edge_failure__in=["", *EDGE_OUTAGES], is_unreachable=False).last()
    since = times.filter(Q(at__gt=known_at) if known_at else Q()).first()
    return since if since and until - since >= MIN_DURATION else None


def is_still_unreachable(key_parts: list[str]) -> bool:
    """Return whether the environment in a message's deduplication key is still unreachable."""
    return get_unreachable_environments().filter(pk=key_parts[0]).exists()
