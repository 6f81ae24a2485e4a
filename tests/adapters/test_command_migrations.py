"""Command provider: reverts real Django migrations and classifies each result."""

from pathlib import Path

import pytest

from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, OutcomeKind, Provider
from tests.adapters.support.command import Allow, access, allow, command_call, runner
from tests.adapters.support.command_migrations import MANAGE, write_project

__all__ = ["access", "allow", "runner"]


@pytest.fixture
def shop(allow: Allow, tmp_path: Path) -> None:
    """The project, with its `migrate` command in the allowlist."""
    write_project(tmp_path)
    allow("migrate", MANAGE, tool="django", args=["migrate", "shop", "{migration}"], placeholders=["migration"])


@pytest.mark.slow
def test_django_migrate_outcomes_are_classified(
    shop: None, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    # The cases run in order against one database.
    cases = [
        ("0002_notes", OutcomeKind.SUCCEEDED, "0002_notes... OK"),
        ("0001_carts", OutcomeKind.SUCCEEDED, "Unapplying shop.0002_notes... OK"),
        ("0001_carts", OutcomeKind.SUCCEEDED, "No migrations to revert."),
        ("0009_none", OutcomeKind.REJECTED, "Django could not find the migration."),
        ("0003_one_way", OutcomeKind.SUCCEEDED, "0003_one_way... OK"),
        ("0002_notes", OutcomeKind.AMBIGUOUS, "One of the migrations is irreversible."),
    ]
    for migration, kind, expected_text in cases:
        outcome = runner.apply(access, command_call("migrate", migration=migration), attempt_context)
        assert (outcome.kind, expected_text in f"{outcome.message} {outcome.evidence}") == (kind, True), outcome
