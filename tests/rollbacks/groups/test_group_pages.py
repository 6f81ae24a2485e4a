"""Coordinated rollbacks in the browser: proposing, approving, recovering, and one entry in every list."""

from __future__ import annotations

import json
import re
from functools import partial
from urllib.parse import parse_qsl, urlsplit

import pytest
from django.urls import reverse
from django.utils.html import escape

from apps.deployments.freezes.lifecycle import start_freeze
from apps.incidents.impact import scope
from apps.people.roles.changes import create_role, set_grant
from apps.playbooks import lifecycle as playbooks
from apps.releases.targets import identifiers
from apps.releases.tracking import host, host_polling
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import RollbackGroup
from apps.rollbacks.presenters import get_display_label
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.approvals.conftest import expire_recent_sign_in
from tests.conventions.support.fragments import list_violations
from tests.incidents.factories import record_probe_round
from tests.rollbacks.fleet import BOTH_APPROVERS, get_member
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client, sign_in

NEW_URL = "/rollbacks/groups/new/"
LOSSY_PLAYBOOK = """
version: 1
slug: lossy
name: Roll back and clear the carts
approvals: {all_of: [founder, client-success-lead]}
inputs: {ticket: {title: Ticket, required: true}}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Clear the carts, human: "Clear them, quoting {inputs.ticket}.", losses: [New carts are lost.]}
"""


def publish_lossy_playbook(fleet):
    draft = playbooks.create_draft(fleet.organisation, by=SYSTEM, content=LOSSY_PLAYBOOK)
    return playbooks.publish(draft, by=SYSTEM, comment="For the test")


def build_form_data(fleet, response, **changes):
    """Return what a browser would submit for the rendered proposal form."""
    members = response.context["form"].members
    fields = {f"{member.prefix}-{name}": value for member in members for name, value in member.values.items()}
    return {"incident": fleet.incident.pk, "row": [member.prefix for member in members], **fields, **changes}


def get_page(browser, url):
    response = browser.get(url)
    assert response.status_code == 200
    return response


def get_incident_page(browser, fleet):
    return get_page(browser, fleet.incident.get_absolute_url())


@pytest.fixture
@shared_setup
def group(fleet):
    """An approved group."""
    return fleet.approve(fleet.propose())


def test_proposal_form_leads_from_the_incident_to_a_staged_rollback(fleet):
    scope.add_environments(fleet.incident, [fleet.eu], by=fleet.rae)
    lossy = publish_lossy_playbook(fleet).playbook.slug
    browser = sign_in(fleet.rae)
    form_url = get_incident_page(browser, fleet).context["situation"].panel.decision.secondary[-1].url
    assert form_url.startswith(NEW_URL)
    response = get_page(browser, form_url)
    assert fleet.list_changed() == []
    assert [member.selected_target.deployment.version for member in response.context["form"].selected] == ["v1.1.0"] * 2

    response = browser.post(NEW_URL, build_form_data(fleet, response, add=fleet.us.pk))
    response = browser.post(NEW_URL, build_form_data(fleet, response, preset="canary"))
    assert [member.values["stage"] for member in response.context["form"].selected] == ["1", "2", "2"]

    changes = {f"{fleet.us.pk}-playbook": lossy, f"{fleet.us.pk}-stage": "3", f"{fleet.eu.pk}-stage": "3"}
    changes |= {f"{environment.pk}-playbook": "hosting" for environment in (fleet.web, fleet.eu)}
    response = browser.post(NEW_URL, build_form_data(fleet, response, **changes))
    errors = [list(member.errors) for member in response.context["form"].members]
    assert (response.status_code, errors) == (422, [[], [], ["input-ticket"]])

    data = build_form_data(fleet, response, **{f"{fleet.us.pk}-input-ticket": "OPS-7"})
    response = browser.post(NEW_URL, data)
    group = RollbackGroup.objects.get()
    assert response.url == group.get_absolute_url()
    assert list(group.members.order_by("number").values_list("group_stage", "inputs")) == [
        (1, {}),
        (2, {}),
        (2, {"ticket": "OPS-7"}),
    ]

    response = browser.post(NEW_URL, {**data, f"{fleet.us.pk}-selected": "", f"{fleet.eu.pk}-reason": "Kept"})
    assert (response.status_code, b'value="Kept"' in response.content) == (422, True)
    assert sum(bool(member.non_field_errors()) for member in response.context["form"].members) == 1  # the overlap
    assert browser.post(NEW_URL, {"incident": fleet.incident.pk, "row": ["nonsense"]}).status_code == 422


