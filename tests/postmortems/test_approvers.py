"""The rollback log, the change report, the evidence and the post-mortem name the same approvers."""

import csv
import json

import pytest
from django.urls import reverse

from apps.approvals.requests.vote_withdrawal import withdraw_vote
from apps.incidents import lifecycle as incidents
from apps.metrics.segregation_of_duties.bundle import iter_rollback_files
from apps.metrics.segregation_of_duties.report import build_changes
from apps.postmortems import lifecycle
from apps.postmortems.approvals import add_approvals
from apps.postmortems.document import export_markdown
from apps.postmortems.history import IncidentHistory
from apps.postmortems.public_version import SECTIONS, render_public_document
from apps.postmortems.timeline_selection import list_candidates
from apps.rollbacks import proposals
from apps.rollbacks.interventions import requests
from apps.rollbacks.outcomes import load_approvals
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import fleet, scenario, stuck_rollback
from tests.rollbacks.support.step_approvals import (
    HOTFIX_PLAYBOOK,
    get_step_approval_request,
    is_awaiting_step_approval,
    vote,
)
from tests.support.clients import make_api_client, sign_in

__all__ = ["fleet", "scenario", "stuck_rollback"]

pytestmark = pytest.mark.django_db(transaction=True)

REASON = "=1+1 is what checkout returns"


def get_log_row(person):
    [row] = make_api_client(person).get("/api/v1/rollback-log").json()["items"]
    return row


def start_postmortem(team):
    incidents.resolve(team.incident, by=team.rae, anyway=True)
    return lifecycle.start(team.incident, by=team.rae)


def test_approvers_of_a_step_are_named_once_it_is_approved(scenario):
    tess, theo, pat = (
        PersonFactory(organisation=scenario.organisation, name=name, roles=[role])
        for name, role in (("Tess", "technical-lead"), ("Theo", "technical-lead"), ("Pat", "reliability-partner"))
    )
    revision = scenario.publish(HOTFIX_PLAYBOOK)
    proposal = proposals.prepare(
        scenario.incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={}, request_reason=REASON
    )
    run = scenario.run(scenario.approve(proposals.propose(*proposal)), until=is_awaiting_step_approval)
    gate = get_step_approval_request(run)
    vote(gate, theo)
    assert get_log_row(scenario.rae)["approved_by"] == "Ava, Cleo"
    withdraw_vote(gate.votes.get(), by=theo)
    vote(gate, tess)
    vote(gate, pat)
    assert scenario.run(run).state == "succeeded"

    row = get_log_row(scenario.rae)
    assert (row["approved_by"], row["request_reason"]) == ("Ava, Cleo, Tess, Pat", REASON)
    header, cells = csv.reader(sign_in(scenario.rae).get("/rollbacks/log/?format=csv").text.splitlines())
    assert (header[-1], cells[-2:]) == ("request_reason", ["Ava, Cleo, Tess, Pat", f"'{REASON}"])
    [change] = build_changes(run.organisation, [run])
    assert [vote.person.name for vote in change.votes] == ["Ava", "Cleo", "Tess", "Pat"]

    postmortem = start_postmortem(scenario)
    incident, revision = postmortem.incident, postmortem.latest_revision
    text = export_markdown(incident, revision)
    assert f"Approved by Ava and Cleo: {run.approval_request.title}" in text
    assert f"Approved by Tess and Pat: {gate.title}" in text
    assert text.count("Approved") == 2
    editor = sign_in(scenario.rae).get(reverse("postmortems:edit", args=[incident.pk]))
    approvals = [entry.text for entry in editor.context["entries"] if entry.text.startswith("Approved")]
    assert f"Approved by Ava and Cleo: {run.approval_request.title}" in approvals
    assert {entry.seq for entry in editor.context["entries"]} == {event.seq for event in list_candidates(incident)}
    lifecycle.review(postmortem, by=tess, number=1)
    assert export_markdown(incident, revision) == text
    assert REASON not in render_public_document(incident, revision, SECTIONS)
    earlier_review = Event(details={"number": 1})
    assert add_approvals(IncidentHistory(incident, earlier_review), []) == []


def test_approver_of_a_skip_is_named_and_in_the_evidence(scenario, stuck_rollback):
    skip = requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Done at the host")
    for person in (scenario.ava, scenario.cleo)[: skip.slots.count()]:
        vote(skip, person)
    approvals = load_approvals([stuck_rollback])[stuck_rollback.pk]
    assert [approval.request for approval in approvals] == [stuck_rollback.approval_request, skip]
    assert get_log_row(scenario.rae)["approved_by"] == "Ava, Cleo"
    _, votes_file, _ = iter_rollback_files(stuck_rollback)
    assert [request["kind"] for request in json.loads(b"".join(votes_file.chunks))] == ["rollback.start", skip.kind]


def test_coordinated_rollback_has_one_approval_in_the_postmortem(fleet):
    group = fleet.run(fleet.approve(fleet.propose([fleet.eu, fleet.us])))
    postmortem = start_postmortem(fleet)
    text = export_markdown(postmortem.incident, postmortem.latest_revision)
    assert f"Approved by Ava and Cleo: {group.title}" in text
    assert text.count("Approved") == 1
