"""A similar name can block a release, but only a digest, a commit or an equal name grants anything."""

import random
from datetime import UTC, datetime, timedelta
from importlib import import_module

import pytest
from django.db import connection
from django.utils import timezone

from apps.deployments.models import Deployment, Release
from apps.releases.gate.lookup import is_release
from apps.releases.identity.linking import link_pending_deployments
from apps.releases.identity.names import parse_name
from apps.releases.identity.resolving import is_reported_version
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.targets.identifiers import get_by_identifier
from apps.releases.tracking.discovery import get_or_create_release
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory
from tests.errors import raises_code
from tests.releases.support.builds import COMMIT, FIRST, SECOND, deploy, deploy_old, roll_back
from tests.releases.support.gate_names import ask
from tests.releases.support.redeploy import cast_vote, request_redeploy
from tests.releases.support.release_verdicts import (
    _every_release_has_a_plan,
    check_gate,
    create_scoped_user,
    eu,
    staging,
    tess,
    us,
)
from tests.support.clients import make_api_client

__all__ = ["_every_release_has_a_plan", "eu", "staging", "tess", "us"]
SIMILAR = [
    ("v1.4.0", "v1.4.0_hotfix"),
    ("2026.12.31_2", "2026.12.31"),
    ("1.4.0+1", "1.4.0_1"),
    ("1.4.0", "release/1.4.0"),
    ("1.4.0", "canary-1.4.0"),
    ("1.4.0 (45)", "1.4.0 (46)"),
    ("api:1.4.0", "web:1.4.0"),
    ("acme/shop-staging:41", "acme/shop-production:41"),
    ("1.4.0-RC1", "1.4.0-rc1"),
    ("@acme/api@1.4.0", "1.4.0"),
    ("1.4.0-deadbeef", "1.5.0-deadbeef"),
]
UNRELATED = [
    ("2026-03-02T09:15:12+00:00", "2026-03-03T14:40:47+00:00"),
    ("Mon Mar 2 09:15:12 UTC 2026", "Tue Mar 3 09:15:12 UTC 2026"),
    ("blue.example:8080", "green.example:8080"),
    ("1234567", "12345678"),
    ("nightly:5", "weekly:5"),
    ("20260302a", "20260302"),
]


def get_verification(person, version, **query):
    query |= {"service": "portal", "environment": "staging", "version": version}
    return make_api_client(person, "read").get("/api/v1/verification", query)


def upgrade():
    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.deployments.migrations.0036_relink_similar_names").RELINK_SQL)
    link_pending_deployments()


@pytest.fixture
@shared_rows()
def gated(eu, staging):
    eu.requires_verification_in = staging
    eu.save()
    return eu


@pytest.mark.parametrize(("stored", "name"), SIMILAR + UNRELATED)
def test_other_name_gains_nothing_and_is_blocked_only_if_similar(gated, staging, us, ada, ivo, stored, name):
    deployment = deploy(staging, "", stored, commit="")
    mark_good(deployment, by=ivo, reason="Tested")

    assert ask(ada, gated, stored)["pass"]
    assert ask(ada, gated, name)["required_verification"]["state"] == "never_deployed"
    assert get_verification(ada, name).status_code == 404
    assert not is_release(deployment, name, "")
    with raises_code("unknown_reference"):
        get_by_identifier(staging, name)

    mark_unfit(deployment, by=ivo, reason="Crashes")
    assert bool(check_gate(us, name)) is ((stored, name) in SIMILAR)
    deploy(us, "", name, commit="")
    assert Deployment.objects.values("release").distinct().count() == 2


def test_refusal_of_a_similar_name_has_a_working_remedy(gated, staging, ada, ivo):
    mark_good(deploy(staging, "", "1.4.0+45"), by=ivo, reason="Tested")
    advice = "If you mean 1.4.0+45, pass that name or its commit."
    assert advice in ask(ada, gated, "1.4.0")["reasons"][0]
    assert advice in get_verification(ada, "1.4.0").content.decode()
    assert ask(ada, gated, "1.4.0", commit=COMMIT)["pass"]
    assert get_verification(ada, "1.4.0", commit=COMMIT).status_code == 200


def test_similar_name_shares_neither_an_exemption_nor_an_approval(eu, ivo, tess):
    old = deploy_old(eu)
    roll_back(deploy(eu, ""), old)
    cast_vote(request_redeploy(eu, ivo, "v1.2.0"), tess)
    assert check_gate(eu, "1.0.0") == check_gate(eu, "1.2.0") == ""
    assert "If you mean v1.0.0" in check_gate(eu, "v1.0.0_hotfix")
    for name in ("v1.2.0-dirty", "v1.2.0 (2)", "canary-1.2.0"):
        assert "requires another user" in check_gate(eu, name), name


@pytest.mark.parametrize("is_good", [False, True])
def test_registration_adopts_a_similar_version_from_the_url_only_without_a_good_mark(eu, ivo, is_good):
    seen = get_or_create_release(eu, "1.4.0", None, timezone.now())
    if is_good:
        mark_good(seen, by=ivo, reason="Tested")
    assert (register_deployment(eu, by=SYSTEM, version="1.4.0_hotfix") != seen) is is_good


@pytest.mark.parametrize("version", ["1.4.0+45", "app-v1.4.0"])
def test_version_endpoint_may_report_a_similar_name_unless_another_deployment_has_it(eu, version):
    deployment = deploy(eu, "", version, commit="")
    assert is_reported_version(deployment, "1.4.0")
    deploy(eu, "", "1.4.0", commit="")
    assert not is_reported_version(deployment, "1.4.0")


