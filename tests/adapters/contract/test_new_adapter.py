"""Every adapter has a simulator, and the contract tests exercise each of its actions and checks."""

from __future__ import annotations

import pytest

from apps.providers import registry
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE
from rollback_portal.simulators.server.registry import SIMULATOR_MODULES as SIMULATORS
from tests.adapters.contract.cast import ACTION_CASES, CHECK_CASES

# Tested against real Postgres, processes, Kubernetes and an SMTP server.
WITHOUT_SIMULATOR = {"sql", "command", "kubernetes", "mail"}
WITHOUT_SIMULATOR |= {"webhook", "pagerduty_events"}  # these only receive, and call no API
WITHOUT_SIMULATOR |= {"compose", "script", "postgres_runner"}  # tested with a real runner in tests/runners
WITHOUT_SIMULATOR |= {"oci_registry", "aws_ecr"}  # tested in tests/images, with a real registry and the ECS simulator


@pytest.mark.parametrize("slug", [slug for slug in registry.BUILT_IN_PROVIDERS if slug not in WITHOUT_SIMULATOR])
def test_adapter_has_simulator_and_contract_cases(slug: str) -> None:
    provider = registry.get_provider(slug)
    assert slug in SIMULATORS, f"Add a simulator named {slug} to rollback_portal/simulators/providers."
    # DRAIN_RELEASE sends no request, and is tested in tests/adapters/hosts.
    missing_actions = {action.name for action in provider.actions if action.name != DRAIN_RELEASE.name} - {
        case.call.action for case in ACTION_CASES if case.slug == slug
    }
    assert missing_actions == set(), (
        "Add a typical call of each action to ACTION_CASES in tests/adapters/contract/cast.py."
    )
    missing_checks = {check.name for check in provider.checks} - {
        case.call.action for case in CHECK_CASES if case.slug == slug
    }
    assert missing_checks == set(), (
        "Add a typical call of each check to CHECK_CASES in tests/adapters/contract/cast.py."
    )
