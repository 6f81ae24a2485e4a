"""What people agree to beforehand counts for exactly that, and ends at once."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from django.utils import timezone

from apps.accounts.models import RoleHolding
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.pre_approvals import grant_as_agreed
from apps.communications.models import Update
from apps.communications.updates.auto_rollback_updates import tell_of_automatic_rollbacks
from apps.deployments.freezes import lifecycle as freezes
from apps.detection import pre_approvals, watches
from apps.detection.measuring_rounds import look_at
from apps.detection.models import Proposal, Watch
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden, Refused
from tests.detection.conftest import WATCHED
from tests.detection.test_story import arm, look, report
from tests.racing import racers


@pytest.fixture
def armed(calm: Any, watch: Watch) -> Any:
    return arm(calm, watch)


def again(stage: Any) -> Incident:
    """Return a new incident there."""
    place = {"service": stage.environment.service, "environment": stage.environment}
    return lifecycle.declare(stage.organisation, by=SYSTEM, title="It fails", severity="P1", **place)


def proposed(stage: Any, watch: Watch, agreement: Any) -> Proposal:
    """Return a rollback that a signal has proposed and that could begin by the agreement."""
    incident = again(stage)
    wish, draft = proposals.prepare(
        incident, by=stage.rae, revision=agreement.revision, target=stage.good, inputs={}, by_itself=True
    )
    with transaction.atomic():
        rollback = proposals.propose(wish, draft)
        return Proposal.objects.create(
            organisation=stage.organisation, watch=watch, release=stage.bad, rollback=rollback, agreement=agreement
        )


def test_postgres_lets_nothing_begin_that_was_not_agreed_beforehand(calm: Any, watch: Watch, armed: Any) -> None:
    proposal = proposed(calm, watch, armed)

    def refused(change: Callable[[], Any]) -> str:
        """Return why it does not begin after a change, and take the change back."""
        with transaction.atomic():
            change()
            try:
                pre_approvals.begin(Proposal.objects.get(pk=proposal.pk))
                because = ""
            except Refused as refusal:
                because = refusal.message
            transaction.set_rollback(True)
        return because

    freeze = {"stops": "rollbacks", "scope": "organisation", "reason": "Stop"}
    left = RoleHolding.objects.filter(person=calm.cleo)
    assert (
        refused(lambda: pre_approvals.end(armed, by=calm.ava, because="enough"))
        == "What was agreed beforehand is over."
    )
    assert refused(lambda: freezes.freeze(calm.organisation, by=calm.rae, **freeze)) == "Rollbacks are frozen here."
    assert "could not agree to it any more" in refused(left.delete)
    pre_approvals.begin(proposal)
    proposal.rollback.refresh_from_db()
    assert proposal.rollback.state == "queued"


def test_stakeholders_hear_of_a_rollback_that_began_by_itself(calm: Any, watch: Watch, armed: Any) -> None:
    proposal = proposed(calm, watch, armed)
    assert tell_of_automatic_rollbacks() == 0
    pre_approvals.begin(proposal)
    lifecycle.begin_recovery(proposal.rollback.incident)
    assert [tell_of_automatic_rollbacks(), tell_of_automatic_rollbacks()] == [1, 0]
    assert Update.objects.get(incident=proposal.rollback.incident_id).audience == "stakeholder"


def test_without_the_row_that_covers_it_no_earlier_vote_counts(calm: Any, watch: Watch, armed: Any) -> None:
    proposal = proposed(calm, watch, armed)
    wish, draft = proposals.prepare(again(calm), by=calm.rae, revision=armed.revision, target=calm.good, inputs={})
    another = proposals.propose(wish, draft)
    with pytest.raises(DatabaseError, match="Nobody has agreed to this beforehand"), transaction.atomic():
        grant_as_agreed(another.question, armed.question)
    assert {proposal.rollback.state, another.state} == {"awaiting_approval"}


def test_those_are_asked_who_must_agree_to_a_start_and_it_ends_for_another_revision(calm: Any, watch: Watch) -> None:
    agreement = pre_approvals.ask(watch, by=calm.rae, days=7, every_minutes=60)
    question = agreement.question
    assert [seat.roles for seat in question.seats.all()] == [["founder"], ["client-success-lead"]]
    with pytest.raises(Refused, match="asked about this already"):
        pre_approvals.ask(watch, by=calm.rae, days=7, every_minutes=60)
    with pytest.raises(Forbidden):
        questions.vote(question, by=calm.rae, decision="approve", content_hash=question.content_hash)
    assert pre_approvals.in_force(watch) is None
    for person in (calm.ava, calm.cleo):
        questions.vote(question, by=person, decision="approve", content_hash=question.content_hash)
    assert pre_approvals.in_force(watch) == agreement
    calm.publish(WATCHED.replace("name: Only hosting", "name: Changed"))
    fresh = Watch.objects.select_related("playbook__published", "environment").get(pk=watch.pk)
    assert pre_approvals.in_force(fresh) is None
    report(calm)
    look(watch)
    assert Rollback.objects.get().state == "awaiting_approval"


def test_what_destroys_something_never_begins_by_itself(calm: Any) -> None:
    text = WATCHED.replace("steps:", "losses: [Carts are empty afterwards.]\nsteps:")
    watch = watches.begin(calm.publish(text).playbook, calm.environment, by=calm.rae, severity="P1")
    with pytest.raises(Refused, match="people decide about it each time"):
        pre_approvals.ask(watch, by=calm.rae, days=7, every_minutes=60)


def test_ending_it_and_a_start_never_both_hold(calm: Any, watch: Watch, armed: Any) -> None:
    proposal = proposed(calm, watch, armed)
    with racers(2) as two:
        ended, begun = two.overlapping(
            lambda: pre_approvals.end(armed, by=calm.ava, because="enough"),
            lambda: pre_approvals.begin(Proposal.objects.get(pk=proposal.pk)),
        )
    assert ended
    assert not begun
    proposal.rollback.refresh_from_db()
    assert proposal.rollback.state == "awaiting_approval"


def test_two_workers_at_once_propose_and_begin_it_once(calm: Any, watch: Watch, armed: Any) -> None:
    report(calm)
    Watch.objects.filter(pk=watch.pk).update(look_at=timezone.now() - timedelta(seconds=1))
    with racers(2) as two:
        answers = two.together(lambda: look_at(watch.pk), lambda: look_at(watch.pk))
    assert sorted(answer.value for answer in answers) == [False, True]
    assert Proposal.objects.get().agreement == armed
    assert Rollback.objects.get().state == "queued"
