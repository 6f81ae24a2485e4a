"""`ReleaseIdentity` gives the same answers in Python and in SQL."""

from __future__ import annotations

import random

import pytest

from apps.deployments.models import Deployment
from apps.releases.identity.names import parse_name
from apps.releases.identity.release_identity import ReleaseIdentity
from tests.deployments.factories import DeploymentFactory

COMMITS = ["a1" * 20, "b2" * 20, "c3" * 20]
DIGESTS = [f"sha256:{digit * 64}" for digit in "1234"]


@pytest.mark.parametrize("seed", range(3))
def test_filters_agree_with_the_comparisons(production, seed):
    rng = random.Random(seed)
    for number in range(14):
        commit = rng.choice(COMMITS)
        DeploymentFactory(
            environment=production,
            version=rng.choice([f"v1.{number % 5}.0", "main", commit[:8]]),
            commit=rng.choice([commit, commit[:7], commit.upper(), "", "unknown"]),
            image_digest=rng.choice([*DIGESTS, "", ""]),
        )
    deployments = list(Deployment.objects.select_related("release"))
    identities = {deployment: ReleaseIdentity.load(deployment) for deployment in deployments}
    for deployment in deployments:
        own, loaded = ReleaseIdentity.from_deployment(deployment), identities[deployment]
        same_build = {other for other in deployments if own.has_same_build(ReleaseIdentity.from_deployment(other))}
        same_code = {other for other in deployments if loaded.has_same_code(identities[other])}
        assert set(Deployment.objects.filter(own.build_same_build_filter())) == same_build
        assert set(Deployment.objects.filter(loaded.build_same_code_filter())) == same_code
        assert same_build <= same_code


@pytest.mark.parametrize("placeholder", ["", "unknown", "HEAD"])
def test_placeholder_commits_do_not_make_code_equal(placeholder):
    assert not ReleaseIdentity("v1", placeholder).has_same_code(ReleaseIdentity("v2", placeholder))


@pytest.mark.parametrize(
    ("version", "name", "expected"),
    [
        ("v1.4.0", COMMITS[0], True),
        ("v1.4.0", f"1.4.0+{COMMITS[0][:9]}", True),
        ("v1.4.0", "registry.example/shop:1.4.0", True),
        ("v1.4.0", DIGESTS[0], True),
        ("v1.4.0 (revision 3)", "1.4.0", True),
        ("v1.4.0+0fe4c2", "1.4.0", True),
        ("v1.4.0", f"v1.4.0@{DIGESTS[1]}", False),
        ("v1.4.0", f"{COMMITS[0][:7]}-dirty", False),
        ("v1.4.0", "v1.4", False),
        ("v1.4.0", "", False),
    ],
)
def test_release_is_known_by_these_names(version, name, expected):
    assert ReleaseIdentity(version, COMMITS[0][:7], DIGESTS[0]).matches_name(parse_name(name)) is expected
