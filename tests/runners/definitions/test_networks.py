"""Recognising an undeployed edit to a network that has no configuration hash, as Compose before 2.31 creates it."""

import pytest

from rollback_portal.runner.compose.kept_resources import Network

DETAILS = {"Labels": {"com.docker.compose.network": "default"}, "IPAM": {"Config": [{"Subnet": "172.18.0.0/16"}]}}


@pytest.mark.parametrize(
    ("ipam", "is_edited"),
    [
        ({}, False),
        ({"config": [{"subnet": "172.18.0.0/16"}]}, False),
        ({"config": [{"subnet": "10.99.0.0/24"}]}, True),
        ({"config": [{"subnet": "172.18.0.0/16"}, {"subnet": "fd00::/64"}]}, True),
    ],
    ids=["no subnet", "same subnet", "other subnet", "added subnet"],
)
def test_network_without_a_hash_differs_only_by_a_new_subnet(ipam, is_edited):
    assert Network.parse(DETAILS).differs_from({"name": "shop_default", "ipam": ipam}) is is_edited
