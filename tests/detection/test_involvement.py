"""Whoever brought about what a signal proposes does not also agree to it: one of those who do is somebody else."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from django.test import Client

from apps.accounts.access import tokens
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle as questions
from apps.deployments import lifecycle as deployments
from apps.detection import conflict_of_interest, pre_approvals, user_reports, watches
from apps.detection.models import Watch
from apps.detection.trigger import Seen
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.definition.guidance import Trigger
from apps.providers.connections import credentials
from apps.providers.connections import lifecycle as connections
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import PersonFactory
from tests.detection.conftest import WATCHED
from tests.detection.test_story import arm, look

ONE = WATCHED.replace("all_of: [founder, client-success-lead]", "any_of: [founder]")


def reported(stage: Any, watch: Watch, by: Any) -> Rollback:
    """Let one person report twice, and return what is proposed then."""
    for _ in range(2):
        user_reports.take(stage.environment, by=by, critical=True)
    look(watch)
    return Rollback.objects.get()


def agree(rollback: Rollback, person: Any) -> None:
    lifecycle.vote(rollback, by=person, decision="approve", plan_hash=rollback.plan_hash)


def test_whoever_reports_does_not_also_agree(calm: Any) -> None:
    watch = watches.begin(calm.publish(ONE).playbook, calm.environment, by=calm.rae, severity="P1")
    rollback = reported(calm, watch, calm.ava)
    because = "You reported it, so somebody else must approve."
    assert because in sign_in(calm.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    path, body = f"/api/v1/rollbacks/{rollback.pk}/approvals", {"decision": "approve", "plan_hash": rollback.plan_hash}
    answer = program(calm.ava).post(path, body, content_type="application/json")
    assert (answer.status_code, answer.json()["detail"]) == (403, because)
    assert questions.waiting_for(calm.ava) == []
    with pytest.raises(DatabaseError, match="Only people who brought this about"), transaction.atomic():
        Question.objects.filter(pk=rollback.question_id).update(state="granted")
    with pytest.raises(DatabaseError, match="keeps who brought it about"), transaction.atomic():
        Question.objects.filter(pk=rollback.question_id).update(involved=[])

    other = PersonFactory(organisation=calm.organisation, name="Otto", roles=["founder"])
    page = sign_in(other).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Ava reported it. Somebody else must approve too, unless Rae plans it again." in page
    agree(rollback, other)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_who_plans_it_again_is_a_person_who_asks(calm: Any) -> None:
    watch = watches.begin(calm.publish(ONE).playbook, calm.environment, by=calm.rae, severity="P1")
    rollback = reported(calm, watch, calm.ava)
    agree(proposals.plan_again(rollback, *proposals.prepare_again(rollback, by=calm.rae)), calm.ava)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_of_two_who_agree_one_may_have_reported_it(calm: Any, watch: Watch) -> None:
    rollback = reported(calm, watch, calm.ava)
    agree(rollback, calm.ava)
    agree(rollback, calm.cleo)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_two_who_reported_it_are_not_enough(calm: Any, watch: Watch) -> None:
    user_reports.take(calm.environment, by=calm.cleo, critical=True)
    rollback = reported(calm, watch, calm.ava)
    agree(rollback, calm.cleo)
    with pytest.raises(Forbidden, match="You reported it"):
        agree(rollback, calm.ava)


def test_changing_what_is_measured_and_publishing_alone_count_too(calm: Any, watch: Watch) -> None:
    admin = PersonFactory(organisation=calm.organisation, name="Ada", roles=["admin", "founder"])
    draft = playbooks.draft(calm.organisation, by=admin, content=WATCHED.replace("Only hosting", "Only the hosting"))
    playbooks.publish(draft, by=admin, comment="Shorter")
    seen = Seen("It fails", database_now())

    def causes(trigger: Trigger) -> dict[str, str]:
        now = Watch.objects.select_related("playbook__published", "environment").get(pk=watch.pk)
        return conflict_of_interest.causes_of(now, trigger, seen)

    fails = Trigger(signal="health_check_failures", above=2)
    rae = {str(calm.rae.pk): "turned on its automatic proposal"}
    assert causes(fails) == {str(admin.pk): "published its playbook alone"} | rae
    ava, cleo = (PersonFactory(organisation=calm.organisation, roles=["admin"]) for _ in range(2))
    deployments.change_environment(calm.environment, by=ava, public_url=f"{calm.environment.public_url}/nowhere")
    source = calm.environment.connections.get(role="flags").connection
    connections.replace_credentials(source, by=cleo, credentials=credentials.access(source).credentials)
    read = replace(fails, use="flags.errors")
    assert causes(fails)[str(ava.pk)] == "changed what is measured"
    assert str(cleo.pk) not in causes(fails)
    assert causes(read)[str(cleo.pk)] == "changed what is measured"
    assert str(ava.pk) not in causes(Trigger(signal="user_reports", above=2))


def test_a_programs_reports_are_those_of_who_made_its_token(calm: Any, watch: Watch) -> None:
    admin = PersonFactory(organisation=calm.organisation, name="Ada", roles=["admin"])
    _, secret = tokens.create_token(calm.organisation, by=admin, person=None, name="Help desk", scopes=["write"])
    desk = Client(headers={"Authorization": f"Bearer {secret}"})
    about = {"service": "portal", "environment": calm.environment.name, "critical": True}
    answer = desk.post("/api/v1/user-reports", about, content_type="application/json")
    assert answer.status_code == 201, answer.json()
    seen = Seen("", database_now() - timedelta(seconds=1))
    found = conflict_of_interest.causes_of(watch, Trigger(signal="critical_reports", above=1), seen)
    assert found[str(admin.pk)] == "reported it"


def test_what_was_agreed_beforehand_counts_only_with_somebody_else(calm: Any, watch: Watch) -> None:
    arm(calm, watch)
    user_reports.take(calm.environment, by=calm.cleo, critical=True)
    rollback = reported(calm, watch, calm.ava)
    assert rollback.state == "awaiting_approval"
    told = " ".join(rollback.incident.events.values_list("text", flat=True))
    assert "Whoever agreed beforehand has brought this about" in told
    assert pre_approvals.in_force(watch) is not None, "the next time others may report it"
