"""Who can advance the baseline, and what an approval adds to it."""

from __future__ import annotations

import hashlib

import pytest
from django.db import DatabaseError, connection, transaction

from apps.accounts import lifecycle
from apps.accounts.models import Person, Role, RoleAssignment, Substitute
from apps.approvals.baseline import review
from apps.approvals.baseline.advancing import advance
from apps.approvals.baseline.entries import load_changes
from apps.approvals.baseline.unreviewed import list_unconfirmed_waivers, list_unreviewed_changes
from apps.approvals.models import ApprovalRequest, Baseline, BaselineEntry, Rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.approvals.requests.lifecycle import cast_vote, request_approval
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.rules.evaluation import evaluate_policy
from apps.core.exceptions import ForbiddenError
from apps.deployments.services import lifecycle as services
from apps.people.roles import changes
from apps.people.users.duplicate_accounts import find_duplicates, mark_distinct
from apps.providers.connections import lifecycle as connections
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.core

WAIVER = {"name": "Waiver", "kinds": ["rollback.start"]}


@pytest.fixture
@shared_rows()
def admin(db):
    return PersonFactory(name="Ada", roles=["admin"])


@pytest.fixture
@shared_rows()
def approver(admin):
    return PersonFactory(organisation=admin.organisation, name="Carl", roles=["incident-commander"])


def add_staging(admin):
    hosting = ConnectionFactory(organisation=admin.organisation)
    service = ServiceFactory(organisation=admin.organisation)
    return services.create_environment(
        service, by=admin, name="staging", kind="staging", connections={"hosting": hosting}
    )


def list_unreviewed_kinds(person):
    return [change.kind for change in list_unreviewed_changes(person.organisation_id)]


def request_review(person):
    changes_hash = review.hash_changes(review.list_reviewable(person.organisation))
    return review.request_review(person.organisation, by=person, changes_hash=changes_hash)


def approve(person):
    approval_request = ApprovalRequest.objects.get(state="open")
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)
    return approval_request


def request_vote(requester, role, **options):
    organisation = requester.organisation
    return request_approval(
        organisation=organisation,
        kind="test",
        title="Do it",
        subject=organisation,
        requester=requester,
        content={},
        rule={"all_of": [role]},
        **options,
    )


def test_team_of_one_has_nothing_to_review_when_a_colleague_joins(admin):
    add_staging(admin)
    create_rule(admin.organisation, by=admin, rule_input=WAIVER)
    colleague = PersonFactory(organisation=admin.organisation, roles=["stakeholder"])
    lifecycle.assign_role(colleague, Role.objects.get(slug="founder"), by=admin)

    assert load_changes(admin.organisation_id) == []
    assert [entry.live["name"] for entry in list_unconfirmed_waivers(admin.organisation_id)] == ["Waiver"]


def test_sole_approver_with_a_colleague_cannot_extend_a_waiver_alone(admin, approver):
    lifecycle.assign_role(approver, Role.objects.get(slug="admin"), by=SYSTEM)
    approver = Person.objects.get(pk=approver.pk)
    add_staging(approver)
    assert list_unreviewed_kinds(admin) == ["connection", "names"]
    with raises_code("nobody_else"):
        request_review(approver)

    request_review(admin)
    approve(approver)

    assert list_unreviewed_kinds(admin) == []


def test_review_approves_only_what_it_listed(admin, approver):
    hosting = add_staging(admin).connections.get().connection
    request_review(admin)
    connections.update(hosting, by=admin, settings={"project_id": "prj_other"})

    approval_request = approve(approver)

    assert "prj_1" in " ".join(fact.text for fact in get_facts(approval_request))
    [change] = list_unreviewed_changes(admin.organisation_id)
    assert (change.approved["settings"], change.live["settings"]["project_id"]) == (
        {"project_id": "prj_1"},
        "prj_other",
    )


def test_overtaken_review_does_not_restore_older_content(admin, approver):
    hosting = add_staging(admin).connections.get().connection
    request_review(admin)
    connections.update(hosting, by=SYSTEM, settings={"project_id": "prj_other"})

    approve(approver)

    assert load_changes(admin.organisation_id) == []


