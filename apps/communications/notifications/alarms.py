"""Page who is on call when a signal raises the alarm: by the environment's paging connection, and in its chat.

A chore of every worker, so that nothing is missed when a process dies; the outbox keeps each page to one.
"""

from __future__ import annotations

from django.conf import settings
from django.db.models.functions import Now

from apps.communications.chat.pagerduty_incidents import PAGING
from apps.communications.notifications.dispatcher import CHAT, MISSED
from apps.communications.notifications.personal_messages import URGENT
from apps.communications.notifications.scoped_channels import connection_of
from apps.communications.outbox.outbox import put
from apps.detection.models import Alarm


def page_on_call() -> int:
    """Tell of every alarm of the last hour whose incident is open, once for each severity; returns how many are new."""
    raised = Alarm.objects.filter(raised_at__gt=Now() - MISSED, incident__resolved_at=None)
    return sum(_page(alarm) for alarm in raised.select_related("incident__service"))


def _page(alarm: Alarm) -> int:
    incident = alarm.incident
    first = f"{alarm.severity} {incident.service.name}: {incident.title}"
    text = f"{first}\n{alarm.told}\n{settings.BASE_URL}{incident.get_absolute_url()}"
    reason = f"alarm:{alarm.pk}:{alarm.severity}"
    roles = [CHAT, PAGING] if alarm.severity in URGENT else [CHAT]
    found = [connection_of(role, incident, incident.organisation_id) for role in roles]
    return sum(put(one, text, reason=reason, incident=incident, subject=first[:200]) for one in found if one)
