"""Looks up the alert from which a user starts a rollback, and attaches it to the incident that this declares."""

from uuid import UUID

from apps.accounts.models import Person
from apps.detection.alerts.alert_incidents import attach_alert
from apps.detection.alerts.received_alerts import get_visible_alerts
from apps.incidents.models import Incident
from apps.rollbacks.events import SOURCE_ALERT_RECORDED, SourceAlertDetails
from apps.rollbacks.proposals import SourceAlert
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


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
    )


@event_handler("attach source alerts", SOURCE_ALERT_RECORDED, eager=True)
def attach_source_alert(event: Event) -> None:
    """Attach the alert after the declaration commits, because ingestion takes the same locks in the opposite order."""
    incident = Incident.objects.get(pk=event.subject_id)
    incident = incident.merged_into or incident
    if incident.resolved_at is None:
        attach_alert(UUID(SourceAlertDetails.parse(event.details).alert_id), incident)
