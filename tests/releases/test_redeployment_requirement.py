"""Whether a fix needs approval after a rollback, and how a team of one or two gets it."""

import pytest
from django.urls import reverse

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Organisation, Role
from apps.approvals import rule_lifecycle
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.redeployment_requirement import remove_requirement
from apps.deployments.models import Environment
from apps.people.roles.changes import change_role
from apps.people.sign_in import first_administrator
from apps.releases.overview import summarize_environments
from apps.releases.tracking import get_active_pin
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory
from tests.errors import raises_code
from tests.releases.support.builds import COMMIT, FIRST, deploy, deploy_old, roll_back
from tests.releases.support.redeploy import CAUSE, cast_vote, request_redeploy
from tests.releases.support.release_verdicts import _every_release_has_a_plan, check_gate
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

__all__ = ["_every_release_has_a_plan"]

PAGE = "/services/shop/production/redeployments/"
FIX_RULE = {"name": "Approve fixes", "kinds": ["deployment.redeploy"], "any_of": ["technical-lead"]}


@pytest.fixture
@shared_rows()
def shop(db):
    """An environment in which v1.1.0 was rolled back."""
    environment = EnvironmentFactory(service__slug="shop")
    target = deploy_old(environment)
    roll_back(deploy(environment, FIRST), target)
    environment.refresh_from_db()
    return environment


@pytest.fixture
@shared_rows()
def open_shop(shop):
    Organisation.objects.filter(pk=shop.organisation_id).update(requires_redeployment_approval=False)
    return shop


@pytest.fixture
@shared_rows()
def owner(shop):
    return PersonFactory(organisation=shop.organisation, roles=["admin", "incident-commander"])


@pytest.fixture
@shared_rows()
def colleague(shop):
    return PersonFactory(organisation=shop.organisation, roles=["technical-lead"])


def test_set_up_creates_an_organisation_without_the_requirement(db):
    secret = first_administrator.create_link().rstrip("/").rpartition("/")[2]
    first_administrator.set_up(
        secret, slug="shop", organisation="Shop", time_zone="UTC", email="a@shop.example", name="A", password="x" * 20
    )
    assert not Organisation.objects.get().requires_redeployment_approval


def test_gate_blocks_only_the_rolled_back_release(open_shop):
    for name in ("v1.1.0", "1.1.0", "refs/tags/v1.1.0", COMMIT, COMMIT[:7], FIRST):
        assert "by RB-7" in check_gate(open_shop, name), name
    assert "by RB-7" in check_gate(open_shop, "v1.1.1", COMMIT)
    assert check_gate(open_shop, "v1.1.1", "f" * 40) == check_gate(open_shop, "v1.0.0") == ""


def test_pages_offer_no_request_that_is_not_needed(open_shop, owner, colleague):
    browser = sign_in(owner)
    assert PAGE not in browser.get("/services/shop/").text
    assert 'name="root_cause"' not in browser.get(PAGE).text
    assert 'id="blocked-releases"' not in browser.get(reverse("freezes:list")).text
    assert not summarize_environments(Environment.objects.filter(pk=open_shop.pk))[0].is_blocked_only_by_gate
    with raises_code("not_pinned"):
        request_redeploy(open_shop, owner)


def test_registered_fix_goes_live_where_no_host_reports_releases(open_shop):
    deploy(open_shop, FIRST)
    assert open_shop.live.version == "v1.0.0"
    fix = deploy(open_shop, "", "v1.1.1", "f" * 40)
    assert (open_shop.live, get_active_pin(open_shop)) == (fix, None)
    assert "by RB-7" in check_gate(open_shop, "v1.1.0")


def test_rule_requires_approval_until_a_second_user_retires_it(open_shop, owner, colleague):
    rule = rule_lifecycle.create_rule(open_shop.organisation, by=owner, rule_input=FIX_RULE)
    rule_lifecycle.retire_rule(rule, by=owner)
    assert PAGE in check_gate(open_shop)
    cast_vote(ApprovalRequest.objects.get(kind="control.change"), colleague)
    assert check_gate(open_shop) == ""


