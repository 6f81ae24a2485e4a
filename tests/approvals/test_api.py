"""The responses of the approval request API."""

from __future__ import annotations

import pytest

from apps.approvals.models import ApprovalRequest
from tests.approvals.conftest import Team
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core


def test_pending_request_is_listed_with_its_required_roles(team: Team) -> None:
    approval_request = team.request_approval(escalation_policy=[{"minutes": 5, "roles": ["technical-lead"]}])

    (listed,) = make_api_client(team.ava).get("/api/v1/approvals").json()["items"]

    assert (listed["id"], listed["state"], listed["requester"]) == (str(approval_request.pk), "open", team.rae.email)
    assert listed["required"] == [{"role": "founder", "needed": 1}, {"role": "client-success-lead", "needed": 1}]
    assert [(level["roles"], level["reached_at"]) for level in listed["escalation_policy"]] == [
        (["technical-lead"], None)
    ]


def test_vote_response_lists_the_vote(team: Team) -> None:
    path = f"/api/v1/approvals/{team.request_approval().pk}/votes"

    response = make_api_client(team.ava, "approve").post(path, {"decision": "approve"}, "application/json")

    assert response.status_code == 201
    (vote,) = response.json()["given"]
    assert (vote["person"], vote["role"], vote["decision"]) == (team.ava.email, "founder", "approve")


def test_reminder_response_names_the_pending_roles(team: Team) -> None:
    approval_request = team.request_approval({"all_of": ["founder"]})
    path = f"/api/v1/approvals/{approval_request.pk}/reminders"

    response = make_api_client(team.rae, "write").post(path, {}, "application/json")

    assert response.status_code == 201
    assert (response.json()["missing"], response.json()["approval"]) == ("Founder", str(approval_request.pk))


def test_requester_confirms_a_request_made_in_chat(team: Team) -> None:
    approval_request = team.request_approval()
    ApprovalRequest.objects.filter(pk=approval_request.pk).update(needs_confirmation=True)

    response = make_api_client(team.rae, "write").post(f"/api/v1/approvals/{approval_request.pk}/confirmation")

    assert (response.status_code, response.json()["needs_confirmation"]) == (201, False)
