"""A user limited to one service learns nothing about, and cannot affect, the incident and runs of another."""

from __future__ import annotations

from urllib.parse import unquote

import pytest
from django.urls import reverse

from apps.accounts.models import Role
from apps.accounts.permission_codes import CHECK_OFF_ITEMS
from apps.accounts.permissions import get_visibility
from apps.checklists.models import Item
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.core.exceptions import ForbiddenError
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle import corrections, merging
from apps.people.roles.changes import create_role, set_grant
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.checklists import open_checklist
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.planning.plan_types import load_plan
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.fleet import get_member
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

READ = ["see", "see_internal"]


def create_user(fleet, environment, permission_codes):
    """Return a user with these permissions in the environment's service only. Their role's slug is "owner"."""
    role = create_role(fleet.organisation, name="Owner", by=SYSTEM)
    set_grant(role, environment.service, permission_codes=permission_codes, by=SYSTEM)
    return PersonFactory(organisation=fleet.organisation, roles=[role.slug])


def propose_alone(fleet, environment):
    target = environment.deployments.filter(good=True).latest("deployed_at")
    options = {"revision": fleet.revision, "target": target, "inputs": {}, "environment": environment}
    return proposals.propose(*proposals.prepare(fleet.incident, by=fleet.rae, **options))


def mark_target_as_bad(fleet, run):
    url, body = f"/api/v1/deployments/{run.target_id}/status", {"good": False, "reason": "Leaks card numbers"}
    assert make_api_client(fleet.rae).post(url, body, content_type="application/json").status_code == 201


def post(person, group, action, **body):
    url = f"/api/v1/rollback-groups/{group.pk}/{action}"
    return make_api_client(person).post(url, body, content_type="application/json")


@pytest.fixture
@shared_setup
def group(fleet):
    """A group that rolled back the API in the EU and then failed in the US."""
    group = fleet.approve(fleet.propose([fleet.eu], [fleet.us]))
    fleet.reject_changes(fleet.us)
    return fleet.run(group)


@pytest.fixture
@shared_setup
def eu_run(fleet):
    return propose_alone(fleet, fleet.eu)


@pytest.fixture
@shared_setup
def web_run(fleet):
    return propose_alone(fleet, fleet.web)


@pytest.fixture
@shared_setup
def outdated_group(fleet):
    """A proposed group whose target in the EU has since been marked as bad."""
    group = fleet.propose([fleet.eu], [fleet.web])
    mark_target_as_bad(fleet, get_member(group, fleet.eu))
    return group


def test_title_of_hidden_incident_is_not_shown_with_its_run(fleet, group):
    run = get_member(group, fleet.us)
    viewer = create_user(fleet, fleet.eu, READ)
    urls_with_title = [
        f"/search/?q={run.reference}",
        "/rollbacks/",
        "/rollbacks/log/?format=csv",
        f"/rollbacks/{run.pk}/",
        f"/rollbacks/{run.pk}/steps/1/",
        group.get_absolute_url(),
        f"/api/v1/search?q={run.reference}",
        "/api/v1/rollback-log",
        "/api/v1/rollback-log?format=csv",
    ]
    other_urls = [
        "/",
        "/services/api/",
        f"/rollbacks/{run.pk}/progress/",
        f"/api/v1/rollbacks/{run.pk}",
        f"/api/v1/rollback-groups/{group.pk}",
    ]

    def list_urls_showing_title(person, urls):
        browser, api = sign_in(person), make_api_client(person)
        responses = {url: (api if url.startswith("/api/") else browser).get(url) for url in urls}
        assert [url for url, response in responses.items() if response.status_code != 200] == []
        return [url for url, response in responses.items() if fleet.incident.title in unquote(response.getvalue())]

    assert list_urls_showing_title(fleet.rae, urls_with_title) == urls_with_title
    assert list_urls_showing_title(viewer, [*urls_with_title, *other_urls]) == []


