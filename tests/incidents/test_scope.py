"""Incidents that affect several environments: widening, impact, recovery, moving, and what restricted users see."""

from __future__ import annotations

from argparse import Namespace
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts import permission_codes
from apps.approvals.models import Rule
from apps.communications.incidents import routes
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.services.description import change_service
from apps.detection.alarms.detections import record_detection
from apps.incidents import events, lifecycle
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.models import Incident
from apps.incidents.timeline import streams
from apps.status_pages.route_matching import list_eligible_routes
from apps.status_pages.status_page import public_page, uptime
from apps.status_pages.status_page.banner import Banner
from apps.status_pages.subscribers import mailing, subscriptions
from apps.status_pages.updates.approval import get_required_approval
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.client import incidents as cli
from rollback_portal.client.api_client import UsageError
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.editor_pages import read_post_forms
from tests.incidents.factories import (
    IncidentFactory,
    create_live_deployment,
    create_production_environment,
    record_probe_round,
)
from tests.incidents.support.scope import create_member
from tests.providers.factories import ConnectionFactory

PORTAL, BILLING = ({"service": slug, "environment": "production"} for slug in ("portal", "billing"))


@pytest.fixture
def billing(environment):
    billing = create_production_environment(environment.organisation, slug="billing")
    change_service(billing.service, by=SYSTEM, components=["Invoices"])
    return billing


@pytest.fixture
def incident(environment, billing):
    """A public P1 that began an hour ago. Billing has a major outage."""
    return IncidentFactory(
        environment=environment,
        externally_visible=True,
        started_at=timezone.now() - timedelta(hours=1),
        environments=[ImpactChange(billing, "major_outage")],
    )


def list_impacts(response) -> list[tuple[str, str]]:
    assert response.status_code < 300, response.content
    return [
        (entry["service"], "recovered" if entry["recovered_at"] else entry["impact"])
        for entry in response.json()["environments"]
    ]


def open_status_page(*environments, mail=None):
    names = {environment.pk: environment.service.slug.title() for environment in environments}
    admin = PersonFactory(organisation=environments[0].organisation, roles=["admin"])
    return public_page.configure(admin.organisation, by=admin, open=True, intro="", names=names, email_connection=mail)


def test_api_declares_changes_and_removes_environments(environment, billing, ian, api_client_for, client) -> None:
    api = api_client_for(ian)
    invoices = {"service": "billing", "name": "Invoices", "impact": "major_outage"}
    details = {"impact": "degraded", "environments": [BILLING], "components": [invoices]}
    response = api.post("/incidents", {"title": "Down", "severity": "P1", **PORTAL, **details})
    assert list_impacts(response) == [("portal", "degraded"), ("billing", "partial_outage")]
    assert (response.json()["service"], response.json()["components"]) == ("portal", [invoices])
    path = f"/incidents/{response.json()['id']}"
    for query in ({"service": "billing"}, {"q": "billing"}):
        assert len(api.get("/incidents", **query).json()["items"]) == 1
    assert api.put(f"{path}/affected", {"component_names": []}).json()["components"] == [invoices]
    assert list_impacts(api.post(f"{path}/environments", {**BILLING, "recovered": True}))[1] == ("billing", "recovered")
    refusal = client.delete(f"/api/v1{path}/environments/{environment.pk}", headers=api.headers)
    assert (refusal.status_code, refusal.json()["code"]) == (409, "primary_environment")
    removal = client.delete(f"/api/v1{path}/environments/{billing.pk}", headers=api.headers)
    assert (list_impacts(removal), removal.json()["component_names"]) == ([("portal", "degraded")], [])
    assert len(list_impacts(api.put(f"{path}/affected", {"environments": [BILLING]}))) == 2
    assert len(list_impacts(api.put(f"{path}/affected", {"environments": []}))) == 1
    for invalid in ([BILLING, BILLING], [{**BILLING, "impact": "bad"}], [{**BILLING, "environment": "moon"}]):
        assert api.put(f"{path}/affected", {"environments": invalid}).status_code == 422