def test_proposal_form_offers_releases_that_only_the_host_lists(fleet, monkeypatch):
    scope.add_environments(fleet.incident, [fleet.eu], by=fleet.rae)
    fleet.eu.deployments.get(reference="dpl_eu0").delete()
    monkeypatch.setattr(identifiers, "fetch_host_report", partial(host.fetch_host_report, within_seconds=60))
    browser = sign_in(fleet.rae)
    response = get_page(browser, f"{NEW_URL}?incident={fleet.incident.pk}")
    checkbox = f"{fleet.eu.pk}-include_unregistered"
    assert f'name="{checkbox}"' in response.text

    response = browser.post(NEW_URL, build_form_data(fleet, response, edit=fleet.eu.pk, **{checkbox: "on"}))
    assert '<option value="dpl_eu0">' in response.text

    target_field = f"{fleet.eu.pk}-target"
    response = browser.post(NEW_URL, build_form_data(fleet, response, **{target_field: "dpl_unknown"}))
    assert [list(member.errors) for member in response.context["form"].selected] == [[], ["target"]]

    playbook_fields = {f"{environment.pk}-playbook": "hosting" for environment in (fleet.web, fleet.eu)}
    data = build_form_data(fleet, response, **playbook_fields, **{target_field: "dpl_eu0", checkbox: ""})
    assert browser.post(NEW_URL, data).status_code == 302
    target = get_member(RollbackGroup.objects.get(), fleet.eu).target
    assert target.reference == "dpl_eu0"
    # The release has a row now, but a form that is still open names it by its reference.
    response = browser.post(NEW_URL, {**data, "edit": "all"})
    assert f'<option value="{target.pk}" selected>' in response.text


def test_shared_precautions_are_listed_once(fleet):
    content = f"{LOSSY_PLAYBOOK}preconditions: [A backup exists.]\n"
    draft = playbooks.create_draft(fleet.organisation, by=SYSTEM, content=content)
    revision = playbooks.publish(draft, by=SYSTEM, comment="For the test")
    members = [
        MemberRequest(environment, revision, "v1.0.0", inputs={"ticket": environment.name})
        for environment in (fleet.eu, fleet.us)
    ]
    response = get_page(sign_in(fleet.ava), fleet.propose(members).get_absolute_url())
    assert (len(response.context["plans"]), response.content.count(b"A backup exists.")) == (2, 1)


def test_panel_names_the_failing_environment(fleet):
    url, browser = fleet.propose().get_absolute_url(), sign_in(fleet.ava)
    assert get_page(browser, url).context["decision"].why.detail == "No reason was given."

    fleet.eu.refresh_from_db()
    record_probe_round(fleet.eu, failures=20)
    reports = get_page(browser, url).context["reports"]
    failing = [environment for environment, report in reports for row in report.observed if row.kind == "checks"]
    assert failing == [fleet.eu]