def test_run_pages_link_to_the_incident_only_for_those_who_can_open_it(fleet, group):
    run = get_member(group, fleet.us)
    pages = [subject.get_absolute_url() for subject in (run, get_member(group, fleet.eu), group)]
    urls = [*pages, *(f"{page}progress/" for page in pages), f"{pages[1]}actions/"]
    viewer = create_user(fleet, fleet.eu, [*READ, "propose"])

    def list_urls_containing(text, person):
        browser = sign_in(person)
        responses = {url: browser.get(url) for url in urls}
        assert {response.status_code for response in responses.values()} == {200}
        return [url for url, response in responses.items() if text in response.content.decode()]

    forward_url = reverse("rollbacks:roll_forward", args=[fleet.eu.pk])
    assert list_urls_containing(str(fleet.incident.pk), fleet.rae) == urls
    assert list_urls_containing(str(fleet.incident.pk), viewer) == []
    assert list_urls_containing(forward_url, viewer) == [pages[1], f"{pages[1]}actions/"]
    form = sign_in(viewer).get(forward_url, follow=True)
    assert (form.status_code, form.context["kind"]) == (200, "forward")
    assert fleet.incident.title not in form.text
    set_grant(Role.objects.get(slug="owner"), fleet.web.service, permission_codes=["see"], by=SYSTEM)
    assert str(fleet.incident.pk) in sign_in(viewer).get(forward_url).url


def test_hidden_title_cannot_be_guessed_by_searching(fleet, eu_run):
    viewer = create_user(fleet, fleet.eu, READ)
    link = eu_run.get_absolute_url().encode()
    for path in ("/search/", "/rollbacks/"):
        assert link in sign_in(fleet.rae).get(path, {"q": "checkout"}).content
        assert link not in sign_in(viewer).get(path, {"q": "checkout"}).content
        assert link in sign_in(viewer).get(path, {"q": "api"}).content


def test_approval_message_names_the_incident_only_to_its_viewers(fleet, eu_run):
    message = ApprovalMessage([eu_run.approval_request])
    approver = create_user(fleet, fleet.eu, [*READ, "approve"])
    assert fleet.incident.title in message.render(get_visibility(fleet.ava))
    assert fleet.incident.title not in message.render(get_visibility(approver))


def test_plan_holds_only_the_values_that_its_message_uses(scenario):
    text = ONLY_HOSTING + '  - {name: Tell, use: chat.post, with: {text: "Back to {target.version}."}}\n'
    assert load_plan(scenario.propose(text))["steps"][-1]["values"] == {"target.version": scenario.good.version}


def test_unstaffed_item_is_not_assigned_to_a_commander_who_cannot_see_the_run(fleet, eu_run):
    role = create_role(fleet.organisation, name="Web team", permission_codes=[CHECK_OFF_ITEMS], by=SYSTEM)
    set_grant(role, fleet.web.service, permission_codes=READ, by=SYSTEM)
    eu_run.incident.commander = PersonFactory(organisation=fleet.organisation, roles=[role.slug])
    open_checklist(eu_run, "Tasks", [{"text": "Plan a drill.", "role": "reliability-partner"}])
    assert Item.objects.get(checklist__title="Tasks").owner == fleet.rae


def merge_worse_duplicate(fleet, person):
    duplicate = incidents.declare(
        fleet.organisation, by=fleet.rae, title="Same", severity="P1", service=fleet.web.service, environment=fleet.web
    )
    incidents.set_privacy_risk(duplicate, by=fleet.rae, at_risk=True)
    merging.merge(duplicate, fleet.incident, by=person)


REASSESSMENTS = {
    "severity": lambda fleet, person: incidents.change_severity(fleet.incident, by=person, severity="P3"),
    "privacy": lambda fleet, person: incidents.set_privacy_risk(fleet.incident, by=person, at_risk=True),
    "visibility": lambda fleet, person: corrections.correct(fleet.incident, by=person, externally_visible=True),
    "users": lambda fleet, person: corrections.correct(fleet.incident, by=person, affected_users_percent=80),
    "merge": merge_worse_duplicate,
}


