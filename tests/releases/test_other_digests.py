"""A deployment is known by every digest that its host lists for its image."""

from dataclasses import replace

import pytest

from apps.deployments.models import Deployment
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.marking import mark_unfit
from apps.releases.targets import get_by_identifier
from tests.releases.support.registration import get_digest, hosting
from tests.releases.support.release_verdicts import check_gate

__all__ = ["hosting"]

PLATFORM, INDEX, UNRELATED = map(get_digest, ("platform", "index", "unrelated"))


def deploy(hosting):
    hosting.style = "compose"
    return hosting.deploy("v1.0.0", image_digest=PLATFORM, other_digests=(INDEX,))


@pytest.mark.parametrize("digest", [PLATFORM, INDEX], ids=["first", "other"])
@pytest.mark.parametrize("order", ["deploy poll register", "deploy register poll", "register deploy poll"])
def test_registration_matches_either_digest(hosting, order, digest):
    steps = {
        "deploy": lambda: deploy(hosting),
        "poll": hosting.poll,
        "register": lambda: hosting.register("v1.0.0", image_digest=digest),
    }
    for step in order.split():
        steps[step]()

    deployment = Deployment.objects.get()
    assert (deployment.confirmed, deployment.discovered) == (True, False)
    for name in (PLATFORM, INDEX, f"shop@{INDEX}", INDEX[:19], PLATFORM[7:19], INDEX[7:19]):
        assert get_by_identifier(hosting.environment, name) == deployment


def test_registration_with_an_unlisted_digest_is_another_build(hosting):
    deploy(hosting)
    deployed = hosting.poll()
    other = hosting.register("v1.0.0", image_digest=UNRELATED)
    assert (hosting.poll(), Deployment.objects.get(pk=other.pk).confirmed) == (deployed, False)
    for digest, expected in ((INDEX, deployed), (UNRELATED, other)):
        same_build = ReleaseIdentity(image_digest=digest).build_same_build_filter()
        assert Deployment.objects.filter(same_build).get() == expected


def test_gate_blocks_a_known_bad_release_under_either_digest(hosting, ivo):
    deploy(hosting)
    mark_unfit(hosting.poll(), by=ivo, reason="Crashes")
    blocked = ["known bad" in check_gate(hosting.environment, digest) for digest in (PLATFORM, INDEX, UNRELATED)]
    assert blocked == [True, True, False]


def test_digests_follow_the_host_and_other_aliases_stay(hosting):
    entry = deploy(hosting)
    deployment = hosting.register("v1.0.0", reference="pipeline 7")
    for other_digests in ((UNRELATED,), ()):  # an older runner reports none
        hosting.entries = [replace(entry, other_digests=other_digests)]
        hosting.poll()
        deployment.refresh_from_db()
        assert (deployment.image_digest, deployment.aliases) == (PLATFORM, ["pipeline 7", UNRELATED])
