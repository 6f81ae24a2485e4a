"""Runs the writers of conditions after a test has stored their facts directly."""

from importlib import import_module

from django.db import connection, transaction
from django.utils import timezone

from apps.deployments import events
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import get_deployment_names
from apps.detection.alerts.alert_conditions import record_alerts
from apps.detection.models import Alert
from apps.health.models import Condition
from apps.releases.tracking.conditions import record_data_stores, record_live_release
from apps.timeline.audit_log import SYSTEM, record_event


@transaction.atomic
def record_stored_facts(*environments):
    """Write the conditions for stored verdicts, smoke tests, rollouts and data stores. By default, everywhere."""
    rows = Environment.objects.filter(pk__in=[row.pk for row in environments]) if environments else Environment.objects
    for environment in rows.all():
        record_live_release(environment, timezone.now())
        record_data_stores(environment)


@transaction.atomic
def store_failed_verdict(deployment, *, reason="Errors.", at=None):
    """Fail a deployment with the audit event and the condition that the observer writes, and return it reloaded."""
    Deployment.objects.filter(pk=deployment.pk).update(verification_state="failed", verification_reason=reason)
    deployment = Deployment.objects.get(pk=deployment.pk)
    names = get_deployment_names(deployment)
    record_event(events.VERIFICATION_FAILED, deployment, by=SYSTEM, occurred_at=at, reason=reason, **names)
    record_stored_facts(deployment.environment)
    return deployment


def store_alert(**fields):
    alert = Alert.objects.create(**fields)
    record_alerts(alert.connection, timezone.now())
    return alert


def reopen_as_at_upgrade():
    """Replace all conditions with those that the migration opens from the stored facts."""
    Condition.objects.all().delete()
    with connection.cursor() as cursor:
        for statement in import_module("apps.health.migrations.0016_open_signal_conditions").STATEMENTS:
            cursor.execute(statement.replace("s.*,", "s.*, NULL::timestamptz AS recovered_at,"))  # a dropped column
