"""Shared fixtures and helpers for the GitHub adapter tests."""

from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    Outcome,
    OutcomeKind,
    Provider,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

PORTAL = "motion-mavericks/portal"
# Commits of the live release (v2.31.0) and the previous one (v2.30.4) in the simulator's seed.
LIVE, BEFORE = "9c41e7d", "4be02aa"
RESET = ActionCall("reset_branch", {"commit": "v2.30.4"})
REVERT = ActionCall("revert_pull_request", {"pull_request": 47})
RELEASE = ActionCall("dispatch_workflow", {"workflow": "release.yml", "inputs": {"version": "v2.30.4"}})


@pytest.fixture
def hub() -> Provider:
    """The GitHub adapter."""
    return get_provider("github")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the GitHub simulator."""
    return connect("github")


def get_repository_state(simulators: Simulators) -> dict[str, Any]:
    """Return the simulator's state of the Motion Mavericks repository."""
    repository: dict[str, Any] = simulators.state("github")["repositories"][PORTAL]
    return repository


def apply_successfully(hub: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Apply a call and assert that it succeeded."""
    outcome = hub.apply(access, call, attempt)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    return outcome


def build_access(server: Any, **settings: str) -> ConnectionConfig:
    """Return a connection config that points at a raw server."""
    return ConnectionConfig(
        server.url, {"repository": "acme/portal", "branch": "main", **settings}, {"token": "ghp_123456"}
    )


def get_finding_levels(findings: list[Finding], code: str) -> set[str]:
    return {finding.level for finding in findings if finding.code == code}
