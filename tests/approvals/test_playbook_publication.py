"""Approval of playbook publication."""

from __future__ import annotations

from argparse import Namespace
from typing import Any
from unittest.mock import Mock, patch

import pytest

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Role
from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.approvals.control_changes import describe_recent_changes
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.people.roles.changes import set_grant
from apps.playbooks import lifecycle
from apps.playbooks.lifecycle import review
from apps.playbooks.models import Revision
from apps.timeline.audit_log import SYSTEM
from rollback_portal.client.api_client import UsageError
from rollback_portal.client.rollbacks import approve
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import ServiceFactory
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

TEXT = """
version: 1
slug: shop
name: Shop rollback
approvals: {any_of: [incident-commander]}
steps:
  - {name: Look at the shop, human: Open it and say what you see.}
"""


@pytest.fixture
@shared_rows()
def team(db: None) -> Any:
    return OrganisationFactory()


@pytest.fixture
@shared_rows()
def hanna(team: Any) -> Any:
    """The playbook's author, a reliability partner."""
    return PersonFactory(organisation=team, name="Hanna", roles=["reliability-partner"])


@pytest.fixture
def ines(team: Any) -> Any:
    """The CTO, who approves publication."""
    return PersonFactory(organisation=team, name="Ines", roles=["cto"])


@pytest.fixture
def rule(team: Any, ines: Any) -> Rule:
    """A rule that requires the CTO's approval to publish a playbook."""
    return Rule.objects.create(
        organisation=team, name="Two for a playbook", kinds=["playbook.publish"], required_approvers={"all_of": ["cto"]}
    )


@pytest.fixture
def draft(team: Any, hanna: Any) -> Revision:
    return lifecycle.create_draft(team, by=hanna, content=TEXT)


def get_state(draft: Revision) -> str:
    """Read the revision's current state from the database."""
    return Revision.objects.values_list("state", flat=True).get(pk=draft.pk)


def test_publishes_immediately_without_rule(draft: Revision, hanna: Any) -> None:
    lifecycle.publish(draft, by=hanna, comment="First")
    assert get_state(draft) == "published"
    assert not ApprovalRequest.objects.exists()


def test_rule_defers_publication_until_approved(draft: Revision, hanna: Any, ines: Any, rule: Rule) -> None:
    lifecycle.publish(draft, by=hanna, comment="First")
    assert get_state(draft) == "draft"
    approval_request = review.get_open_requests(draft).get()
    assert approval_request.rule["because"] == "CTO must approve: required by “Two for a playbook” at any severity."
    with raises_code("already_asked"):
        lifecycle.publish(draft, by=hanna, comment="Again")
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=ines)
    assert get_state(draft) == "published"
    draft.refresh_from_db()
    assert (draft.published_by, draft.comment) == (hanna, "First")


def test_editing_draft_withdraws_approval_request(draft: Revision, hanna: Any, ines: Any, rule: Rule) -> None:
    lifecycle.publish(draft, by=hanna, comment="First")
    approval_request = review.get_open_requests(draft).get()
    lifecycle.revise(draft, by=hanna, content=TEXT.replace("any_of: [incident-commander]", "all_of: []"), edits=0)
    with raises_code("decided"):
        questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=ines)
    assert get_state(draft) == "draft"


def test_publication_fails_without_eligible_approver(draft: Revision, hanna: Any, ines: Any, rule: Rule) -> None:
    ines.active = False
    ines.save()
    with raises_code("nobody_else"):
        lifecycle.publish(draft, by=hanna, comment="First")


def test_api_returns_202_while_approval_is_pending(draft: Revision, hanna: Any, rule: Rule) -> None:
    client = make_api_client(hanna)
    response = client.post(
        f"/api/v1/playbooks/shop/revisions/{draft.number}/publication", {"comment": "First"}, "application/json"
    )
    assert response.status_code == 202, response.content
    assert response.json()["approval"] == str(review.get_open_requests(draft).get().pk)
    assert response.json()["state"] == "draft"


def test_page_shows_required_approval(draft: Revision, hanna: Any, rule: Rule) -> None:
    browser = sign_in(hanna)
    form_data = {"comment": "First", "reason": "The team is still small."}
    assert "Request review of revision" in browser.get(f"/playbooks/shop/revisions/{draft.number}/").content.decode()
    response = browser.post(f"/playbooks/shop/revisions/{draft.number}/publication/", form_data, follow=True)
    assert "will be published once approved" in response.content.decode()
    page = browser.get(f"/playbooks/shop/revisions/{draft.number}/").content.decode()
    assert "required by “Two for a playbook”" in page
    assert "Publish revision" not in page