def test_pages_declare_change_and_move(environment, billing, ian, browser_for) -> None:
    browser = browser_for(ian)
    form = {"title": "Down", "severity": "P1", "environment": environment.pk, "additional_environments": [billing.pk]}
    assert b"Roll back billing production" in browser.post(reverse("incidents:new"), form, follow=True).content
    incident, invoices = Incident.objects.get(), billing.service.components.get()
    for marks in ({}, {f"impact_{invoices.pk}": "degraded"}):
        browser.post(reverse("incidents:update_affected", args=[incident.pk]), {"parts": [invoices.pk], **marks})
    assert "Invoices (degraded performance)" in browser.get(incident.status_url).content.decode()
    browser.post(reverse("incidents:update_impact", args=[incident.pk, billing.pk]), {"impact": "recovered"})
    assert scope.list_affected_environments(incident)[1].recovered_at
    response = browser.post(reverse("incidents:move", args=[incident.pk]), {"environment": billing.pk}, follow=True)
    assert response.status_code == 200
    assert scope.get_environments(Incident.objects.get()) == [billing, environment]
    browser.post(reverse("incidents:remove_environment", args=[incident.pk, environment.pk]))
    assert scope.get_environments(Incident.objects.get()) == [billing]
    browser.post(reverse("incidents:add_environments", args=[incident.pk]), {"environments": [environment.pk]})
    assert scope.get_environments(Incident.objects.get()) == [billing, environment]


def test_status_page_shows_one_incident_with_an_impact_for_each_component(environment, billing, incident) -> None:
    status_page = open_status_page(environment, billing)

    def list_states():
        return [component.state for component in public_page.build_page(status_page).components]

    assert [entry.component_name for entry in public_page.build_page(status_page).ongoing] == ["Portal and Billing"]
    assert list_states() == ["partial_outage", "major_outage"]
    scope_changes.set_impacts(incident, [ImpactChange(billing, recovered=True)], by=SYSTEM)
    assert list_states() == ["partial_outage", "unknown"]
    record_probe_round(billing, 0)
    assert list_states() == ["partial_outage", "working"]
    later = timezone.now() + timedelta(hours=5)
    records = uptime.load_public_records(environment.organisation, [environment.pk, billing.pk], later)
    assert [(entry.state, entry.until == later) for entry in records[billing.pk].published] == [("major_outage", False)]
    assert records[environment.pk].published[0].until == later


def test_status_page_does_not_name_an_unlisted_primary(environment, billing, incident) -> None:
    banner = Banner.from_page(public_page.build_page(open_status_page(billing)), "").model_dump()
    (entry,) = banner["incidents"]
    assert entry["components"] == [
        {"name": "Billing", "impact": "major_outage", "since": entry["since"], "recovered_at": None}
    ]
    assert "portal" not in str(banner).lower()


def test_subscriber_of_an_additional_component_is_emailed_once(billing, incident, ian, provider_simulators) -> None:
    mail = ConnectionFactory(organisation=billing.organisation, simulators=provider_simulators, provider="resend")
    open_status_page(billing, mail=mail)
    subscriptions.confirm(subscriptions.request_subscription(billing.organisation, "ada@agency.example"))
    update = post_update(incident, by=ian, audience="public", text="We are investigating.")
    assert [subscription.email for subscription in mailing.list_followers(update.incident)] == ["ada@agency.example"]


def test_any_failing_environment_guards_the_resolution(environment, billing, incident, ian) -> None:
    record_probe_round(environment, 0)
    record_probe_round(billing, 10)
    for person, names_billing in ((ian, True), (create_member(environment.service), False)):
        with pytest.raises(ApplicationError) as raised:
            lifecycle.resolve(incident, by=person)
        assert (raised.value.code, "billing" in raised.value.message) == ("limit_broken", names_billing)