def test_each_approver_decides_once_on_the_group_page(fleet):
    lossy = MemberRequest(fleet.us, publish_lossy_playbook(fleet), "v1.0.0", inputs={"ticket": "OPS-7"})
    web, eu = (MemberRequest(environment, fleet.revision, "v1.0.0") for environment in (fleet.web, fleet.eu))
    group = fleet.propose([web], [eu, lossy])
    url, member, browser = group.get_absolute_url(), get_member(group, fleet.eu), sign_in(fleet.ava)
    response = get_page(browser, url)
    context = response.context
    assert [item.title for item in context["pending_items"]] == [group.title]
    assert (len(context["approval_sections"]), len(context["plans"]), len(context["code_changes"])) == (
        1,
        2,
        2,
    )
    assert [risk.accept_value for risk in context["decision"].risks.severe] == ["New carts are lost."]
    assert f"New carts are lost. ({fleet.us})" in response.text
    assert list_violations(get_page(browser, f"{url}progress/").content.decode()) == []
    assert f'action="{url}approval/' in get_incident_page(browser, fleet).text
    assert browser.get(reverse("approvals:detail", args=[member.approval_request_id])).url == url
    assert b"data-approve>" not in get_page(browser, member.get_absolute_url()).content
    assert browser.post(f"{member.get_absolute_url()}approval/", {"plan_hash": member.plan_hash}).url == url

    vote = {"plan_hash": group.plan_hash, "note": "Go", "confirm": context["confirmation_name"]}
    response = browser.post(f"{url}approval/", vote)
    assert (response.status_code, response.context["submitted"].note) == (422, "Go")
    vote["accepts"] = "New carts are lost."
    expire_recent_sign_in(browser)
    assert browser.post(f"{url}approval/", vote).url.startswith(reverse("account_reauthenticate"))
    assert browser.post(f"{url}approval/", {**vote, "password": PASSWORD}).url == url
    context = get_page(browser, reverse("approvals:list")).context
    assert [len(context[name]) for name in ("awaiting_vote", "other_requests", "recent_votes")] == [0, 1, 1]
    assert (
        sum(entry.actor == "Ava" for entry in get_page(browser, fleet.incident.get_absolute_url()).context["feed"].rows)
        == 1
    )

    fleet.deploy_externally(fleet.us, 1)
    host_polling.poll_host_now(fleet.us)
    assert b"data-stale-plans" in get_page(browser, url).content
    response = sign_in(fleet.cleo).post(f"{url}approval/", vote)
    assert (response.status_code, [run.environment for run, _ in response.context["changes"]]) == (409, [fleet.us])
    assert sign_in(fleet.rae).post(f"{url}plans/").url == url
    assert get_page(browser, f"{url}controls/?plan_hash={vote['plan_hash']}").context["is_outdated"]
    response = browser.post(f"{url}approval/", vote)
    diffs = {run.environment: change for run, change in response.context["changes"]}
    assert (response.status_code, diffs[fleet.us]["sentences"][0]["fact"]) == (409, "Current release: v1.1.0")


def test_group_without_a_release_switch_shows_its_effects_instead_of_a_target(fleet):
    revision = fleet.publish("drain", BOTH_APPROVERS, "{name: Drain the queue, manual: Drain it.}")
    group = fleet.propose([MemberRequest(environment, revision) for environment in (fleet.eu, fleet.us)])
    response = get_page(sign_in(fleet.ava), group.get_absolute_url())
    assert (response.context["progress"].title, response.context["code_changes"]) == (
        "Apply a fix to api eu and us",
        [],
    )
    assert set(re.findall(r'data-planned-effect="(\w+)"', response.text)) == {"other"}
    body = make_api_client(fleet.ava).get(f"/api/v1/rollback-groups/{group.pk}").json()
    assert body["planned_effects"] == [{"kind": "other", "summary": "Run the step “Drain the queue”"}]


@pytest.mark.core
def test_failed_stage_offers_choices_and_the_rest_can_be_proposed_again(fleet):
    fleet.reject_changes(fleet.web)
    group = fleet.run(fleet.approve(fleet.propose([fleet.web], [fleet.eu], [fleet.us])))
    url, browser = group.get_absolute_url(), sign_in(fleet.rae)
    response = get_page(browser, url)
    assert re.findall(r'data-serving="(.*?)"', response.content.decode()) == ["v1.2.0"] * 3
    assert [member.rollback.environment for member in response.context["progress"].stopped] == [fleet.web]
    assert response.context["progress"].lapses_at > group.waiting_since
    assert response.context["choices"]["continue_permission"]
    assert "Start stage 2 anyway" in get_incident_page(browser, fleet).text
    assert get_page(browser, get_member(group, fleet.us).get_absolute_url()).context["healthy_at"] is None
    get_page(browser, f"{get_member(group, fleet.web).get_absolute_url()}steps/1/")

    for action in ("stages/1/continuation", "pause", "resumption", "cancellation"):
        assert browser.post(f"{url}{action}/", {"reason": "Because"}).url == url
    assert fleet.run(group).state == "cancelled"
    again_url = get_page(browser, url).context["propose_again"]["url"]
    assert escape(again_url) in get_incident_page(browser, fleet).text
    assert [member.values["stage"] for member in get_page(browser, again_url).context["form"].selected] == [
        "1",
        "2",
        "3",
    ]