def test_approved_waiver_needs_no_review_of_what_it_covers(admin, approver):
    covered, other = add_staging(admin), add_staging(admin)
    create_rule(admin.organisation, by=admin, rule_input={**WAIVER, "service": covered.service.slug})

    approve(approver)

    assert {change.subject_id for change in list_unreviewed_changes(admin.organisation_id)} == {other.pk}
    assert list_unconfirmed_waivers(admin.organisation_id) == []


def test_approver_for_one_service_is_not_shown_another(admin):
    own_service, role = ServiceFactory(organisation=admin.organisation), Role.objects.get(slug="auditor")
    changes.set_grant(role, own_service, permission_codes=["approve"], by=SYSTEM)
    PersonFactory(organisation=admin.organisation, roles=[role.slug])
    hidden = add_staging(admin)
    with raises_code("nobody_else"):
        request_review(admin)

    create_rule(admin.organisation, by=admin, rule_input=WAIVER)

    assert hidden.service.name not in str(get_facts(ApprovalRequest.objects.get()))


def test_approved_move_of_a_connection_needs_no_review(admin, approver, provider_simulators):
    hosting = add_staging(admin).connections.get().connection
    approve_configuration()
    connections.update(hosting, by=admin, base_url=provider_simulators.get_url("vercel"))
    assert list_unreviewed_kinds(admin) == ["connection"]

    approve(approver)

    assert list_unreviewed_kinds(admin) == []


@pytest.mark.parametrize("scoped", [False, True])
def test_role_assignment_is_stale_once_the_role_has_grown(admin, approver, scoped):
    role = changes.create_role(admin.organisation, name="Keeper", permission_codes=["see", "freeze"], by=admin)
    lifecycle.assign_role(PersonFactory(organisation=admin.organisation), role, by=admin)
    if scoped:
        changes.set_grant(
            role,
            ServiceFactory(organisation=admin.organisation),
            permission_codes=["see_internal", "approve"],
            by=admin,
        )
    else:
        changes.change_role(role, name="Keeper", duties="", permission_codes=["see", "administer"], by=admin)

    with raises_code("stale_plan"):
        approve(approver)
    assert not role.assignments.exists()


def test_permission_request_is_stale_once_the_role_has_another_member(admin, approver):
    role = Role.objects.get(slug="stakeholder")
    PersonFactory(organisation=admin.organisation, roles=[role.slug])
    changes.change_role(role, name=role.name, duties="", permission_codes=["see", "see_internal", "approve"], by=admin)
    lifecycle.assign_role(PersonFactory(organisation=admin.organisation), role, by=admin)

    with raises_code("stale_plan"):
        approve(approver)


def test_approved_permission_covers_the_members_that_needed_no_approval(admin, approver):
    role, member = Role.objects.get(slug="stakeholder"), PersonFactory(organisation=admin.organisation, name="Sam")
    lifecycle.assign_role(member, role, by=admin)
    assert list_unreviewed_kinds(admin) == []
    changes.change_role(role, name=role.name, duties="", permission_codes=["see", "see_internal", "approve"], by=admin)

    assert "Sam" in " ".join(fact.text for fact in get_facts(approve(approver)))

    request_vote(admin, role.slug)
    assert approve(Person.objects.get(pk=member.pk)).votes.exists()


def test_unreviewed_approver_can_neither_vote_nor_review_their_own_role(admin, approver):
    newcomer = PersonFactory(organisation=admin.organisation, roles=["auditor"])
    lifecycle.create_assignment(newcomer, Role.objects.get(slug="founder"), admin)  # as if a check were missing
    request_review(admin)

    with pytest.raises(ForbiddenError):
        approve(newcomer)
    with connection.cursor() as cursor:
        cursor.execute("SELECT r.person_id FROM approvals_question q, permitted_role_assignments(q) r")
        assert cursor.fetchall() == [(approver.pk,)]

    approve(approver)
    request_vote(admin, "founder")
    assert approve(newcomer).votes.exists()


