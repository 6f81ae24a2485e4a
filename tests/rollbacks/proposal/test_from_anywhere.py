"""Proposing from an environment, a release or an alert, and declaring the incident in the same step."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier
from uuid import uuid4

import pytest
from django.db import connection, connections
from django.test.utils import CaptureQueriesContext

from apps.accounts import permission_codes
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment
from apps.detection.alerts.alert_incidents import attach_alert
from apps.detection.models import Alert, AlertRule
from apps.incidents import lifecycle as incidents
from apps.incidents.impact.scope_changes import ImpactChange, set_impacts
from apps.incidents.models import Incident, Note
from apps.people.roles.changes import create_role, set_grant
from apps.rollbacks import proposals
from apps.rollbacks.advice import proposal_preview
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.proposals import declaration, deduplication
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP
from tests.support.clients import sign_in
from tests.timeline.consuming import crashing_after_commit

URL = "/rollbacks/new/"
GROUP_URL = "/rollbacks/groups/new/"


def load_form(browser, environment, **query):
    """Return what a browser would submit for the environment's proposal form."""
    return read_form(browser.get(URL, {"environment": environment.pk, **query}), environment, **query)


def read_form(response, environment, **query):
    context = response.context
    return {
        "environment": environment.pk,
        "playbook": context["selected_playbook"].playbook.slug,
        "target": context["selected_target_id"],
        "fingerprint": context["fingerprint"],
        "declares_incident": context["submission"].declares_incident,
        **query,
    }


def declare(fleet, environment, severity):
    return incidents.declare(
        fleet.organisation,
        by=SYSTEM,
        title="Down",
        severity=severity,
        service=environment.service,
        environment=environment,
    )


def create_api_member(fleet, *codes):
    role = create_role(fleet.organisation, name="API team", by=SYSTEM)
    set_grant(role, fleet.eu.service, permission_codes=["see", "see_internal", *codes], by=SYSTEM)
    return PersonFactory(organisation=fleet.organisation, roles=[role.slug])


def test_form_shows_data_loss_and_approvers_without_writing(fleet):
    fleet.publish("lossy", f"{BOTH_APPROVERS}\nlosses: [New carts are lost.]")
    browser = sign_in(fleet.rae)
    browser.get(URL)  # the first request updates the session
    with CaptureQueriesContext(connection) as queries:
        response = browser.get(URL, {"environment": fleet.eu.pk, "playbook": "lossy"})
    assert [query["sql"] for query in queries if query["sql"].startswith(("INSERT", "UPDATE", "DELETE"))] == []
    assert fleet.list_changed() == []
    for text in ("New carts are lost.", "Ava", "Cleo", "declares a P1 incident"):
        assert text in response.text


def test_submission_declares_one_incident_whose_severity_is_not_an_input(fleet):
    browser = sign_in(fleet.rae)
    form = {**load_form(browser, fleet.eu), "severity": "P3", "title": "Uploads fail", "note": "Since the release"}
    urls = {browser.post(URL, form).url for _ in range(2)}
    rollback = Rollback.objects.get()
    incident = Incident.objects.affecting(fleet.eu).get()
    assert urls == {rollback.get_absolute_url()}
    assert load_plan(rollback)["incident"] == {"id": str(incident.pk), "severity": "P1"}
    assert incident.title == "Uploads fail"
    assert Note.objects.get().incident == incident
    assert rollback.approval_request.request_reason == "Since the release"


def test_simultaneous_submissions_create_one_incident_and_rollback(fleet, monkeypatch):
    browsers = [sign_in(fleet.rae), sign_in(fleet.rae)]
    form = load_form(browsers[0], fleet.eu)
    both_planning = Barrier(2, timeout=20)
    prepare = proposals.prepare

    def prepare_together(*args, **kwargs):
        both_planning.wait()
        return prepare(*args, **kwargs)

    def submit(browser):
        try:
            return browser.post(URL, form).url
        finally:
            connections.close_all()

    monkeypatch.setattr(proposals, "prepare", prepare_together)
    with ThreadPoolExecutor(2) as pool:
        urls = set(pool.map(submit, browsers))
    assert urls == {Rollback.objects.get().get_absolute_url()}
    assert Incident.objects.affecting(fleet.eu).count() == 1


def test_plan_has_the_final_number_if_an_unrelated_incident_is_declared_meanwhile(fleet, monkeypatch):
    fleet.publish("numbered", BOTH_APPROVERS, ROLLBACK_STEP + ', {name: Log it, human: "Quote {incident.number}."}')
    browser = sign_in(fleet.rae)
    form = load_form(browser, fleet.eu, playbook="numbered")
    prepare = proposals.prepare

    def prepare_after_declaration(*args, **kwargs):
        monkeypatch.setattr(proposals, "prepare", prepare)
        declare(fleet, fleet.web, "P2")
        return prepare(*args, **kwargs)

    monkeypatch.setattr(proposals, "prepare", prepare_after_declaration)
    browser.post(URL, form)
    rollback = Rollback.objects.get()
    assert rollback.incident.reference == "INC-3"
    assert b"Quote INC-3." in bytes(rollback.plan.canonical)


