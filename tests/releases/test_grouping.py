"""Deployments are grouped into releases by content, also when their identity becomes known later."""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from importlib import import_module
from threading import Barrier
from uuid import uuid4

import pytest
from django.apps import apps
from django.db import IntegrityError, connection, transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment, Release
from apps.releases.identity.grouping import DeploymentIdentity, group_by_release
from apps.releases.identity.linking import link_pending_deployments
from apps.releases.targets import get_by_identifier
from apps.releases.tracking.discovery import get_or_create_release
from apps.releases.verdicts import get_release_verdicts
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core

COMMIT, TWIN, OTHER = "abc1234" + "0" * 33, "abc1234" + "f" * 33, "d4" * 20
DIGEST, OTHER_DIGEST = "sha256:" + "a" * 64, "sha256:" + "b" * 64


@pytest.fixture
def us(production: Environment) -> Environment:
    return EnvironmentFactory(service=production.service, name="us")


def get_release_id(deployment: Deployment) -> object:
    return Deployment.objects.get(pk=deployment.pk).release_id


def build_identity(version: str, commit: str = "", digest: str = "", immutable_id: str = "") -> DeploymentIdentity:
    return DeploymentIdentity(uuid4(), version, commit, digest, immutable_id, timezone.now(), None)


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        (("main", COMMIT), ("v9.0.0", COMMIT[:7].upper()), True),
        ((COMMIT[:8],), ("v1.2.0", COMMIT), True),
        (("v1.2.0",), ("1.2.0",), True),
        (("v1.2.0",), ("1.2.0", COMMIT), True),
        (("latest", "", DIGEST), ("v1.2.0", COMMIT, DIGEST), True),
        (("1.2.0", "", DIGEST), ("v1.2.0", COMMIT), True),
        (("3", "", "", "uid-1"), ("5", "", "", "uid-1"), True),
        (("1.2.0", "", "", "uid-1"), ("1.2.0 (revision 3)", "", "", "uid-2"), True),
        (("v1.2.0", COMMIT), ("v1.2.0", OTHER), False),
        (("1.2.0", "", DIGEST), ("1.2.0", "", OTHER_DIGEST), False),
        (("main",), ("main",), False),
        (("v1.0.0", "main"), ("v2.0.0", "main"), False),
        (("1.0-SNAPSHOT",), ("1.0-SNAPSHOT",), False),
        (("3", "", "", "uid-1"), ("3", "", "", "uid-2"), False),
        (("20250118",), ("202501181",), False),
    ],
)
def test_identity_is_content_and_never_a_label(first: tuple[str, ...], second: tuple[str, ...], is_same: bool) -> None:
    assert len(group_by_release([build_identity(*first), build_identity(*second)])) == (1 if is_same else 2)


def test_linking_one_by_one_equals_grouping_all_at_once(production: Environment) -> None:
    rng = random.Random(36)
    for number in range(40):
        Deployment.objects.create(
            organisation=production.organisation,
            service=production.service,
            environment=production,
            reference=str(number),
            version=rng.choice(["main", "v1.0.0", "1.0.0", "v2.0.0", "2.0.0 (revision 3)", COMMIT[:9]]),
            commit=rng.choice(["", "", "", "", COMMIT, COMMIT[:7], TWIN, OTHER]),
            image_digest=rng.choice(["", "", "", DIGEST, OTHER_DIGEST]),
            immutable_id=rng.choice(["", "", "uid-1", "uid-2"]),
            deployed_at=timezone.now(),
        )
        link_pending_deployments()
        identities = [DeploymentIdentity(*row) for row in Deployment.objects.values_list(*DeploymentIdentity._fields)]
        groups = group_by_release(rng.sample(identities, len(identities)))
        expected = {member.id: key for key, members in groups.items() for member in members}
        assert dict(Deployment.objects.values_list("pk", "release__key")) == expected
        assert Release.objects.count() == len(groups)


def test_release_keeps_its_id_as_its_identity_becomes_known(production: Environment, us: Environment) -> None:
    first = DeploymentFactory(environment=production, version="v1.2.0")
    DeploymentFactory(environment=us, version="1.2.0", commit=COMMIT[:7])
    DeploymentFactory(environment=us, version="main", commit=COMMIT)
    assert list(Release.objects.values_list("pk", "version", "commit")) == [(first.release_id, "v1.2.0", COMMIT)]


def test_registration_joins_a_discovered_deployment_to_its_release(production: Environment, us: Environment) -> None:
    known = DeploymentFactory(environment=production, commit=COMMIT)
    discovered = get_or_create_release(us, "dpl_us", None, timezone.now())
    assert discovered.release_id not in (None, known.release_id)
    assert DeploymentFactory(environment=us, reference="dpl_us", commit=COMMIT).release_id == known.release_id
    assert Release.objects.count() == 1


def test_prefix_that_becomes_ambiguous_is_split_off(production: Environment, us: Environment) -> None:
    short = DeploymentFactory(environment=production, commit=COMMIT[:7])
    full = DeploymentFactory(environment=us, commit=COMMIT)
    assert get_release_id(short) == full.release_id
    twin = DeploymentFactory(environment=us, commit=TWIN)
    assert len({get_release_id(short), get_release_id(full), twin.release_id}) == 3


def test_identity_changed_by_a_previous_version_is_linked_again(production: Environment, us: Environment) -> None:
    known, changed = DeploymentFactory(environment=production, commit=COMMIT), DeploymentFactory(environment=us)
    Deployment.objects.filter(pk=changed.pk).update(commit=COMMIT)
    link_pending_deployments()
    assert get_release_id(changed) == known.release_id


