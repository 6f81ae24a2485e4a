"""Merged incidents are measured as one incident."""

from datetime import UTC, date, datetime, timedelta

from apps.accounts.permissions import FULL_VISIBILITY
from apps.incidents.models import Incident
from apps.metrics.report import build_report, get_incident_metrics
from apps.metrics.selection import Selection


def test_report_and_incident_metrics_include_the_runs_of_duplicates(history):
    declared_at = datetime(2026, 5, 10, tzinfo=UTC)
    duplicate = history.incident(declared_at, noticed=2, severity="P3")
    survivor = history.incident(declared_at + timedelta(minutes=10), noticed=12, lasted=60, severity="P1")
    history.rollback(duplicate, decided=3, took=4, playbook="first")
    history.rollback(survivor, decided=5, took=6, playbook="second")
    Incident.objects.filter(pk=duplicate.pk).update(
        merged_into=survivor, merged_at=survivor.resolved_at, closed_at=survivor.resolved_at
    )

    selection = Selection(history.organisation, FULL_VISIBILITY, date(2026, 5, 1), date(2026, 5, 31), severity="P1")
    for results in (build_report(selection, "playbook").overall, get_incident_metrics(survivor)):
        values = {result.metric.name: result.value for result in results}
        assert (values["notice"], values["decide"], values["recover"]) == (2, 3, 5)