def test_refusal_leaves_no_incident(fleet, monkeypatch):
    fleet.publish(
        "unapprovable", "approvals: {all_of: [founder]}", "{name: Drain, human: Drain it., approvals: {all_of: [cto]}}"
    )
    browser = sign_in(fleet.rae)
    page = browser.get(URL, {"environment": fleet.eu.pk, "playbook": "unapprovable"})
    assert "data-blocker" in page.text
    assert browser.post(URL, read_form(page, fleet.eu, playbook="unapprovable")).status_code == 422

    def refuse(*args, **kwargs):
        raise ApplicationError("The approval rules have changed.")

    monkeypatch.setattr(deduplication, "propose", refuse)
    assert browser.post(URL, load_form(browser, fleet.eu, playbook="hosting")).status_code == 422
    assert not Incident.objects.affecting(fleet.eu).exists()


def test_most_severe_open_incident_is_used_after_review(fleet):
    browser = sign_in(fleet.rae)
    outdated_form = load_form(browser, fleet.eu)
    outage = declare(fleet, fleet.eu, "P0")
    declare(fleet, fleet.eu, "P3")
    assert browser.post(URL, outdated_form).status_code == 200
    browser.post(URL, load_form(browser, fleet.eu))
    assert Rollback.objects.get().incident == outage


def test_staging_incident_does_not_decide_the_approvers_of_production(fleet):
    staging = EnvironmentFactory(service=fleet.eu.service, name="staging", kind="staging")
    declare(fleet, staging, "P3")
    incident = declaration.select_incident([staging, fleet.eu], by=fleet.rae)
    assert (incident.severity, incident.environment) == ("P1", fleet.eu)


def test_declaring_needs_its_own_permission(fleet):
    browser = sign_in(create_api_member(fleet, permission_codes.PROPOSE))
    assert browser.post(URL, load_form(browser, fleet.eu)).status_code == 403
    assert list(browser.get(URL).context["environments"]) == [fleet.eu, fleet.us]
    for query in (
        {"environment": fleet.web.pk},
        {"release": fleet.web.live.release_id},
        {"alert": uuid4()},
        {"release": "x"},
    ):
        assert browser.get(URL, query).status_code == 404
    declare(fleet, fleet.eu, "P1")
    assert browser.post(URL, load_form(browser, fleet.eu)).status_code == 302


def test_hidden_incident_cannot_be_replaced_by_a_less_serious_one(fleet):
    hidden = declare(fleet, fleet.web, "P0")
    set_impacts(hidden, [ImpactChange(fleet.eu)], by=SYSTEM)
    browser = sign_in(create_api_member(fleet, permission_codes.PROPOSE, permission_codes.DECLARE))
    PersonFactory(organisation=fleet.organisation, roles=["cto"])
    create_rule(fleet.organisation, by=SYSTEM, rule_input={"name": "P0", "severities": ["P0"], "all_of": ["cto"]})
    page = browser.get(URL, {"environment": fleet.eu.pk})
    assert hidden.reference not in page.text
    assert browser.post(URL, read_form(page, fleet.eu)).status_code == 302
    rule = Rollback.objects.get().approval_request.rule
    assert "cto" in rule["all_of"]
    assert hidden.reference not in rule["because"]


def test_form_of_the_previous_version_is_accepted(fleet):
    incident = declare(fleet, fleet.eu, "P1")
    target = fleet.eu.deployments.get(version="v1.1.0")
    form = {"incident": incident.pk, "kind": "rollback", "playbook": "hosting", "target": target.pk}
    assert sign_in(fleet.rae).post(URL, form).url == Rollback.objects.get().get_absolute_url()


def test_permission_to_declare_is_not_enough(fleet):
    form = load_form(sign_in(fleet.rae), fleet.eu)
    browser = sign_in(create_api_member(fleet, permission_codes.DECLARE))
    assert browser.get(URL).status_code == 403
    assert browser.post(URL, form).status_code == 403


@pytest.mark.parametrize("change", ["target", "live release", "data loss"])
def test_plan_that_was_not_shown_is_shown_before_it_is_stored(fleet, change):
    browser = sign_in(fleet.rae)
    form = load_form(browser, fleet.eu)
    if change == "target":
        form["target"] = str(fleet.eu.deployments.get(version="v1.0.0").pk)
    elif change == "live release":
        fleet.deploy_externally(fleet.eu)
    else:
        migration = {"id": "0041_drop_tokens", "kind": "destructive", "reversible": False}
        Deployment.objects.filter(pk=fleet.eu.live_id).update(migrations=[migration])
    form["reason"] = "The lesser evil"
    response = browser.post(URL, form)
    assert response.status_code == 200
    assert not Incident.objects.affecting(fleet.eu).exists()
    browser.post(URL, {**form, "fingerprint": response.context["fingerprint"]})
    assert str(Rollback.objects.get().target_id) == form["target"]