def test_database_allows_one_release_per_identity(production: Environment) -> None:
    release = DeploymentFactory(environment=production, commit=COMMIT).release
    release.pk = uuid4()
    with pytest.raises(IntegrityError, match="one_release_per_identity"), transaction.atomic():
        release.save(force_insert=True)


@pytest.mark.django_db(transaction=True)
def test_concurrent_registrations_share_one_release(production: Environment) -> None:
    environments = [EnvironmentFactory(service=production.service, name=f"region-{number}") for number in range(4)]
    barrier = Barrier(len(environments))

    def register(environment: Environment, length: int) -> Deployment:
        try:
            barrier.wait(timeout=30)
            return DeploymentFactory(environment=environment, version="main", commit=COMMIT[:length])
        finally:
            connection.close()

    with ThreadPoolExecutor(len(environments)) as pool:
        list(pool.map(register, environments, (7, 12, 40, 40)))
    link_pending_deployments()
    release = Release.objects.get()
    assert (release.commit, release.deployments.count()) == (COMMIT, 4)


def test_migration_links_deployments_and_recognises_configuration_rollbacks(
    production: Environment, us: Environment
) -> None:
    for environment, hours, commit in ((production, 3, OTHER), (production, 2, COMMIT), (us, 2, OTHER), (us, 1, OTHER)):
        DeploymentFactory(environment=environment, hours_ago=hours, commit=commit)
    for environment in (production, us):
        latest = environment.deployments.latest("deployed_at")
        Deployment.objects.filter(pk=latest.pk).update(rolled_back_by="RB-1 because of INC-1")
    Deployment.objects.update(release=None, is_linked=False)
    Release.objects.all().delete()

    migration = import_module("apps.deployments.migrations.0015_link_releases")
    with connection.schema_editor(atomic=False) as editor:
        migration.link_deployments(apps, editor)
        editor.execute(migration.ROLLBACK_TARGETS_SQL)

    assert not Deployment.objects.filter(is_linked=False).exists()
    release_ids = dict(Release.objects.values_list("commit", "pk"))
    assert set(release_ids) == {COMMIT, OTHER}
    assert set(get_release_verdicts(release_ids.values())) == {release_ids[COMMIT]}


def test_migration_does_not_take_a_rolled_back_deployment_for_a_target(production: Environment) -> None:
    good = DeploymentFactory(environment=production, hours_ago=3, commit=OTHER)
    for hours in (2, 1):  # the same code was deployed and rolled back twice
        deployment = DeploymentFactory(environment=production, hours_ago=hours, commit=COMMIT)
        Deployment.objects.filter(pk=deployment.pk).update(rolled_back_by=f"RB-{hours}")
    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.deployments.migrations.0015_link_releases").ROLLBACK_TARGETS_SQL)
    assert set(Deployment.objects.exclude(pk=good.pk).values_list("rolled_back_to", flat=True)) == {good.pk}


def test_every_spelling_names_the_same_release(production: Environment, ada: Person) -> None:
    client = make_api_client(ada)
    body = {"service": "portal", "environment": "production", "reference": "dpl_x", "version": "v1.2.0"}
    body |= {"commit": COMMIT[:12], "image_digest": f"registry.example/web@{DIGEST}"}
    deployment = client.post("/api/v1/deployments", body, content_type="application/json").json()
    for name in (deployment["release"], "v1.2.0", "1.2.0", COMMIT, COMMIT[:7].upper(), DIGEST, "dpl_x"):
        assert client.get(f"/api/v1/services/portal/releases/{name}").json()["id"] == deployment["release"]
        assert str(get_by_identifier(production, name).pk) == deployment["id"]
    assert client.get("/api/v1/services/portal/releases/v9").status_code == 404
    response = client.post(
        "/api/v1/deployments", body | {"image_digest": "web:latest"}, content_type="application/json"
    )
    assert (response.status_code, response.json()["field"]) == (422, "image_digest")


def test_ambiguous_prefix_is_rejected_with_candidates(production: Environment, ada: Person) -> None:
    deployments = [DeploymentFactory(environment=production, commit=commit) for commit in (COMMIT, TWIN)]
    client = make_api_client(ada)
    response = client.get("/api/v1/services/portal/releases/abc1234")
    assert (response.status_code, response.json()["code"]) == (422, "ambiguous")
    assert set(response.json()["candidates"]) == {str(deployment.release_id) for deployment in deployments}
    with pytest.raises(InvalidInputError, match=f"{TWIN[:12]}.*{COMMIT[:12]}"):
        get_by_identifier(production, "abc1234")
    reasons = client.get("/api/v1/gate?service=portal&environment=production&version=main&commit=abc1234").json()[
        "reasons"
    ]
    assert any(COMMIT[:12] in reason and TWIN[:12] in reason for reason in reasons)


def test_list_is_paginated_newest_first(production: Environment, us: Environment, ada: Person) -> None:
    start = timezone.now() - timedelta(days=1)
    for number in range(3):
        for environment in (production, us):
            DeploymentFactory(
                environment=environment, version=f"v{number}.0", deployed_at=start + timedelta(hours=number)
            )
    client = make_api_client(ada)
    page = client.get("/api/v1/services/portal/releases?limit=2").json()
    assert [(item["version"], len(item["deployments"])) for item in page["items"]] == [("v2.0", 2), ("v1.0", 2)]
    assert len(client.get("/api/v1/services/portal/releases", {"after": page["next"]}).json()["items"]) == 1