def test_revoked_role_does_not_return_with_its_approval(admin, approver):
    founder, role = PersonFactory(organisation=admin.organisation, roles=["founder"]), Role.objects.get(slug="founder")
    lifecycle.revoke_role(founder, role, by=admin)
    assert list_unreviewed_kinds(admin) == []

    RoleAssignment.objects.create(organisation=admin.organisation, person=founder, role=role)

    assert list_unreviewed_kinds(admin) == ["member"]


def test_unreviewed_backup_approver_gets_no_slot(admin, approver):
    Substitute.objects.create(organisation=admin.organisation, role=Role.objects.get(slug="cto"), person=approver)

    assert request_vote(admin, "cto", due_minutes=5).slots.get().substitutes == []


@pytest.mark.parametrize(
    "edit",
    [
        {"active": False},
        {"required_approvers": {}},
        {"required_approvers": {"all_of": ["founder"]}},
        {"severities": ["P3"]},
    ],
)
def test_unreviewed_rule_edit_removes_no_approver(admin, approver, edit):
    environment = EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation))
    create_rule(admin.organisation, by=SYSTEM, rule_input={"name": "CTO", "all_of": ["cto"]})

    Rule.objects.update(**edit)

    decision = evaluate_policy(admin.organisation, kind="rollback.start", severity="P1", environment=environment)
    assert "cto" in decision.required_approvers["all_of"]
    assert decision.awaits_review


def test_suspected_duplicates_stay_paired_after_a_rename(admin):
    twin = PersonFactory(organisation=admin.organisation, name="Ada")

    lifecycle.change_details(twin, name="Duty Lead", time_zone="", by=twin)
    twin.save()  # a stale instance cannot clear it either
    Person.objects.update(former_duplicates=[])
    Person.objects.filter(pk=twin.pk).update(name="Someone else")

    assert find_duplicates(admin.organisation_id)[admin.pk, twin.pk] == "had the same name or mailbox"
    mark_distinct(admin, twin, by=SYSTEM)
    assert find_duplicates(admin.organisation_id) == {}


# --- Postgres -------------------------------------------------------------------------------------------------------


def test_baselines_form_an_immutable_hash_chain(admin, approver):
    with connection.cursor() as cursor:
        cursor.execute("SELECT number, changes::text, hash FROM approvals_baseline ORDER BY number")
        rows = cursor.fetchall()
    previous_hash = ""
    for expected_number, (number, text, stored_hash) in enumerate(rows, start=1):
        assert (number, stored_hash) == (expected_number, hashlib.sha256((previous_hash + text).encode()).hexdigest())
        previous_hash = stored_hash
    assert len(rows) >= 3

    entry = BaselineEntry.objects.values("organisation_id", "baseline_id", "kind", "subject_id", "content").first()
    for write in (
        lambda: Baseline.objects.update(changes=[]),
        lambda: BaselineEntry.objects.update(content=["approve"]),
        lambda: BaselineEntry.objects.all().delete(),
        lambda: BaselineEntry.objects.create(**entry, part="other"),
    ):
        with pytest.raises(DatabaseError, match="immutable"), transaction.atomic():
            write()


def test_database_advances_the_baseline_only_by_the_approved_difference(admin, approver):
    add_staging(admin)
    request_review(admin)
    approval_request = ApprovalRequest.objects.get()
    add_staging(admin)

    def assert_rejected(message, authority, **options):
        with pytest.raises(DatabaseError, match=message), transaction.atomic():
            advance(admin.organisation_id, load_changes(admin.organisation_id), authority, **options)

    assert_rejected("only the first baseline", "upgrade")
    assert_rejected("Another user must approve", "sole_approver", person=admin)
    assert_rejected("No approver under the previous baseline", "approval", approval_request=approval_request)
    approve(approver)
    assert_rejected("differs from what was approved", "approval", approval_request=approval_request)
