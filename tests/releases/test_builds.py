"""Two images of one commit are two releases with their own verdicts, but a rebuild is no way around the gate."""

from __future__ import annotations

import random
from importlib import import_module

import pytest
from django.db import connection

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.exceptions import ForbiddenError
from apps.deployments.models import Deployment, Environment, Release
from apps.releases import still_running
from apps.releases.identity.grouping import DeploymentIdentity, group_by_release
from apps.releases.identity.linking import link_pending_deployments
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.tracking.live_release import record_went_live
from apps.releases.verdicts import build_has_verdict_filter, get_verdict
from apps.timeline.audit_log import SYSTEM
from tests.releases.support.builds import COMMIT, FIRST, OLD_COMMIT, SECOND, THIRD, deploy, deploy_old, roll_back
from tests.releases.support.redeploy import cast_vote, request_redeploy
from tests.releases.support.release_verdicts import _every_release_has_a_plan, check_gate, eu, staging, tess, us
from tests.support.targets import get_default_target

__all__ = ["_every_release_has_a_plan", "eu", "staging", "tess", "us"]


def reload(deployment):
    return Deployment.objects.get(pk=deployment.pk)


def test_first_build_is_the_default_target_and_keeps_its_release(eu):
    deploy_old(eu)
    first = deploy(eu, FIRST)
    second = deploy(eu, SECOND)
    assert reload(first).release_id == first.release_id
    assert not second.has_same_release(reload(first))
    assert get_default_target(eu) == first
    assert deploy(eu, SECOND).has_same_release(second)


@pytest.mark.parametrize("version", ["v1.1.0", "v1.1.0-r2", "latest"])
def test_failed_build_is_blocked_everywhere_and_the_good_one_passes(eu, us, version):
    first = deploy(eu, FIRST)
    roll_back(deploy(eu, SECOND, version), first)
    for environment in (eu, us):
        for name in (SECOND, f"registry.example/app:v1.1.0@{SECOND}"):
            assert "by RB-7" in check_gate(environment, name)
        for name in ((version,), (version, COMMIT), (COMMIT,), (f"sha-{COMMIT[:7]}",), ("main", COMMIT)):
            reasons = check_gate(environment, *name)
            assert "by RB-7" in reasons, name
            assert "Pass the image digest" in reasons, name
        assert check_gate(environment, FIRST) == ""
        assert check_gate(environment, f"app:{version}@{FIRST}", COMMIT) == ""
    assert check_gate(us, f"app:{version}@{THIRD}", COMMIT) == "", "a third build may be the fix"
    assert (check_gate(us, "v1.1.0", COMMIT) == "") is (version == "v1.1.0-r2")


def test_rebuild_of_rolled_back_code_is_blocked(eu, us, staging):
    old = deploy_old(eu)
    roll_back(deploy(eu, FIRST), old)
    assert "by RB-7" in check_gate(us, f"app:v1.1.0@{SECOND}")
    assert "by RB-7" in check_gate(us, SECOND, COMMIT)
    rebuild = deploy(staging, SECOND, "v1.1.0-r2")
    for name in (SECOND, "v1.1.0-r2", rebuild.reference):
        assert "by RB-7" in check_gate(us, name)
    assert get_verdict(rebuild).deployment.image_digest == FIRST
    deploy(staging, THIRD, "latest", commit="")
    assert "by RB-7" in check_gate(us, THIRD, COMMIT)


def test_environment_with_its_own_build_of_rolled_back_code_is_warned(eu, us):
    old = deploy_old(eu)
    bad = deploy(eu, FIRST)
    deploy(us, SECOND)
    roll_back(bad, old)
    (warning,) = still_running.list_warnings(Environment.objects.all(), FULL_VISIBILITY)
    assert warning.environments == [us]


def test_staging_rollback_does_not_block_code_that_serves_production_as_another_build(eu, staging):
    deploy(eu, FIRST)
    old = deploy_old(staging)
    roll_back(deploy(staging, SECOND), old)
    assert check_gate(eu, FIRST) == ""


@pytest.mark.parametrize("is_code_rolled_back", [True, False])
def test_marking_one_build_as_good_keeps_the_verdict_of_the_other(eu, us, ivo, is_code_rolled_back):
    target = deploy_old(eu) if is_code_rolled_back else deploy(eu, FIRST)
    bad = deploy(eu, SECOND)
    roll_back(bad, target)
    mark_unfit(bad, by=ivo, reason="Crashes")
    good = mark_good(deploy(us, FIRST), by=ivo, reason="Only the base image was at fault")
    assert check_gate(us, FIRST) == ""
    assert get_verdict(good) is None
    assert "rolled back" in check_gate(us, SECOND)
    assert "known bad" in check_gate(us, SECOND)
    assert bool(check_gate(us, THIRD, COMMIT)) is is_code_rolled_back


def test_rebuild_cannot_be_exempted_from_a_production_verdict_in_staging(eu, staging, ada):
    old = deploy_old(eu)
    roll_back(deploy(eu, FIRST), old)
    with pytest.raises(ForbiddenError):
        mark_good(deploy(staging, SECOND), by=ada, reason="Works here")


