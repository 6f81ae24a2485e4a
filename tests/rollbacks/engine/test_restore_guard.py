"""After the portal's database is restored from a backup, nothing is sent until an operator reviews it."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from typing import Any

import pytest
from django.conf import settings

from apps.deployments.models import Freeze, FreezeSwitch
from apps.rollbacks import lifecycle, tasks
from apps.rollbacks.engine import cluster_identity, restore_guard, worker
from apps.timeline.anchors import writer
from tests.accounts.factories import OrganisationFactory
from tests.rollbacks.support.provider_faults import ONLY_HOSTING, list_attempt_states
from tests.rollbacks.support.restore_guard import EARLIER_CLUSTER_ID, simulate_restore
from tests.support.waiting import wait_until

pytestmark = pytest.mark.core


def guard_creates_freeze() -> bool:
    """Run the restore guard as a worker does and return True if it created a freeze."""
    freeze_count = Freeze.objects.count()
    assert restore_guard.halt_if_restored()
    return Freeze.objects.count() > freeze_count


def append_future_anchor() -> None:
    """Append an anchor for an event that is newer than this database."""
    anchor = json.loads(settings.ANCHOR_FILE.read_text().splitlines()[-1])
    anchor["seq"] += 1000
    with settings.ANCHOR_FILE.open("a") as file:
        file.write(json.dumps(anchor) + "\n")


@contextlib.contextmanager
def unreadable_anchors() -> Iterator[None]:
    """Replace the anchor file with a directory, so that even root cannot read it."""
    settings.ANCHOR_FILE.parent.mkdir(exist_ok=True)
    backup_path = settings.ANCHOR_FILE.with_name("aside")
    if settings.ANCHOR_FILE.exists():
        settings.ANCHOR_FILE.rename(backup_path)
    settings.ANCHOR_FILE.mkdir()
    yield
    settings.ANCHOR_FILE.rmdir()
    if backup_path.exists():
        backup_path.rename(settings.ANCHOR_FILE)


def test_unchanged_database_is_not_frozen(scenario: Any) -> None:
    assert not guard_creates_freeze()
    assert not guard_creates_freeze()
    assert not Freeze.objects.exists()


def test_restore_freezes_all_organisations(scenario: Any) -> None:
    other_organisation = OrganisationFactory(slug="other")
    simulate_restore()
    assert guard_creates_freeze()
    assert FreezeSwitch.objects.get(environment=scenario.environment).frozen
    assert {freeze.organisation_id for freeze in Freeze.objects.all()} == {
        scenario.organisation.pk,
        other_organisation.pk,
    }
    assert "was restored or taken over" in Freeze.objects.all()[0].reason
    assert not guard_creates_freeze()
    assert Freeze.objects.count() == 2


def test_restore_is_detected_from_missing_anchored_event(scenario: Any) -> None:
    assert not guard_creates_freeze()
    assert writer.write_due_anchors()
    assert not guard_creates_freeze()
    append_future_anchor()
    assert guard_creates_freeze()
    assert FreezeSwitch.objects.get(environment=scenario.environment).frozen
    assert not guard_creates_freeze()


def test_restore_is_detected_once_anchors_become_readable(scenario: Any) -> None:
    assert writer.write_due_anchors()
    assert not guard_creates_freeze()
    append_future_anchor()
    with unreadable_anchors():
        assert not restore_guard.halt_if_restored()
        assert not Freeze.objects.exists()
    assert guard_creates_freeze()
    with unreadable_anchors():
        assert not restore_guard.halt_if_restored()
    assert not guard_creates_freeze()  # already handled


def test_cluster_change_is_detected_without_anchors(scenario: Any) -> None:
    simulate_restore()
    with unreadable_anchors():
        restore_guard.halt_if_restored()
    assert FreezeSwitch.objects.get(environment=scenario.environment).frozen


def test_unreadable_anchors_do_not_block_rollbacks(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    monkeypatch.setattr(worker, "list_periodic_tasks", list)
    poll = worker.Poller()
    with unreadable_anchors():
        poll.start()
        try:
            wait_until(lambda: list_attempt_states(rollback) == ["succeeded"], timeout=30, description="the step")
        finally:
            poll.stop()


def test_active_run_needs_operator_after_restore(scenario: Any) -> None:
    rollback = scenario.approve(scenario.propose())
    rollback = scenario.run(rollback, until=lambda run: run.steps.get(position=1).state == "succeeded")
    simulate_restore()
    assert guard_creates_freeze()
    rollback.refresh_from_db()
    assert rollback.state == "needs_operator"
    assert "Compare its data with your providers" in rollback.reason


def test_run_resumed_during_restore_freeze_does_not_need_operator(
    scenario: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    rollback = scenario.approve(scenario.propose())
    lifecycle.pause(rollback, by=scenario.rae, reason="Wait")
    simulate_restore()
    freeze = restore_guard._freeze_all_organisations

    def freeze_and_resume(reason: str) -> None:
        freeze(reason)
        lifecycle.resume(rollback, by=scenario.rae, reason="Compared")

    monkeypatch.setattr(restore_guard, "_freeze_all_organisations", freeze_and_resume)
    assert guard_creates_freeze()
    rollback.refresh_from_db()
    assert rollback.state != "needs_operator"


def test_interrupted_restore_freeze_is_completed_without_duplicates(scenario: Any) -> None:
    simulate_restore()
    restore_guard._freeze_all_organisations(
        restore_guard.RESTORE_MESSAGE.format(
            before=EARLIER_CLUSTER_ID, now=cluster_identity.read_cluster_identity().fingerprint
        )
    )
    assert not guard_creates_freeze()
    assert Freeze.objects.count() == 1


def test_advance_task_waits_for_restore_check(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    poll = worker.Poller()
    monkeypatch.setattr(worker, "ACTIVE_POLLERS", [poll])
    tasks.advance_rollback(str(rollback.pk))
    assert list_attempt_states(rollback) == []
    poll._verify_database()
    tasks.advance_rollback(str(rollback.pk))
    assert list_attempt_states(rollback) == ["succeeded"]
