"""One run changes an environment at a time: the next is agreed on meanwhile, and a run that only watches gives way."""

from __future__ import annotations

import pytest
from django.db import DatabaseError

from apps.rollbacks import environment_queue
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from tests.rollbacks.conftest import ONLY_HOSTING, Stage
from tests.rollbacks.test_flags import FLAGS_ONLY

WATCHED = (
    ONLY_HOSTING
    + "  - {name: It goes on answering, check: {path: /api/health, holds_minutes: 15, within_seconds: 600}}\n"
)


def test_a_run_that_only_watches_gives_way_with_what_it_has_seen(stage: Stage) -> None:
    watching = stage.approve(stage.propose(WATCHED))
    stage.run(watching, until=lambda run: bool(run.steps.get(position=2).holding))
    stage.incident.refresh_from_db()  # with what is live now
    following = stage.approve(stage.propose(ONLY_HOSTING, target=stage.bad))
    assert stage.run(following).state == "succeeded"
    watching.refresh_from_db()
    assert watching.state == "superseded"
    assert f"{following.reference} began while it watched. “It goes on answering” had held for" in watching.reason
    assert [step.state for step in watching.steps.all()] == ["succeeded", "skipped"]


def test_a_run_that_still_changes_something_gives_way_to_no_other(stage: Stage) -> None:
    rollback = stage.approve(stage.propose(WATCHED))
    assert environment_queue.ahead_of(rollback) == []
    stage.outside.fault(kind="reset_before", slug="vercel")
    stage.run(rollback, until=lambda run: run.attempts.filter(state="ambiguous").exists())
    assert not environment_queue.only_watches(rollback)
    with pytest.raises(DatabaseError, match="gives way to no other"):
        Rollback.objects.filter(pk=rollback.pk).update(state="superseded")


def test_what_is_agreed_on_meanwhile_waits_for_its_turn_and_begins_only_as_planned(stage: Stage) -> None:
    first = stage.approve(stage.propose(FLAGS_ONLY))
    second, third = (stage.approve(one) for one in [stage.propose(ONLY_HOSTING), stage.propose(WATCHED)])
    loop.advance(second.pk)
    second.refresh_from_db()
    assert (second.state, third.state) == ("queued", "queued")
    assert [stage.run(run).state for run in (first, second, third)] == ["succeeded", "succeeded", "cancelled"]
    assert "Production has changed while it waited. Nothing was changed by this run." in third.reason
