"""The page, API and command for unreviewed changes."""

from __future__ import annotations

from io import StringIO

import pytest
from django.core.management import call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts.models import Role, RoleAssignment
from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.approver_preview import PreviewQuery, build_preview
from apps.approvals.baseline import review
from apps.approvals.control_changes import describe_recent_changes
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.views import describe_effect_on
from apps.core.exceptions import ForbiddenError
from apps.deployments.services import lifecycle as services
from apps.portal.monitoring import doctor
from apps.providers.connections import lifecycle as connections
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

WAIVER = {"name": "Staging waiver", "kinds": ["rollback.start"], "environment_kinds": ["staging"]}


@pytest.fixture
def admin(db):
    return PersonFactory(name="Ada", roles=["admin"])


@pytest.fixture
def approver(admin):
    return PersonFactory(organisation=admin.organisation, name="Carl", roles=["incident-commander"])


def add_staging(admin, hosting=None):
    hosting = hosting or ConnectionFactory(organisation=admin.organisation)
    service = ServiceFactory(organisation=admin.organisation)
    return services.create_environment(
        service, by=admin, name="staging", kind="staging", connections={"hosting": hosting}
    )


def test_editors_are_told_only_about_their_own_subjects_changes(admin, approver):
    create_rule(admin.organisation, by=SYSTEM, rule_input=WAIVER)
    reviewed_hosting, hosting = ConnectionFactory.create_batch(2, organisation=admin.organisation)
    reviewed_staging = add_staging(admin, reviewed_hosting)
    approve_configuration()
    staging = add_staging(admin, hosting)

    assert "Staging waiver" in describe_effect_on(admin, staging.pk)
    assert "Staging waiver" in describe_effect_on(admin, hosting.pk)
    assert describe_effect_on(admin, reviewed_staging.pk) == describe_effect_on(admin, reviewed_hosting.pk) == ""


def test_page_names_the_suspended_waiver_and_a_review_is_no_weakening(admin, approver):
    create_rule(admin.organisation, by=SYSTEM, rule_input=WAIVER)
    query = PreviewQuery(environment=add_staging(admin))
    assert build_preview(admin.organisation, query).policy_decision.awaits_review
    browser = sign_in(admin)
    page = browser.get("/unreviewed-changes/")
    assert "The waiver “Staging waiver” does not cover" in page.text
    assert browser.post("/unreviewed-changes/reviews/", {"changes_hash": "old"}).status_code == 409

    browser.post("/unreviewed-changes/reviews/", {"changes_hash": page.context["summary"].changes_hash})
    pending = ApprovalRequest.objects.get(state="open")
    assert pending.url in browser.get("/unreviewed-changes/").text
    cast_vote(pending, Ballot("approve", pending.content_hash), by=approver)

    assert "No unreviewed changes" in browser.get("/unreviewed-changes/").text
    assert build_preview(admin.organisation, query).policy_decision.needs_no_approval
    assert describe_recent_changes(admin.organisation_id, FULL_VISIBILITY) == []
    assert not Event.objects.filter(kind="control.changed").exists()


def test_shared_connection_is_one_item_and_queries_are_constant(admin, approver):
    hosting = ConnectionFactory(organisation=admin.organisation)
    counts = []
    for project, added in (("prj_2", 1), ("prj_3", 4)):
        for _ in range(added):
            add_staging(admin, hosting)
        approve_configuration()
        connections.update(hosting, by=admin, settings={"project_id": project})
        with CaptureQueriesContext(connection) as queries:
            [item] = review.build_summary(admin.organisation).items
        counts.append(len(queries))
    assert "from prj_2 to prj_3" in str(item.group)
    assert (item.last_edit.actor_name, counts[0]) == ("Ada", counts[1])


def test_api_request_is_withdrawn_after_the_operator_approves(admin, approver):
    add_staging(admin)
    client = make_api_client(admin, "write")
    body = {"changes_hash": client.get("/api/v1/unreviewed-changes").json()["changes_hash"]}
    response = client.post("/api/v1/unreviewed-changes/reviews", body, content_type="application/json")
    assert (response.status_code, response.json()["waits_for"][0]["approvers"]) == (202, "Carl")
    assert review.withdraw_outdated_reviews() == 0

    output = StringIO()
    call_command("baseline", organisation=admin.organisation.slug, stdout=output)
    call_command("baseline", organisation=admin.organisation.slug, approve=output.getvalue().split()[-1], stdout=output)

    assert review.withdraw_outdated_reviews() == 1


def test_own_waiver_is_listed_only_once_there_is_a_colleague(admin):
    create_rule(admin.organisation, by=admin, rule_input=WAIVER)
    assert (review.list_reviewable(admin.organisation), list(doctor.organisations.check_waivers())) == ([], [])
    PersonFactory(organisation=admin.organisation, roles=["founder"])
    [finding] = doctor.organisations.check_waivers()
    assert "Staging waiver" in finding.text
    assert "Waivers that only one user saw" in sign_in(admin).get("/unreviewed-changes/").text


def test_preview_and_denial_name_an_unreviewed_role(team):
    member = PersonFactory(organisation=team.organisation, roles=["stakeholder"])
    RoleAssignment.objects.create(organisation=team.organisation, person=member, role=Role.objects.get(slug="founder"))
    create_rule(team.organisation, by=SYSTEM, rule_input={"name": "F", "kinds": ["freeze.lift"], "all_of": ["founder"]})
    [slot] = build_preview(team.organisation, PreviewQuery(kind="freeze.lift")).slots
    assert [candidate.person for candidate in slot.candidates if not candidate.can_vote] == [member]
    pending = team.request_approval()
    with pytest.raises(ForbiddenError, match="reviewed your role"):
        cast_vote(pending, Ballot("approve", pending.content_hash), by=member)
