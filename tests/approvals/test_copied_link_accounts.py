"""An account that was set up through a copied invite link does not count as a second person for its copier."""

import pytest
from django.db import DatabaseError, transaction
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Person, Role, User
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.lifecycle import request_approval
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.getting_started.stages import OnboardingProgress
from apps.people.users import erasure
from apps.people.users.duplicate_accounts import find_duplicates, mark_distinct
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.accounts.support.invite_links import copy_path, get_emailed_path, join
from tests.accounts.support.scim import IdentityProvider
from tests.approvals.support.counting import insert_vote
from tests.approvals.support.second_accounts import approve
from tests.db_snapshots import shared_rows
from tests.support.clients import sign_in


@pytest.fixture
@shared_rows()
def ada(db):
    return PersonFactory(organisation=OrganisationFactory(), name="Ada", roles=["admin", "founder"])


def reload(person):
    return Person.objects.get(pk=person.pk)


def add_by_link(name, *, by, roles=("founder",)):
    """Return an account that joined through a link that `by` copied, and received its roles afterwards."""
    person = lifecycle.add_person(by.organisation, email=f"{name}@example.com", name=name, by=by)
    join(copy_path(person, by))
    for role in Role.objects.filter(organisation=by.organisation, slug__in=roles):
        lifecycle.assign_role(person, role, by=SYSTEM)
    return reload(person)


def request_from(person, kind="rollback.example", **options):
    return request_approval(
        organisation=person.organisation,
        kind=kind,
        title="Change production",
        subject=person,
        requester=person,
        content={},
        rule={"any_of": ["founder"], "needed": 1},
        **options,
    )


def assert_cannot_approve(approval_request, person):
    with pytest.raises(ForbiddenError, match="an administrator can confirm that on the Users page"):
        approve(approval_request, person)
    with pytest.raises(DatabaseError, match="duplicate accounts"), transaction.atomic():
        insert_vote(approval_request, person, approval_request.slots.get())
        ApprovalRequest.objects.filter(pk=approval_request.pk).update(state="granted")


def assert_can_approve(approval_request, person):
    approve(approval_request, person)
    approval_request.refresh_from_db()
    assert approval_request.state == "granted"


@pytest.mark.parametrize("kind", ["rollback.start", "control.change", "playbook.publish", "freeze.lift"])
def test_account_and_its_copier_cannot_approve_for_each_other(ada, kind):
    ben = add_by_link("ben", by=ada)
    assert_cannot_approve(request_from(ada, kind), ben)
    assert_cannot_approve(request_from(ben, kind), ada)


def reassign_address(person, *, by):
    idp = IdentityProvider(by)
    idp.send("delete", f"Users/{person.pk}", status=204)
    idp.create_user(person.email, externalId="newcomer")


@pytest.mark.parametrize("remove_account", [reassign_address, erasure.erase])
def test_copier_cannot_approve_after_removing_the_requesters_account(ada, remove_account):
    ben = add_by_link("ben", by=ada)
    approval_request = request_from(ben)
    remove_account(ben, by=ada)
    assert_cannot_approve(approval_request, reload(ada))


def test_same_mailbox_cannot_approve_after_the_requesters_address_is_reassigned(ada):
    alias = PersonFactory(organisation=ada.organisation, email=ada.email.replace("@", "+2@"), roles=["founder"])
    approval_request = request_from(alias)
    reassign_address(alias, by=ada)
    assert_cannot_approve(approval_request, reload(ada))


def test_accounts_that_trace_back_to_one_copier_are_paired(ada):
    ben, cy = add_by_link("ben", by=ada, roles=["admin", "founder"]), add_by_link("cy", by=ada)
    dee = add_by_link("dee", by=ben)
    for requester, approver in ((ben, cy), (ada, dee), (cy, dee)):
        assert_cannot_approve(request_from(requester), approver)
    assert_can_approve(request_from(PersonFactory(organisation=ada.organisation)), ben)


def test_account_copied_by_an_involved_user_is_not_independent(ada):
    requester = PersonFactory(organisation=ada.organisation)
    approval_request = request_from(requester, involvement_by_person={str(ada.pk): "filed a user report"})
    assert_cannot_approve(approval_request, add_by_link("ben", by=ada))


def test_verifying_the_email_address_ends_the_pairing_and_the_old_sessions(ada):
    ben = add_by_link("ben", by=ada)
    assert "Send verification email" in sign_in(ada).get(f"/people/{ben.pk}/").content.decode()
    copier_browser, path = sign_in(ben), get_emailed_path(ben)
    sign_in(ben).post(path, {"password": "another long password"})
    assert copier_browser.get("/profile/").status_code == 302
    assert Client().get(path).status_code == 404
    assert not User.objects.get(pk=ben.user_id).is_email_unverified
    assert_can_approve(request_from(reload(ada)), ben)


@pytest.mark.parametrize(("is_confirmed", "state"), [(False, "void"), (True, "open")])
def test_verifying_withdraws_requests_that_the_copier_may_have_made(ada, is_confirmed, state):
    ben = add_by_link("ben", by=ada)
    if is_confirmed:
        mark_distinct(ben, ada, by=SYSTEM)
    approval_request = request_from(reload(ben))
    sign_in(ben).post(get_emailed_path(ben), {"password": "another long password"})
    approval_request.refresh_from_db()
    assert approval_request.state == state


def test_first_administrator_confirms_the_first_approver_alone(ada):
    ben, cy = add_by_link("ben", by=ada), add_by_link("cy", by=ada)
    assert not OnboardingProgress(ada).has_approver
    assert OnboardingProgress(ada).unconfirmed_ids == {ben.pk, cy.pk}
    response = sign_in(ada).post(f"/people/{ben.pk}/mark-distinct/", {"other": ada.pk, "next": "/start/"})
    assert response["Location"] == "/start/"
    assert OnboardingProgress(ada).has_approver
    assert OnboardingProgress(ada).unconfirmed_ids == {cy.pk}
    assert_can_approve(request_from(ada), ben)

    # Ben now counts as a second person, so the next confirmation needs his approval.
    assert mark_distinct(cy, ada, by=reload(ada))
    assert_can_approve(ApprovalRequest.objects.get(kind="control.change"), ben)
    assert not find_duplicates(ada.organisation_id)


def test_administrator_cannot_confirm_alone_by_hiding_other_approvers(ada):
    ben, fay = add_by_link("ben", by=ada), PersonFactory(organisation=ada.organisation, name="Ada", roles=["founder"])
    with pytest.raises(ApplicationError) as same_name:
        mark_distinct(ben, ada, by=reload(ada))
    lifecycle.deactivate_person(fay, by=ada)
    with pytest.raises(ApplicationError) as deactivated:
        mark_distinct(ben, ada, by=reload(ada))
    assert (same_name.value.code, deactivated.value.code) == ("nobody_else", "others_removed")