def test_unreviewed_edits_do_not_remove_a_rules_requirement(open_shop):
    rule_input = {**FIX_RULE, "environment_kinds": ["production"]}
    rule = rule_lifecycle.create_rule(open_shop.organisation, by=SYSTEM, rule_input=rule_input)
    Rule.objects.filter(pk=rule.pk).update(active=False)
    Environment.objects.filter(pk=open_shop.pk).update(kind="staging")
    open_shop.refresh_from_db()
    assert PAGE in check_gate(open_shop)


def test_rule_for_other_environments_requires_nothing(open_shop):
    rule_input = {**FIX_RULE, "environment_kinds": ["staging"]}
    rule_lifecycle.create_rule(open_shop.organisation, by=SYSTEM, rule_input=rule_input)
    assert check_gate(open_shop) == ""


def test_removing_the_requirement_needs_a_second_user(shop, owner, colleague):
    browser = sign_in(owner)
    path = reverse("rules:remove_redeployment_requirement")
    assert path in browser.get("/rules/").text
    browser.post(path)
    assert PAGE in check_gate(shop)
    cast_vote(ApprovalRequest.objects.get(kind="control.change"), colleague)
    assert check_gate(shop) == ""


def test_removing_the_colleague_does_not_remove_the_requirement(shop, owner, colleague):
    deactivate_person(colleague, by=owner)
    with raises_code("others_removed"):
        remove_requirement(shop.organisation, by=owner)


def test_self_approval_grants_a_request_by_api(shop, owner):
    enable_break_glass(shop.organisation, covers_fix=False)
    path = "/api/v1/services/shop/environments/production/redeployments"
    body = {"version": "v3", **CAUSE}
    pipeline = make_api_client(owner, "read", "write")
    assert pipeline.post(path, body, content_type="application/json").status_code == 403
    client = make_api_client(owner, "read", "write", "approve")
    assert client.post(path, body, content_type="application/json").json()["state"] == "granted"
    assert check_gate(shop, "v3") == ""
    assert Event.objects.get(kind="deployment.redeployment_allowed").details["version"] == "v3"


def test_self_approval_replaces_a_request_to_a_former_colleague(shop, owner, colleague):
    enable_break_glass(shop.organisation, covers_fix=False)
    request_redeploy(shop, owner)
    deactivate_person(colleague, by=SYSTEM)
    assert request_redeploy(shop, owner).state == "granted"


def test_break_glass_grants_a_request_that_no_one_could_approve(shop, owner, colleague):
    enable_break_glass(shop.organisation)
    deactivate_person(colleague, by=owner)
    page = sign_in(owner).post(PAGE, {"version": "v3", **CAUSE}, follow=True)
    approval_request = ApprovalRequest.objects.get(kind="deployment.redeploy")
    assert f"/approvals/{approval_request.pk}/break-glass/" in page.text
    use_break_glass(approval_request, owner)
    assert check_gate(shop, "v3") == ""


def test_break_glass_without_the_fix_option_grants_nothing(shop, owner, colleague):
    enable_break_glass(shop.organisation, covers_fix=False)
    with raises_code("break_glass_refused"):
        use_break_glass(request_redeploy(shop, owner), owner)
    deactivate_person(colleague, by=owner)
    page = sign_in(owner).get(PAGE).text
    assert 'name="root_cause"' not in page
    assert "reactivate that user" in page
    with raises_code("nobody_else"):
        request_redeploy(shop, owner, "v4")


def test_taking_approval_from_every_role_grants_no_request(shop, owner, colleague):
    for role in Role.objects.filter(organisation=shop.organisation, permission_codes__contains=["approve"]):
        remaining = [code for code in role.permission_codes if not code.startswith("approve")]
        change_role(role, name=role.name, duties=role.duties, permission_codes=remaining, by=owner)
    with raises_code("nobody_else"):
        request_redeploy(shop, owner)

    enable_break_glass(shop.organisation)
    approval_request = request_redeploy(shop, owner)
    assert PAGE in check_gate(shop, "v3")
    use_break_glass(approval_request, owner)
    assert check_gate(shop, "v3") == ""
