"""What people type at each door: taken where it means one thing, else answered with how to write it."""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.lifecycle import change_contact
from apps.accounts.models import Holiday
from apps.deployments import lifecycle as deployments
from apps.deployments.releases import redeployment
from apps.incidents import terms
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory
from tests.html import html_of

ALL = ("read", "write", "admin")
INCIDENT = {"title": "Share links fail", "severity": "P1", "service": "portal", "environment": "production"}


@pytest.fixture
def admin(environment):
    return PersonFactory(organisation=environment.organisation, name="Ada Admin", roles=["admin", "incident-commander"])


@pytest.mark.parametrize(("typed", "days", "name"), [
    ("2026-12-24 - 2027-01-02", 10, ""),
    ("2026-12-24, Christmas Eve", 1, "Christmas Eve"),
    ("24.12.2026 Christmas Eve", 1, "Christmas Eve"),
    ("24 December 2026", 1, ""),
])  # fmt: skip
def test_free_days(page, admin, typed, days, name):
    answer = page(admin).post(reverse("accounts:set_calendar"), {"closed": typed, "worked": ""})
    assert answer.status_code == 302, html_of(answer)
    kept = list(Holiday.objects.all())
    assert (kept[0].day, len(kept), kept[0].name) == (date(2026, 12, 24), days, name)


def test_clients(page, program, admin):
    browser, address = page(admin), reverse("incidents:name_clients")
    refused = browser.post(address, {"names": "Acme, Globex, Initech"})
    assert "can be one name or 3" in html_of(refused)
    assert browser.post(address, {"names": "Acme, Inc.\n“Lee, Ann and Partners”"}).status_code == 302
    assert browser.post(address, {"names": "Acme, Inc.\nLee, Ann and Partners"}).status_code == 302  # as it is shown
    told = program(admin, ALL).put("/clients", {"names": ["Globex", "GLOBEX", "ACME, Inc."]}).json()
    assert [one["name"] for one in told["items"]] == ["ACME, Inc.", "Globex"]


@pytest.mark.parametrize(
    ("typed", "severity"), [("p1", "P1"), ("P 2", "P2"), ("sev1", "P0"), ("SEV-1", "P0"), ("Critical", "P1")]
)
def test_severities(program, admin, typed, severity):
    terms.define_severity(admin.organisation, by=SYSTEM, severity="P0", name="SEV1")
    terms.define_severity(admin.organisation, by=SYSTEM, severity="p1", name="Critical")
    answer = program(admin).post("/incidents", {**INCIDENT, "severity": typed})
    assert answer.json()["severity"] == severity
    assert len(program(admin).get("/incidents", severity=typed).json()["items"]) == 1


def test_a_severity_that_nobody_has_named_is_answered_with_those_there_are(program, admin):
    terms.define_severity(admin.organisation, by=SYSTEM, severity="P0", name="SEV1")
    told = program(admin).post("/incidents", {**INCIDENT, "severity": "sev9"}).json()
    assert told["field"] == "severity"
    assert "P0, P1, P2 or P3. Here they are called P0 “SEV1”" in told["detail"]


def test_moments(program, page, admin, environment):
    say = program(admin)
    answer = say.post("/incidents", {**INCIDENT, "started_at": "2026-08-18 21:00 AEST"})
    assert Incident.objects.get(pk=answer.json()["id"]).started_at == datetime(2026, 8, 18, 11, tzinfo=UTC)
    for typed in ("tomorrow 3pm", "2026-08-18 21:00"):
        assert "2026-08-18T14:02:00Z" in say.post("/incidents", {**INCIDENT, "started_at": typed}).json()["detail"]
    later = timezone.now() + timedelta(days=2)
    given = {"title": "a", "severity": "P1", "environment": environment.pk, "started_at": f"{later:%Y-%m-%dT%H:%M}"}
    assert "“Since when” lies in the future." in html_of(page(admin).post(reverse("incidents:new"), given))


def test_versions(environment):
    good, bad = (DeploymentFactory(environment=environment, version=version) for version in ("v2.30.4", "v2.31.0"))
    deployments.went_live(environment, good, by=SYSTEM, pinned=True)
    assert redeployment.why_not(environment, "2.30.4") == ""
    assert redeployment.why_not(environment, "2.31.0")
    environment.pins.update(lifted_at=timezone.now())
    bad.taken_back_by = "RB-7"
    bad.save()
    assert "RB-7" in redeployment.why_taken_back(environment, "2.31.0")


@pytest.mark.parametrize("typed", ["(02) 9876 5432", "+49 30 1234567 ext. 12", "02079460000"])
def test_phone_numbers(admin, typed):
    assert change_contact(admin, phone=typed, by=admin).phone == typed
    with pytest.raises(Unacceptable, match="cannot be dialled"):
        change_contact(admin, phone="ask Bob", by=admin)


def test_minutes(program, page, admin):
    told = program(admin, ALL).put("/severities/P1", {"respond_minutes": "1h30"}).json()
    assert told["respond_minutes"] == 90
    given = {"P0_respond_minutes": "15m", "P1_respond_minutes": "a while"}
    assert "15m or 1h30" in html_of(page(admin).post(reverse("incidents:define_severities"), given))
    assert page(admin).post(reverse("incidents:define_severities"), {"P0_respond_minutes": "15m"}).status_code == 302
    assert terms.meanings(admin.organisation_id)[0].respond_minutes == 15
