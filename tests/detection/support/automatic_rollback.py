"""Helpers shared by `test_automatic_rollback.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.approvals.requests import lifecycle
from apps.approvals.requests.ballot import Ballot
from apps.core.clock import database_now
from apps.detection import pre_approvals
from apps.detection.alarms import user_reports
from apps.detection.models import Watch
from apps.detection.monitors import watch_polling
from tests.detection.support.response import respond


def pre_approve(scenario: Any, watch: Watch, approvers: Any = (), *, accepts_unknown_migrations: bool = True) -> Any:
    """Request a pre-approval and approve it as the required approvers. The scenario reports no migrations."""
    pre_approval = pre_approvals.request_approval(
        watch, by=scenario.rae, days=7, every_minutes=60, accepts_unknown_migrations=accepts_unknown_migrations
    )
    for person in approvers or (scenario.ava, scenario.cleo):
        lifecycle.cast_vote(
            pre_approval.approval_request, Ballot("approve", pre_approval.approval_request.content_hash), by=person
        )
    return pre_approval


def poll_watch_now(watch: Watch) -> None:
    """Read the watch's triggers and respond, as a worker does."""
    Watch.objects.filter(pk=watch.pk).update(next_check_at=database_now())
    assert watch_polling.poll_due_watches() == 1
    respond(watch.environment)


def file_reports(scenario: Any, times: int = 2) -> None:
    """File critical user reports."""
    for _ in range(times):
        user_reports.create_report(scenario.environment, by=scenario.rae, critical=True)
