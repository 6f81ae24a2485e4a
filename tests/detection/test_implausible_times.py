"""Implausible times: in alerts, in forms, and in rows that an earlier version stored."""

from datetime import date, timedelta
from importlib import import_module

import pytest
from django.core.exceptions import ValidationError
from django.db import IntegrityError, connection, transaction
from django.db.models import Max
from django.db.models.expressions import RawSQL
from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.core.local_times import LocalDateTimeField
from apps.deployments.models import Deployment, ReleaseWindow
from apps.detection.models import Alert
from apps.incidents.models import Incident
from apps.people.on_call import rotations
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.adapters.support.timestamps import YEAR_10000
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.factories import create_firing_alert
from tests.detection.support.alert_state import connect, list_pages, notify, pager, skip_page_interval
from tests.detection.support.alerts import create_rule, environment, source
from tests.detection.support.large_alert_groups import make_alerts, send
from tests.incidents.factories import IncidentFactory
from tests.incidents.stage import api_client_for, browser_for
from tests.timeline.forging import get_noted_kind

__all__ = ["api_client_for", "browser_for", "environment", "pager", "source"]
migration = import_module("apps.detection.migrations.0007_plausible_timestamps")
YEAR_1_BC = RawSQL("'0001-01-01 BC'::timestamptz", [])


def drop_constraints():
    with connection.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
        for operation in migration.Migration.operations[:-1]:
            cursor.execute(operation.reverse_sql)
        cursor.execute("SET CONSTRAINTS ALL DEFERRED")


def migrate():
    with connection.cursor() as cursor:
        for operation in migration.Migration.operations:
            for statement in operation.sql:
                cursor.execute(statement)


@pytest.mark.usefixtures("pager")
@pytest.mark.parametrize("starts_at", [YEAR_10000.isoformat(), "0001-01-01T00:00:00+14:00", "2099-01-01T00:00:00Z"])
def test_alert_with_an_implausible_time_pages_and_can_resolve(source, starts_at):
    notify(source, "Slow")
    list_pages()
    skip_page_interval()

    assert send(source, [{**make_alerts(1)[0], "startsAt": starts_at}]).status_code == 200

    assert len(list_pages()) == 2
    assert send(source, make_alerts(1, "resolved")).status_code == 200
    assert Alert.objects.firing().count() == 1


@pytest.mark.usefixtures("pager")
def test_unreadable_alert_does_not_stop_paging_for_another_organisation(source, caplog):
    other_environment = EnvironmentFactory()
    other_source = connect(other_environment, "alertmanager")
    create_rule(other_environment, other_source, severity="critical")
    for alert_source in (other_source, source):
        notify(alert_source, "Slow")
    list_pages()
    skip_page_interval()
    for alert_source in (other_source, source):
        notify(alert_source, "Down")
    drop_constraints()
    Alert.objects.filter(connection=other_source).update(began_at=YEAR_10000)

    assert list_pages()[1:] == ["Down"]
    assert "DataError" in caplog.text


def test_migration_repairs_stored_times_and_keeps_ordinary_ones(environment):
    incident = IncidentFactory(environment=environment)
    unreadable, future, ordinary = (create_firing_alert(incident) for _ in range(3))
    deployment, now = DeploymentFactory(environment=environment), timezone.now()
    served_at = deployment.served_at
    drop_constraints()
    Alert.objects.filter(pk=unreadable.pk).update(began_at=YEAR_10000, reported_at=now, ended_at=YEAR_1_BC)
    Alert.objects.filter(pk=future.pk).update(reported_at=now + timedelta(days=900))
    Alert.objects.filter(pk=ordinary.pk).update(began_at=now)
    Deployment.objects.update(deployed_at=YEAR_10000)
    ReleaseWindow.objects.create(
        organisation=environment.organisation,
        environment=environment,
        starts_at=YEAR_10000 - timedelta(hours=1),
        ends_at=YEAR_10000,
    )
    with connection.cursor() as cursor:
        cursor.execute("ALTER TABLE incidents_incident DISABLE TRIGGER incident_is_recorded")
    Incident.objects.update(started_at=YEAR_1_BC)

    migrate()

    for row in (unreadable, future, ordinary, deployment, incident):
        row.refresh_from_db()
    assert (unreadable.began_at, unreadable.reported_at) == (None, now)
    assert unreadable.ended_at == unreadable.last_received_at
    assert (future.reported_at, future.ended_at, ordinary.began_at) == (None, None, now)
    assert (deployment.deployed_at, deployment.served_at) == (deployment.created_at, served_at)
    assert incident.started_at == incident.declared_at
    assert ReleaseWindow.objects.get().ends_at.date() == date(2200, 1, 1)
    with pytest.raises(IntegrityError, match="times_are_plausible"), transaction.atomic():
        Alert.objects.update(began_at=YEAR_10000)


def test_audit_event_with_an_unreadable_time_can_be_read_and_verified(environment, api_client_for, browser_for):
    organisation = environment.organisation
    administrator = PersonFactory(organisation=organisation, roles=["admin"])
    incident = IncidentFactory(environment=environment)
    event = record_event(get_noted_kind(), incident, by=SYSTEM, incident=incident, occurred_at=YEAR_10000, what="x")

    assert Event.objects.get(pk=event.pk).occurred_at.year == 2200
    assert Event.objects.none().aggregate(at=Max("occurred_at")) == {"at": None}
    assert verify_chain(organisation.pk).fault is None
    assert api_client_for(administrator).get("/audit").status_code == 200
    assert browser_for(administrator).get(incident.get_absolute_url()).status_code == 200


@pytest.mark.parametrize("text", ["0001-01-01T00:00", "9999-12-31T23:59:59-05:00", "2100-06-01T00:00"])
def test_form_rejects_an_implausible_time(text):
    with pytest.raises(ValidationError):
        LocalDateTimeField().clean(text)


@pytest.mark.parametrize("day", [date.min, date.max])
def test_implausible_first_day_of_a_rotation_is_rejected(environment, day):
    administrator = PersonFactory(organisation=environment.organisation, roles=["admin"])
    with pytest.raises(InvalidInputError) as raised:
        rotations.set_rotation(
            environment.organisation, by=administrator, duty="primary", people=[administrator], first_day=day
        )
    assert raised.value.extra["field"] == "first_day"
