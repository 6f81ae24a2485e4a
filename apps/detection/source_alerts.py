"""Looks up the alert from which a user starts a rollback."""

from functools import partial
from uuid import UUID

from apps.accounts.models import Person
from apps.detection.alert_incidents import attach_alert
from apps.detection.received_alerts import get_visible_alerts
from apps.rollbacks.proposals import SourceAlert


def find_source_alert(person: Person, alert_id: UUID) -> SourceAlert | None:
    """Return the alert, or None if it does not exist or the person may not see it."""
    alert = get_visible_alerts(person).filter(pk=alert_id).first()
    if alert is None:
        return None
    return SourceAlert(
        pk=alert.pk,
        title=alert.title,
        environment_id=alert.environment_id,
        began_at=alert.began_at,
        ended_at=alert.ended_at,
        attach_to=partial(attach_alert, alert.pk),
    )