@pytest.mark.parametrize(
    "approvals_yaml",
    [
        "{all_of: []}",
        "{any_of: [technical-lead]}",
        "{any_of: [incident-commander], by_severity: {P2: {all_of: []}}}",
    ],
)
def test_weakening_playbook_approvals_requires_second_approver(
    draft: Revision, hanna: Any, ines: Any, approvals_yaml: str
) -> None:
    lifecycle.publish(draft, by=hanna, comment="First")
    weaker = TEXT.replace("{any_of: [incident-commander]}", approvals_yaml)
    new_draft = lifecycle.revise(lifecycle.restore(draft, by=hanna), by=hanna, content=weaker, edits=0)
    lifecycle.publish(new_draft, by=hanna, comment="For tonight")
    assert get_state(new_draft) == "draft"
    approval_request = review.get_open_requests(new_draft).get()
    assert "runs require fewer or different approvers" in get_facts(approval_request)[1].text
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=ines)
    assert get_state(new_draft) == "published"
    [description] = describe_recent_changes(new_draft.organisation_id, FULL_VISIBILITY)
    assert description == f"{approval_request.title}: Hanna, approved by Ines"
    [redacted] = describe_recent_changes(new_draft.organisation_id, Visibility())
    assert approval_request.title not in redacted
    assert redacted.endswith("Hanna, approved by Ines")


def test_scoped_approver_counts_as_second_approver(draft: Revision, hanna: Any, team: Any) -> None:
    auditor = Role.objects.get(organisation=team, slug="auditor")
    set_grant(auditor, ServiceFactory(organisation=team), permission_codes=["approve"], by=SYSTEM)
    PersonFactory(organisation=team, roles=["auditor"])
    weaker = lifecycle.revise(
        draft, by=hanna, content=TEXT.replace("any_of: [incident-commander]", "all_of: []"), edits=0
    )
    lifecycle.publish(weaker, by=hanna, comment="For tonight")
    assert get_state(weaker) == "draft"


def test_new_playbook_without_approvals_requires_second_approver(hanna: Any, ines: Any, team: Any) -> None:
    text = TEXT.replace("slug: shop", "slug: shop-tonight").replace("any_of: [incident-commander]", "all_of: []")
    new_draft = lifecycle.create_draft(team, by=hanna, content=text)
    lifecycle.publish(new_draft, by=hanna, comment="For tonight")
    assert get_state(new_draft) == "draft"


def test_removing_the_other_approvers_does_not_allow_weakening_alone(draft: Revision, team: Any, ines: Any) -> None:
    admin = PersonFactory(organisation=team, roles=["admin"])
    for approver in (draft.created_by, ines):
        deactivate_person(approver, by=admin)
    lifecycle.publish(draft, by=admin, comment="Weakens nothing")
    weaker = TEXT.replace("any_of: [incident-commander]", "all_of: []")
    weaker_draft = lifecycle.create_draft(team, by=admin, content=weaker)
    with raises_code("others_removed"):
        lifecycle.publish(weaker_draft, by=admin, comment="For tonight")
    assert (get_state(draft), get_state(weaker_draft)) == ("published", "draft")


def test_sole_approver_can_weaken_a_playbook(hanna: Any, team: Any) -> None:
    weaker = TEXT.replace("any_of: [incident-commander]", "all_of: []")
    weaker_draft = lifecycle.create_draft(team, by=hanna, content=weaker)
    lifecycle.publish(weaker_draft, by=hanna, comment="Team of one")
    assert get_state(weaker_draft) == "published"


def test_no_vote_is_offered_without_the_diff(draft: Revision, hanna: Any, ines: Any, rule: Rule) -> None:
    lifecycle.publish(draft, by=hanna, comment="First")
    client = make_api_client(ines)
    pending_requests = client.get("/api/v1/approvals").json()["items"]
    with pytest.raises(UsageError, match="only in the portal"):
        approve(Mock(paginate=lambda path: pending_requests), Namespace(rollback=None))

    request_id = pending_requests[0]["id"]
    with patch("apps.playbooks.permissions.may_read", return_value=False):
        assert "data-approve" not in sign_in(ines).get(f"/approvals/{request_id}/").text
        vote_url = f"/api/v1/approvals/{request_id}/votes"
        assert client.post(vote_url, {"decision": "approve"}, content_type="application/json").status_code == 403