def test_alert_joins_the_incident_and_withdraws_a_recovery(billing, incident) -> None:
    scope_changes.set_impacts(incident, [ImpactChange(billing, recovered=True)], by=SYSTEM)
    assert record_detection(billing, title="Errors", description="5xx", severity="P2") == incident
    assert scope.list_affected_environments(incident)[1].recovered_at is None


def test_move_replaces_the_environment_with_its_suspect_and_commander(
    environment, billing, ian, api_client_for
) -> None:
    incident = IncidentFactory(environment=environment, by=create_member(environment.service))
    lifecycle.identify(incident, by=ian, suspect=create_live_deployment(environment, "v2", 5))
    response = api_client_for(ian).patch(f"/incidents/{incident.pk}", {**BILLING, "title": "Invoices fail"})
    assert list_impacts(response) == [("billing", "partial_outage")]
    assert [response.json()[name] for name in ("title", "suspect", "commander")] == ["Invoices fail", None, None]
    assert Event.objects.filter(incident=incident, kind=events.MOVED.name).count() == 1


def test_move_onto_another_detected_incident_suggests_a_merge(environment, billing, ian, api_client_for) -> None:
    first, second = (IncidentFactory(environment=target, detected=True) for target in (environment, billing))
    response = api_client_for(ian).patch(f"/incidents/{first.pk}", {**BILLING, "title": "Moved"})
    assert [other["reference"] for other in response.json()["merge_suggestions"]] == [second.reference]


def test_widening_and_moving_need_permission_in_the_new_environment(environment, billing) -> None:
    incident = IncidentFactory(environment=environment)
    member = create_member(environment.service, [permission_codes.SEE])
    with pytest.raises(ForbiddenError):
        scope.add_environments(incident, [billing], by=member)
    with pytest.raises(ForbiddenError):
        scope_changes.move(incident, billing, by=member)


def test_restricted_users_learn_nothing_from_widening(
    environment, billing, incident, ian, api_client_for, browser_for
) -> None:
    member, path = create_member(environment.service), f"/incidents/{incident.pk}"
    api_client_for(ian).put(f"{path}/affected", {"components": [{"service": "billing", "name": "Invoices"}]})
    api, browser = api_client_for(member), browser_for(member)
    responses = [api.get(url) for url in ("/incidents", path, f"{path}/timeline")]
    responses += [browser.get(f"{path}/{page}") for page in ("", "now/", "timeline/", "environments/")]
    responses += [browser.get(url) for url in ("/", "/now/", "/incidents/", incident.status_url)]
    responses.append(api.put(f"{path}/affected", {"environments": [], "components": []}))
    for response in responses:
        assert (response.status_code, b"billing" in response.content) == (200, False), response.request
    assert list_impacts(api_client_for(ian).get(path))[1] == ("billing", "major_outage")
    assert incident.affected.count() == 1
    assert api.get("/incidents", service="billing").json()["items"] == []
    assert api.get(f"{path}/postmortem").status_code == 403
    key = f"{incident.pk}/{streams.get_internal_audience(member).removeprefix(streams.INTERNAL)}"
    streamed = {event.kind for event in Event.objects.all() if streams.is_incident_event(event, key)}
    assert {events.DECLARED.name, events.ENVIRONMENT_ADDED.name} & streamed == {events.DECLARED.name}
    assert api_client_for(create_member(billing.service)).get(path).status_code == 404


def test_suspect_components_and_breaches_of_a_hidden_service_stay_hidden(
    environment, billing, incident, ian, api_client_for, browser_for
) -> None:
    member, path = create_member(environment.service), f"/incidents/{incident.pk}"
    api_client_for(ian).put(f"{path}/affected", {"components": [{"service": "billing", "name": "Invoices"}]})
    lifecycle.identify(incident, by=ian, suspect=create_live_deployment(billing, "v77.7.0", 90))
    record_probe_round(billing, 10)
    lifecycle.resolve(incident, by=ian, anyway=True)

    def find_hidden_names(response) -> list[str]:
        assert response.status_code == 200
        return [name for name in ("billing", "Invoices", "v77.7.0") if name in response.content.decode()]

    api, browser = api_client_for(member), browser_for(member)
    responses = [api.get(url) for url in ("/incidents", path, f"{path}/timeline")]
    responses += [browser.get(url) for url in (f"{path}/", f"{path}/now/", f"{path}/timeline/", incident.status_url)]
    for response in responses:
        assert find_hidden_names(response) == [], response.request
    timeline = api_client_for(ian).get(f"{path}/timeline")
    assert find_hidden_names(timeline) == ["billing", "Invoices", "v77.7.0"]
    assert events.ENVIRONMENT_STILL_UNHEALTHY.name in timeline.content.decode()


