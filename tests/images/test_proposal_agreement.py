"""With images in a real registry, a proposal is refused exactly when a missing image makes it not ready."""

import pytest

from tests.images.support.targets import release, shop
from tests.readiness.support.proposal_agreement import assert_agreement

__all__ = ["release", "shop"]


@pytest.mark.parametrize(
    ("deleted_versions", "state", "check"),
    [([], "ready", ""), (["1.0.0", "1.1.0"], "not_ready", "images")],
)
def test_deleted_images(shop, release, registry, repository, deleted_versions, state, check):
    manifests = {version: release(version) for version in ("1.0.0", "1.1.0", "1.2.0")}
    for version in deleted_versions:
        registry.delete(repository, manifests[version])
    assert_agreement(shop.environment, shop.declare_incident(), state, check)


def test_registry_without_access(shop, release, basic_registry):
    for version in ("1.0.0", "1.1.0"):
        release(version, host=basic_registry.host)
    assert_agreement(shop.environment, shop.declare_incident(), "unknown", "images")
