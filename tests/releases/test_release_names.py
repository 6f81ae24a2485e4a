"""A release is found under the names that CI systems, Git and registries give it, and under no other release's."""

from __future__ import annotations

import random

import pytest

from apps.deployments.models import Deployment
from apps.releases.identity.names import parse_name
from apps.releases.identity.resolving import find_deployments, resolve
from tests.deployments.factories import DeploymentFactory
from tests.releases.support.release_names import NUMBERS, generate_builds

COMMIT, DIGEST = "abc1234" + "d" * 33, "sha256:" + "e1" * 32


def find(name):
    return find_deployments(Deployment.objects.all(), name)


def test_every_name_finds_its_own_release_and_no_other(production):
    rng = random.Random(0)
    *builds, undeployed = rng.sample(generate_builds(rng), len(NUMBERS))
    deployments = {
        build: DeploymentFactory(
            environment=production,
            version=rng.choice(build.list_equal_names()),
            commit=build.commit[: rng.choice([7, 12, 40])],
            image_digest=build.digest,
        )
        for build in builds
    }
    for build, deployment in deployments.items():
        names = [*build.list_equal_names(), *build.list_content_names(), deployment.reference]
        for name in [*names, build.list_version_names()[-1]]:
            padded = rng.choice(["", " ", "\t"]) + name + rng.choice(["", " ", "\r\n"])
            assert find(padded) == [deployment], f"{name} for {deployment.version}"
    for name in (*undeployed.list_version_names(), *undeployed.list_content_names()):
        assert find(name) == [], name


@pytest.mark.parametrize(
    ("stored", "name", "is_match"),
    [
        ("1.2.0+build.5", "1.2.0-build.5", False),
        ("1.2.0_build.5", "v1.2.0+build.5", False),
        ("main-abc1234", COMMIT, True),
        ("sha-abc1234", "main-abc1234", True),
        ("1.2.0 (revision 3)", "app:1.2.0", True),
        ("build-41", "app:build-41", True),
        ("1.2.0+build.5", "1.2.0+build.6", False),
        ("1.2.0", "1.2.0_rc1", False),
        ("1.2.0", "1.2", False),
        ("1.2.0", "v1.2.0-3-gfff0000", False),
        ("1.2.0", "1.2.0-dirty", False),
        ("1.2.0", "hotfix/1.2.0", False),
        ("1.2.0", "refs/heads/1.2.0-next", False),
        ("api-v1.2.0", "web-v1.2.0", False),
        ("20261227-1", "20261227-2", False),
        ("latest", "latest", False),
        ("main", "refs/heads/main", False),
        ("issue-123", "issue-123", False),
    ],
)
def test_which_names_identify_a_deployment_without_a_commit(production, stored, name, is_match):
    deployment = DeploymentFactory(environment=production, version=stored, commit="")
    assert resolve(Deployment.objects.all(), parse_name(name)).matches == ([deployment] if is_match else [])


def test_digest_overrides_the_tag_beside_it(production):
    DeploymentFactory(environment=production, version="1.2.0", image_digest=DIGEST)
    assert find(f"app:1.2.0@sha256:{'0' * 64}") == []


def test_moving_label_still_selects_the_deployments_that_had_it(production):
    deployment = DeploymentFactory(environment=production, version="latest")
    assert find("registry.example/app:latest") == [deployment]


def test_any_text_is_parsed(production):
    rng = random.Random(7)
    pieces = [
        "v",
        "1.2",
        ".",
        "-",
        "+",
        "_",
        ":",
        "@",
        "/",
        "sha256:",
        "refs/tags/",
        "g",
        "abc1234",
        " (",
        ")",
        "\0",
        "²",
    ]
    for _ in range(200):
        assert find("".join(rng.choices(pieces, k=rng.randrange(8)))) == []