def test_open_stream_loses_access_when_the_incident_is_moved(environment, billing, incident) -> None:
    member = create_member(environment.service)
    audience = streams.get_internal_audience(member)
    has_access = streams.build_access_check(member, audience, Incident.objects.get())
    assert has_access()
    scope_changes.move(incident, billing, by=SYSTEM)
    assert (has_access(), streams.load_incident(incident.pk, audience)) == (False, None)


def test_cli_changes_the_affected_environments(incident, ian, api_client_for, client) -> None:
    api = api_client_for(ian)

    class Portal:
        """Sends the CLI's requests through the test client."""

        def get(self, path):
            return api.get(path).json()

        def post(self, path, body):
            return api.post(path, body).json()

        def patch(self, path, body):
            return api.patch(path, body).json()

        def delete(self, path):
            return client.delete(f"/api/v1{path}", headers=api.headers).json()

    def run(**options) -> list[list[str]]:
        args = Namespace(
            incident=str(incident.pk), **dict.fromkeys(("add", "recovered", "remove", "move_to")) | options
        )
        return [line.split() for line in cli.format_environments(cli.affect(Portal(), args)).splitlines()[2:]]

    assert run(recovered="billing/production")[1] == ["billing/production", "recovered"]
    assert run(add="billing/production=degraded")[1] == ["billing/production", "degraded"]
    assert run(move_to="billing/production")[0] == ["billing/production", "degraded", "primary"]
    assert len(run(remove="portal/production")) == 1
    for text in ("billing", "/production", "billing/production=", "billing/production=down"):
        with pytest.raises(UsageError):
            run(add=text)


def test_notification_rules_of_all_services_apply_once(environment, billing, incident, provider_simulators) -> None:
    organisation = environment.organisation
    mail = ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider="resend")
    admin = PersonFactory(organisation=organisation, roles=["admin"])
    for name, target, inbox in (("A", environment, "support"), ("B", billing, "support"), ("C", billing, "finance")):
        destination = {"connection": mail, "recipients": [f"{inbox}@agency.example"]}
        routes.create_route(organisation, by=admin, name=name, audience="public", service=target.service, **destination)
    assert [route.name for route in list_eligible_routes(incident, "public")] == ["A", "C"]


def test_update_needs_the_approval_that_any_affected_environment_requires(environment, billing, incident) -> None:
    Rule.objects.create(
        organisation=billing.organisation,
        name="Review billing messages",
        kinds=["message.external"],
        service=billing.service,
        required_approvers={"all_of": ["client-success-lead"]},
        due_minutes=5,
    )
    approve_configuration()
    assert get_required_approval(IncidentFactory(environment=environment), "public") is None
    assert get_required_approval(incident, "public") is not None


def test_stale_impact_form_does_not_add_a_removed_environment(environment, billing, ian, browser_for) -> None:
    incident, browser = IncidentFactory(environment=environment), browser_for(ian)
    scope_changes.set_impacts(incident, [ImpactChange(billing)], by=ian)
    page = browser.get(reverse("incidents:environments", args=[incident.pk]))
    [form] = [form for form in read_post_forms(page.text) if form.action.endswith(f"{billing.pk}/impact/")]
    scope_changes.remove_environment(incident, billing, by=ian)
    assert browser.post(form.action, form.data).status_code == 409
    assert scope.get_environments(Incident.objects.get(pk=incident.pk)) == [environment]
