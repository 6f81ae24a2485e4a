"""Helpers shared by `cluster/test_helm_deletions.py` and related tests."""

from __future__ import annotations

import json
from pathlib import Path

from apps.deployments.services import lifecycle
from apps.releases.targets import hosted_releases
from apps.releases.tracking import host_polling
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.adapters.cluster.conftest import Shop
from tests.adapters.support.helm import run_helm
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario


def upgrade_with(shop: Shop, manifest: str) -> None:
    """Add the manifest to the chart and upgrade the release."""
    (Path(shop.chart) / "templates/z.yaml").write_text(manifest)
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.32.0,banner=Sale")


def list_object_names(shop: Shop) -> set[str]:
    """Return the names of the claims and ConfigMaps that are not being deleted."""
    items = json.loads(shop.kubectl("get", "persistentvolumeclaims,configmaps", "--output=json"))["items"]
    return {item["metadata"]["name"] for item in items if "deletionTimestamp" not in item["metadata"]}


def propose(scenario: Scenario, shop: Shop) -> Rollback:
    """Connect the release to the portal and propose a rollback to revision 1."""
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="kubernetes",
        base_url=shop.access.base_url,
        settings=shop.access.settings,
        credentials=shop.access.credentials,
    )
    scenario.environment.deployments.update(confirmed=True)  # by the previous host, so not the cluster's
    lifecycle.change_environment(
        scenario.environment, by=SYSTEM, public_url="", version_endpoint={}, connections={"hosting": connection}
    )
    (target,) = hosted_releases.import_releases(
        host_polling.poll_host_now(scenario.environment), ["1"], by=scenario.rae
    )
    scenario.incident.refresh_from_db()
    scenario.waits = True
    return scenario.propose(ONLY_HOSTING, target=target)
