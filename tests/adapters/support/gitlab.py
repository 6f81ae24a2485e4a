"""Shared fixtures and helpers for the GitLab adapter tests."""

from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, Finding, OutcomeKind, Provider
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

PROJECT = "motion-mavericks/web/portal"


@pytest.fixture
def gitlab() -> Provider:
    """The adapter."""
    return get_provider("gitlab")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("gitlab")


def get_project_state(simulators: Simulators) -> dict[str, Any]:
    """Return the simulator's state of the Motion Mavericks project."""
    project: dict[str, Any] = simulators.state("gitlab")["projects"][PROJECT]
    return project


def apply_successfully(gitlab: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> None:
    """Apply a call and assert that it succeeded."""
    outcome = gitlab.apply(access, call, attempt)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message


def get_finding_levels(findings: list[Finding], code: str) -> set[str]:
    return {finding.level for finding in findings if finding.code == code}


def push_commit(simulators: Simulators, message: str, **files: list[str]) -> str:
    """Push a commit to main, optionally with files to `add` or `remove`, and return its SHA."""
    return str(simulators.run_action("gitlab", "commit", project=PROJECT, message=message, **files)["sha"])