def test_known_bad_mark_applies_to_its_build(eu, us, ivo):
    first = deploy(eu, FIRST)
    mark_unfit(deploy(eu, SECOND), by=ivo, reason="Crashes")
    assert get_default_target(eu) == first
    assert check_gate(us, FIRST) == ""
    assert "Pass the image digest" in check_gate(us, "v1.1.0", COMMIT)


def test_deployment_without_a_digest_may_be_the_failed_build(eu, us):
    first = deploy(eu, FIRST)
    roll_back(deploy(eu, SECOND), first)
    assert get_verdict(deploy(us, "")).deployment.image_digest == SECOND
    assert check_gate(us, THIRD, COMMIT) == ""


@pytest.mark.parametrize("approved_name", [THIRD, "v1.1.0-r3"])
def test_approval_of_one_build_does_not_cover_another(eu, staging, ivo, tess, approved_name):
    first = deploy(eu, FIRST)
    roll_back(deploy(eu, SECOND, "v1.1.0-r2"), first)
    deploy(staging, THIRD, "v1.1.0-r3")
    cast_vote(request_redeploy(eu, ivo, approved_name), tess)
    assert check_gate(eu, THIRD) == ""
    assert check_gate(eu, "v1.1.0-r3", COMMIT) == ""
    assert "by RB-7" in check_gate(eu, "v1.1.0-r2", COMMIT)
    assert "by RB-7" in check_gate(eu, SECOND, COMMIT)


@pytest.mark.core
def test_approved_rebuild_is_exempt_once_it_is_live(eu, us, ivo, tess):
    old = deploy_old(eu)
    roll_back(deploy(eu, FIRST), old)
    cast_vote(request_redeploy(eu, ivo, SECOND), tess)
    assert check_gate(eu, SECOND, COMMIT) == ""
    record_went_live(eu, deploy(eu, SECOND), by=SYSTEM, pinned=False)
    assert check_gate(us, SECOND) == ""
    assert "by RB-7" in check_gate(us, FIRST)


@pytest.mark.parametrize("seed", range(3))
def test_verdict_filter_agrees_with_get_verdict(eu, us, staging, seed):
    rng = random.Random(seed)
    deployments = [
        deploy(
            rng.choice([eu, us, staging]),
            rng.choice(["", FIRST, SECOND, THIRD]),
            "main",
            rng.choice([COMMIT, OLD_COMMIT, ""]),
        )
        for _ in range(12)
    ]
    for marked in rng.sample(deployments, 4):
        rollback = {"rolled_back_by": "RB-1", "rolled_back_to": rng.choice([None, *deployments])}
        fields = rng.choice([{"good": False}, rollback, rollback | {"rolled_back_for_incident": True}])
        Deployment.objects.filter(pk=marked.pk).update(exempt_builds=rng.choice([[], [FIRST], [""]]), **fields)
        expected = {deployment for deployment in Deployment.objects.all() if get_verdict(deployment)}
        assert set(Deployment.objects.filter(build_has_verdict_filter())) == expected
        assert set(Deployment.objects.exclude(build_has_verdict_filter())) == set(deployments) - expected


@pytest.mark.parametrize("has_unknown_build", [True, False])
def test_migration_splits_stored_releases(eu, us, has_unknown_build):
    deploy_old(eu)
    first = deploy(eu, FIRST)
    roll_back(deploy(eu, SECOND, "v1.1.0-r2"), first)
    deploy(us, "", "1.1.0")
    if has_unknown_build:
        deploy(us, "", "main")
    Deployment.objects.filter(commit=COMMIT).update(release=first.release_id)
    Release.objects.filter(commit=COMMIT).exclude(pk=first.release_id).delete()
    Release.objects.filter(commit=COMMIT).update(key=f"commit:{COMMIT}", image_digest="")
    assert check_gate(us, SECOND) == ""

    migration = import_module("apps.deployments.migrations.0022_builds_and_promotion")
    with connection.cursor() as cursor:
        cursor.execute(migration.SPLIT_BUILDS_SQL)

    identities = [DeploymentIdentity(*row) for row in Deployment.objects.values_list(*DeploymentIdentity._fields)]
    expected = {member.id: key for key, members in group_by_release(identities).items() for member in members}
    assert dict(Deployment.objects.values_list("pk", "release__key")) == expected
    assert Release.objects.filter(pk=first.release_id).exists()
    assert "by RB-7" in check_gate(us, SECOND)
    assert check_gate(us, FIRST) == ""


def test_migration_has_names_that_were_labels_linked_again(eu, us):
    plain = deploy(eu, "", "v1.1.0", commit="")
    tagged = deploy(us, "", "refs/tags/v1.1.0", commit="")
    label = Release.objects.create(
        organisation=us.organisation, service=us.service, key="deployment:1", first_deployed_at=tagged.deployed_at
    )
    Deployment.objects.filter(pk=tagged.pk).update(release=label)
    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.deployments.migrations.0022_builds_and_promotion").RELINK_SQL)
    link_pending_deployments()
    assert reload(tagged).has_same_release(reload(plain))
