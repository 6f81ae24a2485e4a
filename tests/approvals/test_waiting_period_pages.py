"""Pages do not offer a control change that the waiting period after a removal would refuse."""

import re

import pytest
from django.urls import reverse

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Organisation
from apps.approvals.models import Rule
from apps.providers.models import Connection
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import end_waiting_period
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in


@pytest.fixture
def admin(db):
    """An administrator who has just deactivated the only other approver."""
    admin = PersonFactory(roles=["admin"])
    deactivate_person(PersonFactory(organisation=admin.organisation, roles=["founder"]), by=admin)
    return admin


def is_enabled(page, label):
    return any("disabled" not in attributes for attributes in re.findall(f"<button([^>]*)>{label}</button>", page))


def test_buttons_wait_until_the_period_ends(admin):
    Organisation.objects.update(requires_redeployment_approval=True)
    Rule.objects.create(organisation=admin.organisation, name="CTO", required_approvers={"all_of": ["cto"]})
    connection = ConnectionFactory(organisation=admin.organisation)
    Connection.objects.update(base_url="https://moved.example")
    urls_by_label = {
        "Release credentials": reverse("providers:connection", args=[connection.pk]),
        "Retire rule": "/rules/",
        "Adopt defaults": "/rules/",
        "(?:Request review|Approve changes)": reverse("rules:unreviewed_changes"),
    }
    browser = sign_in(admin)
    for label, url in urls_by_label.items():
        page = browser.get(url).text
        assert not is_enabled(page, label), label
        assert "reactivate that user" in page

    end_waiting_period()
    for label, url in urls_by_label.items():
        assert is_enabled(browser.get(url).text, label), label


def test_sensitive_roles_wait_for_a_second_approver(admin):
    member = PersonFactory(organisation=admin.organisation, roles=["auditor"])
    urls = (reverse("people:new_person"), reverse("people:person", args=[member.pk]))
    browser = sign_in(admin)
    for url in urls:
        page = browser.get(url).text
        assert 'value="founder"' not in page
        assert 'value="stakeholder"' in page
        assert "reactivate that user" in page

    PersonFactory(organisation=admin.organisation, roles=["cto"])
    for url in urls:
        assert 'value="founder"' in browser.get(url).text
