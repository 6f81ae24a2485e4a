"""The example plugin in docs/examples, installed with pip and loaded from its entry point."""

import runpy
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from apps.deployments.services import lifecycle as deployments
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.releases.targets import hosted_releases
from apps.releases.tracking import host_polling
from apps.timeline.audit_log import SYSTEM
from tests.adapters.support.example_plugin import EXAMPLE, installed_example
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, scenario

__all__ = ["installed_example", "scenario"]


@pytest.fixture
def acme_api(installed_example: Path, allow_loopback: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """Make the plugin discoverable for one test, and run its fake API."""
    monkeypatch.syspath_prepend(installed_example)
    monkeypatch.setattr(registry, "load_plugins", cache(registry.load_plugins.__wrapped__))
    with runpy.run_path(str(EXAMPLE / "tests" / "fake_acme.py"))["run_server"]() as server:
        yield server
    # Other modules import get_provider by name, so its cache is cleared instead of replaced.
    registry.get_provider.cache_clear()
    sys.modules.pop("acme_provider", None)


def test_installed_plugin_passes_connection_check_and_rolls_back(scenario: Scenario, acme_api: Any) -> None:
    connection = connections.add_connection(
        scenario.organisation,
        by=SYSTEM,
        name="Acme shop",
        provider="acme",
        base_url=acme_api.url,
        settings={"app": "shop"},
        credentials={"token": "deploy-token"},
    )
    assert connections.run_connection_check(connection, by=SYSTEM).check_ok

    deployments.change_environment(
        scenario.environment,
        by=SYSTEM,
        public_url=acme_api.url,
        version_endpoint={"path": "/version", "json": "release"},
        connections={"hosting": connection},
    )
    environment = host_polling.poll_host_now(scenario.environment)
    assert environment.live.reference == "rel-2"
    (target,) = hosted_releases.import_releases(environment, ["rel-1"], by=scenario.rae)
    scenario.incident.refresh_from_db()

    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING, target=target)))

    assert run.state == "succeeded", [(step.state, step.message) for step in run.steps.all()]
    assert (acme_api.live, acme_api.write_count) == ("rel-1", 1)
    assert host_polling.poll_host_now(environment).live == target
