"""Replays PostHog's outage of 2025-09-29, in which the rollback failed on permissions, in a new organisation."""

from datetime import timedelta

from django.db.models import F

from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.providers.models import Connection
from apps.readiness import checking
from apps.readiness.notifications import dispatch
from apps.rollbacks.engine import loop
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.readiness.support.notifications import advance
from tests.support.clients import make_api_client

PRODUCTION = {"service": "shop", "environment": "production"}


def post(client, path, body):
    response = client.post(f"/api/v1{path}", body, content_type="application/json")
    assert response.status_code < 300, response.text
    return response.json()


def set_up_production(client, simulators):
    account = simulators.account("vercel")
    fields = {"base_url": simulators.get_url("vercel"), **{name: account[name] for name in ("settings", "credentials")}}
    connection = post(client, "/connections", {"name": "Vercel", "provider": "vercel", **fields})
    post(client, "/services", {"slug": "shop", "name": "Shop"})
    environment = {"name": "production", "kind": "production", "connections": {"hosting": connection["id"]}}
    post(client, "/services/shop/environments", environment)
    references = {deployment["version"]: deployment["id"] for deployment in account["objects"]["deployments"]}
    for version in ("v2.30.4", "v2.31.0"):
        release = {"version": version, "reference": references[version], "migrations": [], "good": version == "v2.30.4"}
        post(client, "/deployments", {**PRODUCTION, **release})


def run_scheduled_check(client, *, minutes_later):
    """Check and notify as a worker does, and return the readiness."""
    advance(minutes_later)
    Connection.objects.update(checked_at=F("checked_at") - timedelta(minutes=minutes_later))
    checking.run_check(Environment.objects.get())
    dispatch.notify_of_changes()
    return client.get("/api/v1/services/shop/environments/production/readiness").json()


def test_lost_permission_is_reported_before_the_incident(
    transactional_db, provider_simulators, fast_engine, monkeypatch
):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    organisation = OrganisationFactory()
    admin, approver, _ = (
        make_api_client(PersonFactory(organisation=organisation, roles=roles))
        for roles in (["admin", "incident-commander"], ["technical-lead"], ["technical-lead"])
    )
    set_up_production(admin, provider_simulators)
    readiness = run_scheduled_check(admin, minutes_later=0)
    assert readiness["state"] == "ready", readiness
    notification_count = Notification.objects.count()

    provider_simulators.update_settings("vercel", rights="read")  # polling and every other read still work
    run_scheduled_check(admin, minutes_later=360)
    readiness = run_scheduled_check(admin, minutes_later=3)

    assert readiness["state"] == "not_ready"
    assert [check["name"] for check in readiness["checks"] if check["state"] != "ready"] == ["credentials"]
    assert Notification.objects.count() > notification_count
    assert not Incident.objects.exists()

    # A team that ignores the warning can propose and approve the rollback, but must then perform it manually.
    incident = post(admin, "/incidents", {**PRODUCTION, "title": "Flags fail", "severity": "P1"})
    run = post(admin, f"/incidents/{incident['id']}/rollbacks", {"playbook": "instant-rollback"})
    vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop"}
    post(approver, f"/rollbacks/{run['id']}/approvals", vote)
    loop.advance(run["id"])
    run = admin.get(f"/api/v1/rollbacks/{run['id']}").json()
    assert run["state"] == "needs_operator"
    assert [attempt["state"] for step in run["steps"] for attempt in step["attempts"]] == []

    provider_simulators.update_settings("vercel", rights="full")
    readiness = post(admin, "/services/shop/environments/production/readiness", {})
    assert {check["state"] for check in readiness["checks"] if check["name"] == "credentials"} == {"ready"}