@pytest.mark.core
def test_group_is_one_entry_in_lists_search_and_the_freeze_page(fleet, group):
    browser = sign_in(fleet.rae)
    freeze_url = get_page(browser, group.get_absolute_url()).context["freeze_url"]
    assert browser.post("/freezes/", dict(parse_qsl(urlsplit(freeze_url).query))).status_code == 302
    (freeze_row,) = get_page(browser, "/freezes/").context["freeze_rows"]
    assert [work.url for work in freeze_row.held_runs] == [group.get_absolute_url()]
    assert b"data-frozen" in get_page(browser, group.get_absolute_url()).content
    assert get_page(browser, get_member(group, fleet.eu).get_absolute_url()).context["membership"].is_sibling_frozen

    for query in ("", "?state=running", "?service=api"):
        assert [run.group for run in get_page(browser, f"/rollbacks/{query}").context["rollbacks"]] == [group]
    assert len(get_page(browser, fleet.incident.get_absolute_url()).context["situation"].rollbacks) == 1
    (row,) = json.loads(browser.get("/rollbacks/log/?format=json").content)
    assert (row["method"].split()[0], row["approved_by"]) == ("CR-1", "Ava, Cleo")
    assert re.findall(r"production|eu|us", row["environment"]) == ["production", "eu", "us"]
    for query, references in {"CR-1": {"CR-1"}, "RB-2": {"RB-2"}, "roll back api": {"CR-1"}}.items():
        html = get_page(browser, f"{reverse('web:search')}?q={query}").content.decode()
        assert set(re.findall(r"\b(?:CR|RB)-\d", html)) == references


@pytest.mark.parametrize(("permission_codes", "status"), [(["see", "see_internal", "operate"], 200), (["see"], 403)])
def test_members_outside_the_viewers_access_are_only_counted(fleet, group, permission_codes, status):
    role = create_role(fleet.organisation, name="API team", by=SYSTEM)
    set_grant(role, fleet.eu.service, permission_codes=permission_codes, by=SYSTEM)
    browser = sign_in(PersonFactory(organisation=fleet.organisation, roles=[role.slug]))
    start_freeze(
        fleet.organisation, by=fleet.rae, stops="rollbacks", scope="environment", environment=fleet.web, reason="Secret"
    )
    responses = [browser.get(group.get_absolute_url() + suffix) for suffix in ("", "progress/", "controls/")]
    for response in responses:
        assert response.status_code == status
        hidden = (str(fleet.web), str(get_member(group, fleet.web).pk), fleet.incident.title, "Secret")
        assert [text for text in hidden if text in response.content.decode()] == []
    page = responses[0].text
    list_page = browser.get("/rollbacks/").content.decode()
    assert ("api eu and us" in list_page) == (status == 200)
    assert str(fleet.web) not in list_page
    assert ("data-hidden-members" in page) == (status == 200)
    assert ("Roll back api eu and us and 1 more environment" in page) == (status == 200)
    assert browser.post(f"{group.get_absolute_url()}cancellation/", {"reason": "Because"}).status_code == 403


@pytest.mark.parametrize("is_alone", [True, False])
def test_group_waits_for_approval_only_if_it_needs_an_approver(fleet, is_alone):
    if is_alone:
        make_team_of_one(fleet)
    group = fleet.propose([fleet.web], [fleet.eu])
    assert get_display_label(group) == ("Ready to start" if is_alone else "Waiting for approval")
    assert ("Waiting for approval" not in sign_in(fleet.rae).get(group.get_absolute_url()).text) is is_alone


def test_page_names_the_environment_with_a_new_data_loss(fleet):
    group = fleet.propose()
    live = fleet.us.live
    register_deployment(fleet.us, by=SYSTEM, version=live.version, reference=live.reference, losses=["New orders"])
    consume_events()

    page = get_page(sign_in(fleet.ava), group.get_absolute_url())

    assert f"In {fleet.us}, a data loss was declared after planning." in page.text
    assert "Plan out of date" in page.text
    assert "Waiting for approval" not in page.text
