"""Duplicates that earlier versions stored are merged, and everything that referred to them keeps working."""

from datetime import timedelta
from importlib import import_module
from types import SimpleNamespace

import pytest
from django.apps import apps
from django.db import DatabaseError, connection, transaction
from django.utils import timezone

from apps.deployments.models import Deployment, Environment, LivePeriod, Release
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.releases.identity.linking import link_pending_deployments
from apps.releases.marking import mark_good
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.targets.identifiers import get_by_identifier
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory
from tests.releases.support.default_target import fail_verification

migration = import_module("apps.deployments.migrations.0021_merge_duplicate_deployments")
FIRST_COMMIT, SECOND_COMMIT = "a" * 40, "b" * 40


@pytest.fixture
def environment(mavericks, simulators):
    hosting = ConnectionFactory(organisation=mavericks, simulators=simulators)
    return EnvironmentFactory(service=ServiceFactory(organisation=mavericks), connections={"hosting": hosting})


def store(environment, reference, version, minutes_ago, **fields):
    deployed_at = timezone.now() - timedelta(minutes=minutes_ago)
    if fields.get("discovered"):
        fields = {"served_at": deployed_at, "went_live_at": deployed_at, **fields}
    return Deployment.objects.create(
        organisation_id=environment.organisation_id,
        service_id=environment.service_id,
        environment=environment,
        reference=reference,
        version=version,
        deployed_at=deployed_at,
        **fields,
    )


def migrate():
    link_pending_deployments()
    migration.merge_duplicates(apps, SimpleNamespace(connection=connection))
    link_pending_deployments()


def test_latest_images_get_their_versions_and_keep_the_right_verdicts(environment):
    good = store(environment, "release-1", "latest-34ba655", 100, discovered=True)
    mark = {"rolled_back_by": "RB-4", "rolled_back_at": timezone.now(), "rolled_back_to": good}
    registered = store(environment, "v1.3.1", "v1.3.1", 99, commit=FIRST_COMMIT, good=True, flags=["search"], **mark)
    bad = store(environment, "release-2", "latest-934a968", 50, discovered=True, **mark)
    store(environment, "v1.4.0", "v1.4.0", 49, commit=SECOND_COMMIT, migrations_reported=True)

    migrate()

    rows = Deployment.objects.order_by("deployed_at")
    assert list(rows.values_list("pk", "version", "commit", "rolled_back_by", "confirmed", "discovered")) == [
        (good.pk, "v1.3.1", FIRST_COMMIT, "", True, False),
        (bad.pk, "v1.4.0", SECOND_COMMIT, "RB-4", True, False),
    ]
    assert (rows[0].good, rows[0].flags, rows[0].deployed_at) == (True, ["search"], good.deployed_at)
    assert rows[1].migrations_reported
    assert set(Release.objects.values_list("commit", flat=True)) == {FIRST_COMMIT, SECOND_COMMIT}
    for name in (str(registered.pk), "v1.3.1", "latest-34ba655", "release-1"):
        assert get_by_identifier(environment, name, query_host=False) == good


def test_live_duplicate_hands_over_its_periods(environment):
    now = timezone.now()
    hosted = store(environment, "release-1", "v1.1.0", 100, discovered=True)
    duplicate = store(environment, "v1.1.0", "v1.1.0", 99, usable=True, served_at=now, went_live_at=now)
    Deployment.objects.filter(pk=hosted.pk).update(rolled_back_by="RB-1", rolled_back_to=duplicate)
    Environment.objects.filter(pk=environment.pk).update(live=duplicate)
    LivePeriod.objects.create(
        organisation_id=environment.organisation_id, environment=environment, deployment=duplicate, started_at=now
    )

    migrate()

    survivor = Deployment.objects.get()
    assert (survivor, survivor.rolled_back_by, survivor.went_live_at) == (hosted, "", now)
    assert Environment.objects.get().live == LivePeriod.objects.get().deployment == hosted


def test_suspect_of_a_merged_incident_moves_only_with_a_merge(environment, ivo):
    hosted = store(environment, "dpl_1", "v1.0.0", 100, discovered=True)
    duplicate = store(environment, "v1.0.0", "v1.0.0", 99)
    incident = incidents.identify(IncidentFactory(environment=environment), by=ivo, suspect=duplicate)
    merging.merge(incident, IncidentFactory(environment=environment), by=ivo)
    for suspect in (hosted, None):
        with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
            Incident.objects.filter(pk=incident.pk).update(suspect=suspect)
        assert exc_info.value.__cause__.sqlstate == "RG013"

    migrate()

    assert Incident.objects.get(pk=incident.pk).suspect == Deployment.objects.get() == hosted
    for name in (str(duplicate.pk), "v1.0.0"):
        assert get_by_identifier(environment, name, query_host=False) == hosted
    assert get_eligibility(hosted).status == "incident_cause"


def test_good_mark_of_a_duplicate_overrides_an_earlier_incident(environment, ivo):
    hosted = store(environment, "dpl_1", "v1.0.0", 100, discovered=True)
    duplicate = store(environment, "v1.0.0", "v1.0.0", 99)
    incidents.identify(IncidentFactory(environment=environment), by=ivo, suspect=duplicate)
    mark_good(duplicate, by=ivo, reason="The errors came from the CDN")

    migrate()

    assert get_eligibility(hosted).status == "marked_good"


def test_failure_of_a_duplicate_overrides_an_earlier_good_mark(environment, ivo):
    hosted = store(environment, "dpl_1", "v1.0.0", 100, discovered=True)
    duplicate = store(environment, "v1.0.0", "v1.0.0", 99)
    mark_good(hosted, by=ivo, reason="Looks fine")
    fail_verification(duplicate)

    migrate()

    assert get_eligibility(hosted).status == "verification_failed"


@pytest.mark.parametrize(
    ("hosted_version", "hosted_commit", "registrations"),
    [
        ("v1.0.0", SECOND_COMMIT, [("v1.0.0", "v1.0.0", 99)]),  # another commit
        ("v0.9.0", "", [("v1.0.0", "v1.0.0", 99)]),  # another version
        ("latest-34ba655", "", [("v1.0.0", "v1.0.0", 60)]),  # much later
        ("latest-34ba655", "", [("v1.0.0", "v1.0.0", 101)]),  # earlier
        ("v1.0.0", FIRST_COMMIT, [("dpl_2", "v1.0.0", 99)]),  # a rebuild with its own ID
        ("aaaaaaa", FIRST_COMMIT, [("v1.0.0", "v1.0.0", 99), ("v1.0.1", "v1.0.1", 98)]),  # two claims
    ],
)
def test_doubtful_pairs_are_left_alone(environment, hosted_version, hosted_commit, registrations):
    store(environment, "dpl_1", hosted_version, 100, commit=hosted_commit, discovered=True)
    for reference, version, minutes_ago in registrations:
        store(environment, reference, version, minutes_ago, commit=FIRST_COMMIT)

    migrate()

    assert Deployment.objects.count() == 1 + len(registrations)


def test_environment_without_a_host_is_unchanged(production):
    store(production, "1.0.0", "1.0.0", 100, discovered=True)
    store(production, "v1.0.0", "v1.0.0", 99)

    migrate()

    assert list(Deployment.objects.values_list("confirmed", flat=True)) == [None, None]
