"""Helpers shared by `test_changes.py` and related tests."""

from __future__ import annotations

from apps.rollbacks.api.log import get_log_queryset, serialize_log_rows
from apps.rollbacks.models import Rollback
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.operator_actions import unverifiable_rollback  # noqa: F401 - a fixture

HEADER = "version: 1\nslug: steps\nname: Steps\napprovals: {all_of: [founder, client-success-lead]}\nsteps:\n"
FLAGS = '  - {name: Disable flags, use: flags.flags_off, with: {flags: "{release.flags}"}}\n'
DEPLOY = '  - {name: Switch deployment, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
CACHE = '  - {name: Clear cache, use: cache.delete_prefix, with: {prefix: "share:"}, losses: [Cached links]}\n'
FAILING_CHECK = "  - {name: Check, check: {path: /api/health, status: 299, within_seconds: 1}, on_failure: %s}\n"
FLAG_NAMES = ["new-share-links", "share-signing-v2"]


def start(scenario: Scenario, *steps: str) -> Rollback:
    return scenario.approve(scenario.propose(HEADER + "".join(steps)))


def logged_loss(run: Rollback) -> str:
    return serialize_log_rows([get_log_queryset(Rollback.objects.all()).get(pk=run.pk)])[0].data_loss
