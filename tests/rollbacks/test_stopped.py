"""A run that has stopped although nothing is undecided about its step goes on as soon as somebody says so."""

from __future__ import annotations

import pytest

from apps.deployments.freezes import lifting
from apps.deployments.models import Freeze
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.restore_guard import hold_after_restore
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.options import choices_of
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import Stage
from tests.rollbacks.test_flags import PUT_BACK
from tests.rollbacks.test_gates import asked, at_its_gate, vote
from tests.rollbacks.test_restored import restore


@pytest.fixture
def kept(stage: Stage) -> Rollback:
    """A run that is given up, and whose flags LaunchDarkly does not turn on again."""
    rollback = stage.approve(stage.propose(PUT_BACK))
    stage.run(rollback, until=lambda run: run.steps.get(position=1).state == "succeeded")
    stage.outside.fault(kind="status", slug="launchdarkly", status=403, times=1)
    return stage.run(rollback)


def offered(stage: Stage, rollback: Rollback, position: int) -> dict[str, str]:
    """Return what may be chosen about a step, by its title."""
    choices = choices_of(rollback, rollback.steps.get(position=position), stage.rae)
    return {choice.name: choice.title for choice in choices if not choice.why_not}


def test_what_could_not_be_put_back_is_tried_again_when_somebody_says_so(stage: Stage, kept: Rollback) -> None:
    assert (kept.state, kept.compensating) == ("needs_operator", True)
    assert offered(stage, kept, 1) == {"retry": "Try again to undo step 1", "cancellation": "Cancel rollback"}
    assert set(offered(stage, kept, 2)) == {"look"}
    page = sign_in(stage.rae).get(f"/rollbacks/{kept.pk}/").content.decode()
    assert "Review step 1" in page
    assert "Step 1 could not be undone" in sign_in(stage.rae).get(f"/rollbacks/{kept.pk}/steps/1/").content.decode()
    with pytest.raises(Refused, match="still goes back"):
        requests.ask_to_skip(kept, 2, by=stage.rae, reason="Forget it")
    requests.retry(kept, 1, by=stage.rae, reason="The token may write again")
    assert stage.run(kept).state == "failed"
    assert kept.steps.get(position=1).compensated


def test_what_cannot_be_put_back_may_stay(stage: Stage, kept: Rollback) -> None:
    lifecycle.cancel(kept, by=stage.rae, reason="The flags stay off")
    kept = stage.run(kept)
    assert kept.state == "cancelled"
    assert "Done: step 1" in kept.reason


def test_after_a_takeover_of_the_database_a_run_goes_on_from_its_gate(stage: Stage) -> None:
    tess = PersonFactory(organisation=stage.organisation, name="Tess", roles=["technical-lead"])
    rollback = at_its_gate(stage)
    restore()
    assert hold_after_restore()
    vote(asked(rollback), tess)
    rollback.refresh_from_db()
    assert rollback.state == "needs_operator"
    assert offered(stage, rollback, 2)["retry"] == "Continue"
    lifting.lift(Freeze.objects.get(), by=SYSTEM)
    requests.retry(rollback, 2, by=stage.rae, reason="Everything is as it stands here")
    assert stage.run(rollback).state == "succeeded"
    with pytest.raises(Refused, match="succeeded"):
        requests.retry(rollback, 2, by=stage.rae, reason="Once more")