def test_slow_provider_leaves_the_data_loss_unknown(fleet, monkeypatch):
    monkeypatch.setattr(proposal_preview, "READ_TIMEOUT_SECONDS", 0)
    browser = sign_in(fleet.rae)
    page = browser.get(URL, {"environment": fleet.eu.pk})
    assert 'data-risk="loss_unknown"' in page.text
    assert browser.post(URL, read_form(page, fleet.eu)).status_code == 302


def test_unavailable_provider_leaves_the_data_loss_unknown(fleet):
    fleet.outside.inject_fault("status", slug="vercel", status=503, reads=True, times=100, mark="prj_eu")
    browser = sign_in(fleet.rae)
    page = browser.get(URL, {"environment": fleet.eu.pk})
    assert 'data-risk="loss_unknown"' in page.text
    assert browser.post(URL, read_form(page, fleet.eu)).status_code == 302


@pytest.mark.core
def test_release_selects_every_production_environment_that_runs_it(fleet):
    staging = EnvironmentFactory(service=fleet.eu.service, name="staging", kind="staging")
    DeploymentFactory(environment=staging, version="v1.2.0", commit=fleet.eu.live.commit)
    browser = sign_in(fleet.rae)
    context = browser.get(URL, {"release": fleet.eu.live.release_id}, follow=True).context
    assert [change.applies_to_all for change in context["review"].code_changes] == [True]
    members = context["form"].members
    assert {member.environment.name: member.is_selected for member in members} == {
        "eu": True,
        "us": True,
        "staging": False,
    }

    form = {f"{member.prefix}-{name}": value for member in members for name, value in member.values.items()}
    form |= {
        "row": [member.prefix for member in members],
        "fingerprint": context["fingerprint"],
        "declares_incident": "on",
    }
    older = fleet.us.deployments.get(version="v1.0.0")
    assert browser.post(GROUP_URL, {**form, f"{fleet.us.pk}-target": older.pk}).status_code == 200
    assert "only" in browser.post(GROUP_URL, {**form, f"{fleet.us.pk}-selected": ""}).text
    urls = {browser.post(GROUP_URL, form).url for _ in range(2)}
    group = RollbackGroup.objects.get()
    assert urls == {group.get_absolute_url()}
    assert Incident.objects.affecting(fleet.us).get() == group.incident
    assert browser.get(URL, {"release": older.release_id}).context["replaced_release"].version == "v1.0.0"


def test_alert_names_the_incident_and_selects_its_environment(fleet):
    source = fleet.eu.connections.get().connection
    alert = Alert.objects.create(
        organisation=fleet.organisation, connection=source, key="5xx", title="Many errors", outcome="maintenance"
    )
    browser = sign_in(fleet.rae)
    assert f"environment={fleet.eu.pk}&amp;alert={alert.pk}" in browser.get(URL, {"alert": alert.pk}).text
    restricted_browser = sign_in(create_api_member(fleet, permission_codes.PROPOSE))
    assert restricted_browser.get(URL, {"alert": alert.pk}).status_code == 404

    Alert.objects.update(environment=fleet.eu)
    assert browser.get(URL, {"alert": alert.pk}).context["environment"] == fleet.eu
    browser.post(URL, load_form(browser, fleet.eu, alert=alert.pk))
    assert Rollback.objects.get().incident.title == "Many errors"
    assert Rollback.objects.get().incident.alerts.get(outcome="incident") == alert


@pytest.mark.core
def test_alert_is_attached_after_a_crash(fleet):
    source = fleet.eu.connections.get().connection
    scope = {"organisation": fleet.organisation, "connection": source, "environment": fleet.eu}
    alert = Alert.objects.create(**scope, key="5xx", title="Many errors", outcome="maintenance")
    browser = sign_in(fleet.rae)
    with crashing_after_commit():
        browser.post(URL, load_form(browser, fleet.eu, alert=alert.pk))
    assert Alert.objects.get().incident is None

    consume_events()

    assert Alert.objects.get().incident == Rollback.objects.get().incident


def test_alert_that_would_escalate_the_incident_stays_suppressed(fleet):
    source = fleet.eu.connections.get().connection
    scope = {"organisation": fleet.organisation, "connection": source, "environment": fleet.eu}
    rule = AlertRule.objects.create(**scope, severity="P0")
    alert = Alert.objects.create(**scope, rule=rule, key="5xx", title="Many errors", outcome="maintenance")
    attach_alert(alert.pk, declare(fleet, fleet.eu, "P1"))
    assert Alert.objects.get().outcome == "maintenance"


def test_environment_without_playbook_or_release_explains_what_is_missing(fleet):
    empty = EnvironmentFactory(service=fleet.eu.service, name="empty")
    browser = sign_in(fleet.rae)
    assert "is missing connections: Hosting" in browser.get(URL, {"environment": empty.pk}).text
    fleet.publish("manual", BOTH_APPROVERS, "{name: Redeploy, human: 'Redeploy {target.version}.'}")
    page = browser.get(URL, {"environment": empty.pk})
    assert "has no other deployment" in page.text
    assert browser.post(URL, read_form(page, empty)).status_code == 422
