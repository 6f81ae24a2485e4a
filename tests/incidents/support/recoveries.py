"""Open incidents whose failures were measured in the past."""

from dataclasses import asdict

from django.db.models import F

from apps.health.conditions import CheckFigures
from apps.health.models import ENDING_KEY, ConditionEnding, ConditionKind
from apps.incidents.impact import list_affected_environments
from apps.incidents.models import Incident
from tests.health.support.evidence import seconds_ago
from tests.incidents.factories import IncidentFactory

FIGURES = asdict(CheckFigures(status=500, requests=2, failures=2, is_repeated=True))


def declare_earlier(environment, *, ago):
    incident = IncidentFactory(environment=environment, started_at=seconds_ago(ago))
    Incident.objects.filter(pk=incident.pk).update(declared_at=F("started_at"))
    incident.refresh_from_db()
    return incident


def get_row(incident):
    """Load the primary environment's row."""
    return list_affected_environments(Incident.objects.get(pk=incident.pk))[0]


def store_recovery(incident, at, *, affected_at=None):
    """Store the primary environment's recovery from a breach, without its condition."""
    get_row(incident).set_recovery(affected_at or incident.started_at, at, has_breach=True)


def store_breach(incident, since, until=None):
    """Store a breach in the primary environment, or end the one that is open."""
    incident.environment.conditions.update_or_create(
        organisation=incident.organisation,
        kind=ConditionKind.CHECKS,
        subject="",
        until=None,
        defaults={
            "since": since,
            "last_seen_at": since,
            "until": until,
            "figures": FIGURES | ({ENDING_KEY: ConditionEnding.RECOVERED} if until else {}),
        },
    )
    get_row(incident).set_recovery(since, until, has_breach=True)


def store_failure(incident, *, ago, until_ago=None):
    store_breach(incident, seconds_ago(ago), None if until_ago is None else seconds_ago(until_ago))
