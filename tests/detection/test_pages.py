"""The signals page, the alert section of the incident page, and the equivalent API."""

from __future__ import annotations

from typing import Any

import pytest

from apps.detection.models import AlertRule, IncidentDetection, PreApproval, UserReport, Watch
from apps.incidents.models import Incident
from tests.accounts.factories import PersonFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core


def test_create_watch_request_pre_approval_and_end_both(calm_scenario: Any) -> None:
    playbook, browser = calm_scenario.publish(WATCHED_PLAYBOOK).playbook, sign_in(calm_scenario.rae)
    form_data = {"playbook": playbook.pk, "environment": calm_scenario.environment.pk, "severity": "P1"}
    assert browser.post("/automatic-rollbacks/monitors/", form_data).status_code == 302
    duplicate_response = browser.post("/automatic-rollbacks/monitors/", form_data)
    assert duplicate_response.status_code == 422
    assert "is already monitored in portal production" in duplicate_response.content.decode()
    watch = Watch.objects.get()
    poll_watch_now(watch)
    page = browser.get("/automatic-rollbacks/").content.decode()
    assert "0 critical user reports in the last 60 min (threshold: 1)." in page
    assert "When a trigger is met, the portal requests approval." in page

    # Request and grant a pre-approval.
    response = browser.post(
        f"/automatic-rollbacks/monitors/{watch.pk}/pre-approval/",
        {"days": "7", "every_minutes": "60", "accepts_unknown_migrations": "on"},
    )
    assert response.status_code == 302
    approval_request = PreApproval.objects.get().approval_request
    approval_html = sign_in(calm_scenario.ava).get(f"/approvals/{approval_request.pk}/").content.decode()
    assert "Share links fail" in approval_html
    assert "Revision 1 only (currently published)" in approval_html
    for person in (calm_scenario.ava, calm_scenario.cleo):
        vote = {"decision": "approve", "content_hash": approval_request.content_hash}
        assert sign_in(person).post(f"/approvals/{approval_request.pk}/votes/", vote).status_code == 302
    page = browser.get("/automatic-rollbacks/").content.decode()
    assert "Starts automatically until" in page
    assert "pre-approved by Ava and Cleo" in page

    # Revoke it, then disable monitoring.
    assert browser.post(f"/automatic-rollbacks/monitors/{watch.pk}/revocation/").status_code == 302
    assert browser.post(f"/automatic-rollbacks/monitors/{watch.pk}/removal/").status_code == 302
    assert "No automatic rollbacks" in browser.get("/automatic-rollbacks/").content.decode()


def test_alert_rules_are_managed_on_their_own_page(calm_scenario: Any) -> None:
    browser = sign_in(PersonFactory(organisation=calm_scenario.organisation, roles=["admin"]))
    response = browser.post("/automatic-rollbacks/alert-rules/", {"labels": "team=web"})
    assert (response.status_code, response.context["form"]["labels"].value()) == (422, "team=web")
    form_data = {"labels": "team=web", "environment": calm_scenario.environment.pk, "severity": "P1"}
    response = browser.post("/automatic-rollbacks/alert-rules/", form_data, follow=True)
    assert (response.redirect_chain, len(response.context["rules"])) == ([("/alert-rules/", 302)], 1)


def test_incident_page_takes_user_reports_and_alert_verdict(calm_scenario: Any, watch: Watch) -> None:
    file_reports(calm_scenario)
    poll_watch_now(watch)
    incident, browser = Incident.objects.get(detected=True), sign_in(calm_scenario.rae)
    incident_url = incident.get_absolute_url()
    page = browser.get(incident_url, {"tab": "alerts"}).content.decode()
    assert "Alert review" in page
    assert "Add user report" in page
    assert (
        browser.post(f"{incident_url}user-reports/", {"text": "My link is dead", "critical": "on"}).status_code == 302
    )
    assert UserReport.objects.filter(incident=incident, critical=True, text="My link is dead").exists()
    assert browser.post(f"{incident_url}alert-classification/", {"is_real": "perhaps"}).status_code == 422
    assert browser.post(f"{incident_url}alert-classification/", {"is_real": "no"}).status_code == 302
    assert IncidentDetection.objects.get().confirmed is False
    assert "Marked as a false positive" in browser.get(incident_url, {"tab": "alerts"}).content.decode()


def test_api_manages_rules_watches_reports_and_pre_approvals(calm_scenario: Any) -> None:
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK).playbook
    admin = make_api_client(
        PersonFactory(organisation=calm_scenario.organisation, roles=["admin", "incident-commander"])
    )
    location = {"service": "portal", "environment": "production"}

    def send(path: str, status: int = 201, **body: Any) -> dict[str, Any]:
        response = admin.post(f"/api/v1/{path}", body, content_type="application/json")
        assert response.status_code == status, response.content
        return response.json()

    rule = send("alert-rules", **location, severity="P0", labels={"severity": "critical"})
    assert (
        rule["description"]
        == "alerts from any source with severity = critical declare a P0 incident in portal production"
    )
    assert send("alert-rules", 422, **location, severity="P0")["field"] == "labels"
    watch = send("monitors", **location, playbook=playbook.slug)
    assert send(f"monitors/{watch['id']}/pre-approval", days=99, status=422)["field"] == "days"
    # "asked" means that the pre-approval awaits votes.
    assert send(f"monitors/{watch['id']}/pre-approval", days=1)["pre_approval"]["state"] == "asked"
    assert send("user-reports", **location, critical=True)["incident"] is None
    assert (
        send(f"incidents/{calm_scenario.incident.pk}/alert-classification", 404, true_positive=True)["code"]
        == "not_found"
    )
    rows_by_path = {
        path: admin.get(f"/api/v1/{path}").json()["items"]
        for path in ("monitors", "alert-rules", "user-reports", "alerts")
    }
    # One monitor, one rule and one report exist, and no alert was raised.
    assert [len(items) for items in rows_by_path.values()] == [1, 1, 1, 0]
    for path in (f"monitors/{watch['id']}/pre-approval", f"monitors/{watch['id']}", f"alert-rules/{rule['id']}"):
        assert admin.delete(f"/api/v1/{path}").status_code == 204
    assert not AlertRule.objects.filter(retired_at=None).exists()