@pytest.mark.parametrize("reassess", REASSESSMENTS.values(), ids=REASSESSMENTS)
def test_reassessment_needs_permission_in_every_environment_with_an_unfinished_run(fleet, eu_run, web_run, reassess):
    lead = create_user(fleet, fleet.web, [*READ, "declare"])
    with pytest.raises(ForbiddenError):
        reassess(fleet, lead)
    assert corrections.correct(fleet.incident, by=lead, summary="Other fields can change.").summary
    lifecycle.cancel(eu_run, by=fleet.rae, reason="Not needed")
    reassess(fleet, lead)


def test_resolving_cannot_cancel_the_waiting_stages_of_a_hidden_service(fleet):
    lead = create_user(fleet, fleet.web, [*READ, "declare"])
    group = fleet.propose()
    with pytest.raises(ForbiddenError):
        incidents.resolve(fleet.incident, by=lead, anyway=True)
    fleet.vote(group, fleet.ava, "reject", note="Not needed")
    assert incidents.resolve(fleet.incident, by=lead, anyway=True).resolved_at


@pytest.mark.parametrize("permission_codes", [["see"], READ, [*READ, "propose"]])
def test_group_actions_are_refused_before_a_hidden_member_is_examined(fleet, outdated_group, permission_codes):
    viewer = create_user(fleet, fleet.web, permission_codes)
    responses = [
        post(viewer, outdated_group, "plans"),
        post(viewer, outdated_group, "approvals", decision="approve", plan_hash="0" * 64),
        post(viewer, outdated_group, "continuation", reason="Test", stage=1),
        *(post(viewer, outdated_group, action, reason="Test") for action in ("pause", "resume", "cancellation")),
        sign_in(viewer).post(reverse("rollbacks:create_group_plan", args=[outdated_group.pk])),
    ]
    assert {response.status_code for response in responses} == {403}
    content = b"".join(response.content for response in responses).decode()
    for hidden_text in (str(fleet.eu), str(fleet.eu.pk), get_member(outdated_group, fleet.eu).reference, "known bad"):
        assert hidden_text not in content


@pytest.mark.parametrize("permission_codes", [["see"], READ])
def test_vote_on_a_single_run_is_refused_before_its_plan_is_examined(fleet, web_run, permission_codes):
    mark_target_as_bad(fleet, web_run)
    url, body = f"/api/v1/rollbacks/{web_run.pk}/approvals", {"decision": "approve", "plan_hash": web_run.plan_hash}
    for person, status in ((create_user(fleet, fleet.web, permission_codes), 403), (fleet.ava, 409)):
        assert make_api_client(person).post(url, body, content_type="application/json").status_code == status


def test_approver_is_told_that_a_hidden_plan_is_outdated_but_not_which(fleet):
    approver = create_user(fleet, fleet.web, [*READ, "approve"])
    revision = fleet.publish("owners", "approvals: {any_of: [owner, founder]}")
    group = fleet.propose([MemberRequest(environment, revision) for environment in (fleet.web, fleet.eu)])
    mark_target_as_bad(fleet, get_member(group, fleet.eu))
    reference = get_member(group, fleet.eu).reference
    for person, sees_member in ((approver, False), (fleet.ava, True)):
        response = post(person, group, "approvals", decision="approve", plan_hash=group.plan_hash)
        assert response.status_code == 409
        assert (reference in response.json()["detail"]) is sees_member


def test_api_omits_members_without_internal_access(fleet):
    viewer = create_user(fleet, fleet.web, READ)
    set_grant(Role.objects.get(slug="owner"), fleet.eu.service, permission_codes=["see"], by=SYSTEM)
    response = make_api_client(viewer).get(f"/api/v1/rollback-groups/{fleet.propose().pk}")
    assert response.json()["hidden_members"] == 2


def test_roll_forward_needs_no_earlier_run(fleet):
    browser = sign_in(create_user(fleet, fleet.eu, [*READ, "propose", "declare"]))
    assert browser.get(reverse("rollbacks:roll_forward", args=[fleet.eu.pk]), follow=True).status_code == 200
    assert browser.get(reverse("rollbacks:roll_forward", args=[fleet.web.pk])).status_code == 404
