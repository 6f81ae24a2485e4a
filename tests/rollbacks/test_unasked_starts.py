"""Where nobody else has to agree, to start is to approve: with the losses, the name and the proof that a vote needs."""

from __future__ import annotations

from typing import Any

import pytest

from apps.approvals.rule_lifecycle import make_rule
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import PASSWORD
from tests.approvals.conftest import stale
from tests.rollbacks.conftest import ONLY_HOSTING, Stage

LOSS = "Orders of today are gone."
ALONE = ONLY_HOSTING.replace("[founder, client-success-lead]", "[]").replace("steps:", f"losses: [{LOSS}]\nsteps:")


@pytest.fixture
def free(stage: Stage) -> Stage:
    """The stage where a rule of the organisation asks nobody, and the cause that a plan loses something."""
    make_rule(stage.organisation, by=SYSTEM, said={"name": "P1 starts at once", "severities": ["P1"]})
    return stage


def filled_in(stage: Stage) -> dict[str, str]:
    """Return the form of a proposal."""
    return {"incident": str(stage.incident.pk), "playbook": "only-hosting", "target": str(stage.good.pk)}


def test_on_the_page_the_plan_is_read_first_and_then_started(free: Stage) -> None:
    free.publish(ALONE)
    browser = sign_in(free.rae)
    form = browser.get(f"/rollbacks/new/?incident={free.incident.pk}&playbook=only-hosting")
    assert "start it yourself" in form.content.decode()
    there = browser.post("/rollbacks/new/", filled_in(free))["Location"]
    rollback = Rollback.objects.get()
    assert (there, rollback.state) == (f"/rollbacks/{rollback.pk}/", "awaiting_approval")
    page = browser.get(there).content.decode()
    assert "No approval needed" in page
    assert f"I accept: {LOSS}" in page
    assert "Reject" not in page
    home = browser.get(free.incident.get_absolute_url()).content.decode()
    assert "Ready to start" in home

    stale(browser)
    press = {"decision": "approve", "plan_hash": rollback.plan_hash, "accepts": [LOSS], "confirm": "portal"}
    asked = browser.post(f"{there}approval/", press)["Location"]
    assert asked.startswith("/accounts/reauthenticate/")
    assert browser.post(asked, {"password": PASSWORD})["Location"] == there
    assert browser.get(there).context["given"] == {"accepts": [LOSS], "confirm": "portal", "note": ""}
    assert browser.post(f"{there}approval/", {**press, "accepts": []}).status_code == 422
    assert browser.post(f"{there}approval/", {**press, "confirm": "door"}).status_code == 422
    rollback.refresh_from_db()
    assert rollback.state == "awaiting_approval"
    for _ in range(2):  # pressed twice, started once
        assert browser.post(f"{there}approval/", press)["Location"] == there
    rollback.refresh_from_db()
    assert rollback.state == "queued"
    told = Event.objects.filter(kind__in=["rollback.authorised", "rollback.loss_accepted"])
    assert sorted(told.values_list("text", flat=True)) == [
        f"Rae accepted by name: {LOSS}",
        "Started without approval, by “P1 starts at once”: Roll back portal to v2.30.4",
    ]


def test_a_program_hears_what_to_send_and_starts_nothing_without_it(free: Stage) -> None:
    free.publish(ALONE)
    wanted = {"playbook": "only-hosting", "target": str(free.good.pk)}

    def propose(*scopes: str, **more: Any) -> Any:
        answer = program(free.rae, *scopes).post(
            f"/api/v1/incidents/{free.incident.pk}/rollbacks", {**wanted, **more}, content_type="application/json"
        )
        return answer.status_code, answer.json()

    status, told = propose("write", accepts=[LOSS], confirm="portal")
    assert (status, told["code"], told["needed"]) == (403, "scope_missing", "approve")
    assert "to propose it is to start it" in told["detail"]
    status, told = propose("write", "approve")
    assert (status, told["losses"], told["confirm"]) == (422, [LOSS], "portal")
    status, told = propose("write", "approve", accepts=[LOSS])
    assert (status, told["field"], told["confirm"]) == (422, "confirm", "portal")
    assert not Rollback.objects.exists()
    status, told = propose("write", "approve", accepts=[LOSS], confirm="portal")
    assert (status, told["state"]) == (201, "queued")


def test_only_who_may_propose_there_starts_it_and_nobody_votes(free: Stage) -> None:
    rollback = free.propose(ALONE)
    given = {"plan_hash": rollback.plan_hash, "accepts": [LOSS], "confirm": "portal"}
    with pytest.raises(Forbidden):
        lifecycle.vote(rollback, by=free.mallory, decision="approve", **given)
    votes = f"/api/v1/approvals/{rollback.question_id}/votes"
    answer = program(free.rae).post(votes, {"decision": "approve", **given}, content_type="application/json")
    assert answer.status_code == 403
    assert "Nobody has to approve this" in answer.json()["detail"]
    path = f"/api/v1/rollbacks/{rollback.pk}/approvals"
    body = {"decision": "approve", **given}
    assert program(free.rae, "write").post(path, body, content_type="application/json").status_code == 403
    assert program(free.rae, "approve").post(path, body, content_type="application/json").status_code == 201
    rollback.refresh_from_db()
    assert rollback.state == "queued"
