"""What a small team is told about a playbook's reviewers and default approvers."""

import pytest
from django.urls import reverse

from apps.playbooks import lifecycle
from apps.playbooks.library import render_markdown
from apps.playbooks.lifecycle.review import request_review
from apps.runbook_import.importer import import_document
from apps.runbook_import.line_report import LineOutcome
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.errors import raises_code
from tests.support.clients import sign_in

pytestmark = pytest.mark.django_db

PLAYBOOK = "version: 1\nslug: shop\nname: Shop\nsteps: [{name: Look at the shop, human: Open it.}]\n"


@pytest.mark.parametrize("colleague_roles", [["founder"], ["founder", "cto"]])
def test_review_needs_a_different_user_for_each_role(colleague_roles):
    author = PersonFactory(roles=["admin"])
    PersonFactory(organisation=author.organisation, roles=colleague_roles)
    draft = lifecycle.create_draft(author.organisation, by=author, content=f"{PLAYBOOK}reviewers: [founder, cto]")
    assert sign_in(author).get("/playbooks/shop/revisions/1/").context["submission_blocker"]
    with raises_code("nobody_else"):
        request_review(draft, draft.playbook, by=author)

    PersonFactory(organisation=author.organisation, roles=["cto"])
    assert request_review(draft, draft.playbook, by=author).state == "open"


@pytest.mark.parametrize("is_legacy", [False, True])
def test_default_approvers_are_described_as_they_apply(is_legacy):
    author = PersonFactory(organisation=OrganisationFactory(has_legacy_approval_defaults=is_legacy), roles=["admin"])
    draft = lifecycle.create_draft(author.organisation, by=author, content=PLAYBOOK)
    editor = sign_in(author).get(reverse("playbooks:section", args=["shop", "agreement"])).text
    markdown = render_markdown(draft)

    assert ("Any other approver" in editor) != is_legacy
    assert ("Any other approver" in markdown) != is_legacy
    assert ("Incident Commander" in markdown) == is_legacy
    assert {entry.outcome for entry in import_document(markdown.encode()).entries} == {LineOutcome.UNDERSTOOD}
