"""Verification while a dependency is failing."""

from dataclasses import asdict

import pytest

from apps.deployments.models import Deployment
from apps.health.conditions import DependencyFigures, Sighting, record_conditions
from apps.health.models import ConditionKind, ReleaseObservation
from apps.health.window import MINUTE
from apps.notifications.models import Notification
from apps.releases import dependencies
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.configuration import record_configuration_change
from apps.releases.verification import began_during_outage
from tests.detection.support.messages import queue_messages
from tests.detection.support.outages import INTERVAL, store_rounds
from tests.incidents.factories import IncidentFactory
from tests.support.conditions import record_stored_facts


class DataStore:
    """A Compose data store, which the host reports on before each poll."""

    def __init__(self, team):
        self.team = team
        self.problem = ""

    def publish(self):
        store = {"name": "db", "problem": self.problem}
        report = {"at": self.team.now.isoformat(), "dependencies": [store]}
        self.team.configure(host_report=report)
        record_stored_facts(self.team.environment)

    def set(self, problem, *, status):
        self.problem, self.team.site.status = problem, status


@pytest.fixture
def store(team, monkeypatch):
    store = DataStore(team)
    poll = team.poll
    monkeypatch.setattr(team, "poll", lambda: (store.publish(), poll()))
    return store


def list_states():
    return list(ReleaseObservation.objects.order_by("created_at").values_list("state", flat=True))


@pytest.mark.parametrize(("status_afterwards", "state"), [(200, "verified"), (500, "failed")])
def test_regression_during_an_outage_is_inconclusive_and_repeated(team, store, status_afterwards, state):
    release = team.deploy("v1")
    store.set("is unhealthy", status=500)

    waiting = team.run(release, seconds=180)
    assert list_states() == ["inconclusive", "pending"]
    assert waiting.reason == "Waiting for the outage of the data store “db” to end."
    assert not get_eligibility(release).is_excluded

    store.set("", status=status_afterwards)
    assert team.run(release, seconds=180).state == state


@pytest.mark.core
def test_regression_during_an_outage_is_notified_once(team, store):
    release = team.deploy("v1")
    for _ in range(2):
        store.set("is unhealthy", status=500)
        team.run(release, seconds=60)
        queue_messages(team.environment, team.now)
        store.set("", status=200)
        team.run(release, seconds=15)
    assert list_states().count("inconclusive") == 2
    queue_messages(team.environment, team.now)
    assert len(set(Notification.objects.values_list("deduplication_key", flat=True))) == 1
    assert "a dependency was failing" in Notification.objects.first().subject


def test_regression_during_an_outage_is_no_evidence_of_health(team, store):
    release = team.deploy("v1")
    store.set("is unhealthy", status=500)
    team.run(release, seconds=180)
    fix = team.deploy("v1")
    Deployment.objects.filter(pk=fix.pk).update(env_changes=["DB_HOST"])
    fix.refresh_from_db()
    record_configuration_change(fix)
    assert (fix.is_configuration_change, fix.has_proven_build) == (True, False)
    assert not get_eligibility(release).is_eligible


def test_release_under_which_a_store_keeps_failing_is_not_verified(team, store):
    release = team.deploy("v1")
    for _ in range(2):
        team.run(release, seconds=45)
        store.set("is restarting", status=200)
        team.run(release, seconds=15)
        store.set("", status=200)
        team.run(release, seconds=105)
    assert list_states()[:2] == ["inconclusive", "inconclusive"]
    assert get_eligibility(release).status == "possibly_faulty"


def test_store_that_is_always_stopped_does_not_prevent_verdicts(team, store):
    store.set("has exited with code 0", status=200)
    team.poll()
    assert team.run(team.deploy("v1"), seconds=150).state == "verified"
    team.site.status = 500
    assert team.run(team.deploy("v2")).state == "failed"


def test_stale_report_is_not_an_ongoing_outage(team, store):
    store.set("is unhealthy", status=200)
    store.publish()
    team.environment.refresh_from_db()
    (failure,) = dependencies.list_failures(team.environment, team.now - MINUTE, team.now + 10 * MINUTE)
    assert failure.ended_at == team.now


def test_database_is_read_before_a_failure_is_stored(team, monkeypatch):
    def read_now(environment):
        outage = Sighting("orders", team.now, asdict(DependencyFigures("orders")))
        record_conditions(environment, ConditionKind.DEPENDENCY, [outage], team.now)
        return True

    monkeypatch.setattr(dependencies._database_check, "get", lambda: read_now)
    team.site.status = 500
    team.run(team.deploy("v1"))
    assert list_states() == ["inconclusive", "pending"]


def deploy_after_outage(team, store, *, before="......", after=".."):
    """Deploy v2 soon after the store's six-minute outage. `before` and `after` are the checks around that outage."""
    team.deploy("v1")
    for problem, pattern in [("", before), ("is unhealthy", "x" * 36), ("", after)]:
        store.problem = problem
        store.publish()
        team.now += len(pattern) * INTERVAL
        store_rounds(team.environment, pattern, until=team.now - INTERVAL / 2)
    team.environment.probe_rounds.update(version="v1")
    IncidentFactory(environment=team.environment, started_at=team.now - 6 * MINUTE)
    return team.deploy("v2")


@pytest.mark.core
def test_faulty_release_just_after_an_outage_fails_although_the_incident_is_open(team, store):
    release = deploy_after_outage(team, store)
    team.site.status = 500

    assert team.run(release).state == "failed"
    assert not began_during_outage(release.live_periods.get())


@pytest.mark.parametrize(
    "checks",
    [{"after": ""}, {"after": "xx"}, {"after": "x."}, {"before": "x" * 18}],
    ids=["no check since", "still failing", "intermittent", "failing before the store"],
)
def test_release_is_not_blamed_for_a_failure_that_may_have_outlasted_the_outage(team, store, checks):
    release = deploy_after_outage(team, store, **checks)
    team.site.status = 500

    assert team.run(release).state == "inconclusive"
    assert not get_eligibility(release).is_excluded
    assert began_during_outage(release.live_periods.get())


def test_release_is_not_blamed_after_a_pause_in_an_unexplained_outage(team, store):
    release = deploy_after_outage(team, store)
    team.environment.conditions.filter(kind="dependency").delete()
    team.site.status = 500

    assert team.run(release).state == "inconclusive"