def test_changed_version_at_the_url_is_a_new_release(eu):
    seen = get_or_create_release(eu, "2026.12.31", None, timezone.now())
    assert not is_reported_version(seen, "2026.12.31_2")


def test_upgrade_splits_releases_that_were_joined_by_similar_names(eu):
    tagged = deploy(eu, "", "1.4.0")
    for version in ("release/1.4.0", "app:1.4.0"):
        deploy(eu, "", version, commit="")
    Deployment.objects.update(release=tagged.release)
    upgrade()
    assert {deployment.version for deployment in tagged.release.deployments.all()} == {"1.4.0", "app:1.4.0"}


def test_names_that_differ_in_any_part_are_never_the_same():
    rng = random.Random(4)
    words = ["1.4.0", "2026.12.31", "45", "00", "hotfix", "app", "release", "rc1", "RC1", "dirty", "20260302a"]
    for _ in range(3000):
        separators = rng.choices("-_+.:/@# ", k=rng.randrange(4))
        template = "{}" + "".join(f"{separator}{{}}" for separator in separators) + rng.choice(["", " ({})"])
        parts = rng.choices(words, k=template.count("{}"))
        name = parse_name(template.format(*parts))
        index = rng.randrange(len(parts))
        parts[index] = rng.choice([word for word in words if word != parts[index]])
        longer = name.text + rng.choice("-_+./@# ") + rng.choice(words)
        assert name.has_same_label(name), name
        assert name.has_similar_label(name), name
        for other in map(parse_name, (template.format(*parts), longer)):
            assert not name.has_same_label(other), (name, other)
            assert not other.has_same_label(name), (name, other)


def test_timestamps_are_fixed_names_that_do_not_resemble_each_other():
    rng = random.Random(4)
    for _ in range(500):
        date = rng.choice(["", "v", "main-", "release/"]) + rng.choice(["%Y-%m-%d", "%Y.%m.%d", "%Y%m%d", "%d%b%Y"])
        time = rng.choice(["%H:%M", "%H:%M:%S", "%H:%M:%S.%f"]) + rng.choice(["", "Z", "+00:00", "-0500", " UTC"])
        pattern = date + rng.choice("Tt_-. ") + time
        built_at = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(seconds=rng.randrange(10**8))
        later = built_at + timedelta(hours=rng.randrange(1, 50))
        name, other = parse_name(built_at.strftime(pattern)), parse_name(later.strftime(pattern))
        assert name.has_fixed_label, name
        assert not name.has_similar_label(other), (name, other)
        assert not name.has_same_number(other), (name, other)


def test_name_that_only_mentions_a_commit_shares_its_marks_but_not_its_verification(gated, staging, us, ada, ivo):
    deployment = mark_good(deploy(staging, ""), by=ivo, reason="Tested")
    short = COMMIT[:8]
    names = [f"{short}_hotfix", f"1.4.1.dev3+g{short}.d20260302", f"{short}..fe12dc34", f"revert-{short}"]
    assert ask(ada, gated, f"main-{short}")["pass"]
    for name in names:
        assert not ask(ada, gated, name)["pass"], name
        assert ask(ada, gated, name, commit=COMMIT)["pass"], name
        assert get_verification(ada, name, commit=COMMIT).status_code == 200, name
    mark_unfit(deployment, by=ivo, reason="Crashes")
    assert all(check_gate(us, name) for name in names)


def test_reference_identifies_a_deployment_with_a_similar_version(gated, staging, ada, ivo):
    deployment = DeploymentFactory(environment=staging, version="1.4.0+45", reference="acme/app:1.4.0_45")
    mark_good(deployment, by=ivo, reason="Tested")
    assert ask(ada, gated, deployment.reference)["pass"]


@pytest.mark.parametrize("repository", ["acme/shop24", "web01", "office365"])
def test_build_number_after_a_numbered_repository_is_not_a_time(repository):
    assert parse_name(f"{repository}:41").has_similar_label(parse_name("41"))


@pytest.mark.parametrize("name", [COMMIT, f"1.4.0+45@{FIRST}"])
def test_commit_and_digest_are_blocked_by_a_similar_name_that_has_neither(staging, eu, us, ivo, name):
    deploy(staging, FIRST, "1.4.0+45")
    mark_unfit(deploy(eu, SECOND, "app-v1.4.0+45", commit=""), by=ivo, reason="Another image")
    assert check_gate(us, name) == ""

    old, bad = deploy_old(eu), deploy(eu, "", "1.4.0_45", commit="")
    roll_back(bad, old)
    assert "mark that release as known good" in check_gate(us, name)
    mark_good(bad, by=ivo, reason="It was not the cause")
    assert check_gate(us, name) == ""


def test_upgrade_forgets_a_date_that_was_read_as_a_commit(gated, staging, ada, ivo):
    mark_good(deploy(staging, "", "20260302a", commit=""), by=ivo, reason="Tested")
    Release.objects.update(key="commit:20260302a", commit="20260302a")
    upgrade()
    assert not ask(ada, gated, "20260302")["pass"]
    assert ask(ada, gated, "20260302a")["pass"]


def test_refusal_hides_a_similar_name_in_an_environment_that_the_user_cannot_see(gated, staging, us, ivo):
    mark_good(deploy(staging, "", "1.4.0+private", commit=""), by=ivo, reason="Tested")
    mark_unfit(deploy(us, "", "1.4.0_private", commit=""), by=ivo, reason="Crashes")
    response = ask(create_scoped_user(gated), gated, "1.4.0")
    assert "1.4.0 may be another name for a release that was" in " ".join(response["reasons"])
    assert "private" not in str(response)
