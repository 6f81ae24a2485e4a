"""Open incidents whose failures were measured in the past."""

from django.db.models import F

from apps.deployments.models import PUBLIC_URL_SOURCE
from apps.incidents.impact import observations
from apps.incidents.impact.observations import Observation
from apps.incidents.models import Incident
from tests.health.support.evidence import seconds_ago
from tests.incidents.factories import IncidentFactory


def declare_earlier(environment, *, ago):
    incident = IncidentFactory(environment=environment, started_at=seconds_ago(ago))
    Incident.objects.filter(pk=incident.pk).update(declared_at=F("started_at"))
    incident.refresh_from_db()
    return incident


def store_failure(incident, *, ago, until_ago=None):
    """Store a breach in the primary environment and, with `until_ago`, its recovery."""
    since = seconds_ago(ago)
    breach = Observation(since, is_breached=True, breached_sources=frozenset({PUBLIC_URL_SOURCE}))
    observations.save(incident, incident.environment_id, breach)
    if until_ago is not None:
        observations.save(incident, incident.environment_id, Observation(since, seconds_ago(until_ago)))
