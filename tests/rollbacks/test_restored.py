"""A database that is an older copy of itself sends nothing before people have looked."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from typing import Any

import pytest
from django.conf import settings

from apps.deployments.models import Freeze, FreezeSwitch
from apps.rollbacks import lifecycle, tasks
from apps.rollbacks.engine import restore_guard, worker
from apps.rollbacks.models import Ground
from apps.timeline.anchors import writer
from tests.accounts.factories import OrganisationFactory
from tests.instance.watching import eventually
from tests.rollbacks.test_outside import ONLY_HOSTING, attempts

EARLIER = "7000000000000000000/00000001"


def restore() -> None:
    """Let the rows say what they said before the cluster came to the timeline it has now."""
    Ground.objects.update_or_create(pk=1, defaults={"stands_on": EARLIER})


def is_held() -> bool:
    """Ask as a worker does, and say whether that froze anything anew."""
    before = Freeze.objects.count()
    assert restore_guard.hold_after_restore()
    return Freeze.objects.count() > before


def anchor_what_this_copy_lacks() -> None:
    """Anchor something that was recorded after the copy was made."""
    line = json.loads(settings.ANCHOR_FILE.read_text().splitlines()[-1])
    line["seq"] += 1000
    with settings.ANCHOR_FILE.open("a") as file:
        file.write(json.dumps(line) + "\n")


@contextlib.contextmanager
def unreadable_anchors() -> Iterator[None]:
    """Let the file be something that not even root can read."""
    settings.ANCHOR_FILE.parent.mkdir(exist_ok=True)
    aside = settings.ANCHOR_FILE.with_name("aside")
    if settings.ANCHOR_FILE.exists():
        settings.ANCHOR_FILE.rename(aside)
    settings.ANCHOR_FILE.mkdir()
    yield
    settings.ANCHOR_FILE.rmdir()
    if aside.exists():
        aside.rename(settings.ANCHOR_FILE)


def test_the_same_database_is_left_alone(stage: Any) -> None:
    assert not is_held()
    assert not is_held()
    assert not Freeze.objects.exists()


def test_after_a_restore_rollbacks_are_frozen_everywhere(stage: Any) -> None:
    other = OrganisationFactory(slug="other")
    restore()
    assert is_held()
    assert FreezeSwitch.objects.get(environment=stage.environment).frozen
    assert {freeze.organisation_id for freeze in Freeze.objects.all()} == {stage.organisation.pk, other.pk}
    assert "was restored or taken over" in Freeze.objects.all()[0].reason
    assert not is_held()
    assert Freeze.objects.count() == 2


def test_a_copy_that_lacks_what_was_anchored_is_noticed_too(stage: Any) -> None:
    assert not is_held()
    assert writer.anchor_due()
    assert not is_held()
    anchor_what_this_copy_lacks()
    assert is_held()
    assert FreezeSwitch.objects.get(environment=stage.environment).frozen
    assert not is_held()


def test_a_copy_whose_anchors_cannot_be_read_yet_is_noticed_when_they_can(stage: Any) -> None:
    assert writer.anchor_due()
    assert not is_held()
    anchor_what_this_copy_lacks()
    with unreadable_anchors():
        assert not restore_guard.hold_after_restore()
        assert not Freeze.objects.exists()
    assert is_held()
    with unreadable_anchors():
        assert not restore_guard.hold_after_restore()
    assert not is_held()  # people have looked at it already


def test_another_cluster_is_noticed_without_any_anchor(stage: Any) -> None:
    restore()
    with unreadable_anchors():
        restore_guard.hold_after_restore()
    assert FreezeSwitch.objects.get(environment=stage.environment).frozen


def test_anchors_that_cannot_be_read_stop_no_rollback(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rollback = stage.approve(stage.propose(ONLY_HOSTING))
    monkeypatch.setattr(worker, "PERIODIC_TASKS", [])
    poll = worker.Poll()
    with unreadable_anchors():
        poll.start()
        try:
            eventually(lambda: attempts(rollback) == ["succeeded"], within=30, what="the step")
        finally:
            poll.stop()


def test_a_run_under_way_waits_for_a_person_after_a_restore(stage: Any) -> None:
    rollback = stage.approve(stage.propose())
    rollback = stage.run(rollback, until=lambda run: run.steps.get(position=1).state == "succeeded")
    restore()
    assert is_held()
    rollback.refresh_from_db()
    assert rollback.state == "needs_operator"
    assert "Compare the providers" in rollback.reason


def test_what_people_resume_while_everything_is_being_frozen_is_not_asked_about(
    stage: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    rollback = stage.approve(stage.propose())
    lifecycle.pause(rollback, by=stage.rae, reason="Wait")
    restore()
    freeze = restore_guard._freeze

    def freeze_and_resume(reason: str) -> None:
        freeze(reason)
        lifecycle.resume(rollback, by=stage.rae, reason="Compared")

    monkeypatch.setattr(restore_guard, "_freeze", freeze_and_resume)
    assert is_held()
    rollback.refresh_from_db()
    assert rollback.state != "needs_operator"


def test_what_a_worker_that_died_left_half_done_is_done_by_the_next(stage: Any) -> None:
    restore()
    restore_guard._freeze(restore_guard.REASON.format(before=EARLIER, now=restore_guard._cluster()))
    assert not is_held()
    assert Freeze.objects.count() == 1


def test_a_hint_waits_until_the_poll_knows_the_database(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rollback = stage.approve(stage.propose(ONLY_HOSTING))
    poll = worker.Poll()
    monkeypatch.setattr(worker, "RUNNING", [poll])
    tasks.advance_rollback(str(rollback.pk))
    assert attempts(rollback) == []
    poll._stand()
    tasks.advance_rollback(str(rollback.pk))
    assert attempts(rollback) == ["succeeded"]
