"""Free-text input is accepted when unambiguous; otherwise the error explains the expected format."""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.lifecycle import change_contact
from apps.accounts.models import Holiday
from apps.core.exceptions import InvalidInputError
from apps.incidents.lifecycle import terms
from apps.incidents.models import Incident
from apps.readiness import deploy_gate
from apps.releases.gate import redeployment
from apps.releases.tracking.live_release import record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory
from tests.html import compact_html

ALL_SCOPES = ("read", "write", "admin")
INCIDENT_PAYLOAD = {"title": "Share links fail", "severity": "P1", "service": "portal", "environment": "production"}


@pytest.fixture
@shared_rows()
def admin(environment):
    return PersonFactory(organisation=environment.organisation, name="Ada Admin", roles=["admin", "incident-commander"])


@pytest.mark.parametrize(("user_input", "days", "name"), [
    ("2026-12-24 - 2027-01-02", 10, ""),
    ("2026-12-24, Christmas Eve", 1, "Christmas Eve"),
    ("24.12.2026 Christmas Eve", 1, "Christmas Eve"),
    ("24 December 2026", 1, ""),
])  # fmt: skip
def test_holidays_accept_several_date_formats(browser_for, admin, user_input, days, name):
    response = browser_for(admin).post(reverse("people:set_calendar"), {"closed": user_input, "extra_working_days": ""})
    assert response.status_code == 302, compact_html(response)
    holidays = list(Holiday.objects.all())
    assert (holidays[0].day, len(holidays), holidays[0].name) == (date(2026, 12, 24), days, name)


def test_client_names_reject_ambiguous_commas_and_deduplicate(browser_for, api_client_for, admin):
    browser, url = browser_for(admin), reverse("incidents:update_clients")
    response = browser.post(url, {"names": "Acme, Globex, Initech"})
    assert "could be one name or 3 names" in compact_html(response)
    assert browser.post(url, {"names": "Acme, Inc.\n“Lee, Ann and Partners”"}).status_code == 302
    assert browser.post(url, {"names": "Acme, Inc.\nLee, Ann and Partners"}).status_code == 302  # as displayed
    body = api_client_for(admin, ALL_SCOPES).put("/clients", {"names": ["Globex", "GLOBEX", "ACME, Inc."]}).json()
    assert [client["name"] for client in body["items"]] == ["ACME, Inc.", "Globex"]


@pytest.mark.parametrize(
    ("user_input", "severity"), [("p1", "P1"), ("P 2", "P2"), ("sev1", "P0"), ("SEV-1", "P0"), ("Critical", "P1")]
)
def test_severity_accepts_aliases_and_custom_names(api_client_for, admin, user_input, severity):
    terms.define_severity(admin.organisation, by=SYSTEM, severity="P0", name="SEV1")
    terms.define_severity(admin.organisation, by=SYSTEM, severity="p1", name="Critical")
    response = api_client_for(admin).post("/incidents", {**INCIDENT_PAYLOAD, "severity": user_input})
    assert response.json()["severity"] == severity
    assert len(api_client_for(admin).get("/incidents", severity=user_input).json()["items"]) == 1


def test_unknown_severity_error_lists_valid_ones(api_client_for, admin):
    terms.define_severity(admin.organisation, by=SYSTEM, severity="P0", name="SEV1")
    body = api_client_for(admin).post("/incidents", {**INCIDENT_PAYLOAD, "severity": "sev9"}).json()
    assert body["field"] == "severity"
    assert "P0, P1, P2 or P3. Custom names: P0 “SEV1”" in body["detail"]


def test_timestamps_need_a_zone_and_cannot_be_in_the_future(api_client_for, browser_for, admin, environment):
    api_client = api_client_for(admin)
    response = api_client.post("/incidents", {**INCIDENT_PAYLOAD, "started_at": "2026-08-18 21:00 AEST"})
    assert Incident.objects.get(pk=response.json()["id"]).started_at == datetime(2026, 8, 18, 11, tzinfo=UTC)
    for user_input in ("tomorrow 3pm", "2026-08-18 21:00"):
        assert (
            "2026-08-18T14:02:00Z"
            in api_client.post("/incidents", {**INCIDENT_PAYLOAD, "started_at": user_input}).json()["detail"]
        )
    future = timezone.now() + timedelta(days=2)
    form_data = {
        "title": "a",
        "severity": "P1",
        "environment": environment.pk,
        "started_at": f"{future:%Y-%m-%dT%H:%M}",
    }
    assert "“Start time” must not be in the future." in compact_html(
        browser_for(admin).post(reverse("incidents:new"), form_data)
    )


def test_versions_match_without_v_prefix(environment):
    good, bad = (DeploymentFactory(environment=environment, version=version) for version in ("v2.30.4", "v2.31.0"))
    # Pinned to the good release: only that version may be deployed.
    record_went_live(environment, good, by=SYSTEM, pinned=True)
    assert redeployment.get_pin_block_reason(environment, "2.30.4") == ""
    assert redeployment.get_pin_block_reason(environment, "2.31.0")
    # Unpinned: the bad release is still recognised as rolled back.
    environment.pins.update(lifted_at=timezone.now())
    bad.rolled_back_by = "RB-7"
    bad.save()
    assert "RB-7" in " ".join(deploy_gate.evaluate_gate(environment.service, environment, "2.31.0").reasons)


@pytest.mark.parametrize("user_input", ["(02) 9876 5432", "+49 30 1234567 ext. 12", "02079460000"])
def test_phone_numbers_accept_common_formats(admin, user_input):
    assert change_contact(admin, phone=user_input, by=admin).phone == user_input
    with pytest.raises(InvalidInputError, match="is not a valid phone number"):
        change_contact(admin, phone="ask Bob", by=admin)


def test_durations_accept_unit_suffixes(api_client_for, browser_for, admin):
    body = api_client_for(admin, ALL_SCOPES).put("/severities/P1", {"respond_minutes": "1h30"}).json()
    assert body["respond_minutes"] == 90
    form_data = {"P0_respond_minutes": "15m", "P1_respond_minutes": "a while"}
    assert "15m or 1h30" in compact_html(browser_for(admin).post(reverse("incidents:define_severities"), form_data))
    assert (
        browser_for(admin).post(reverse("incidents:define_severities"), {"P0_respond_minutes": "15m"}).status_code
        == 302
    )
    assert terms.list_severity_definitions(admin.organisation_id)[0].respond_minutes == 15
