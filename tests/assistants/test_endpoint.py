"""Authentication, limits, bad input and visibility at /mcp."""

import importlib
import re
import sys

import pytest
from django.test import Client
from django.urls import clear_url_caches
from django.utils import timezone

from apps import assistants
from apps.accounts.permissions import FULL_VISIBILITY
from apps.assistants import references
from apps.assistants.results import MAX_RESULT_LENGTH, build_result
from apps.assistants.tools import TOOLS
from apps.detection.alarms.detections import record_detection
from apps.incidents import lifecycle
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident, Note
from apps.incidents.timeline import notes
from apps.portal import urls
from apps.portal.http import errors
from apps.rollbacks.proposals.declaration import select_incident
from apps.status_pages.status_page import public_page, stakeholder_home, uptime
from apps.timeline.models import Event
from apps.web.rest_api import tokens
from tests.accounts.factories import PersonFactory
from tests.accounts.support.visibility import create_shop_only_person
from tests.assistants.support.client import LIST_TOOLS, Assistant
from tests.communications.support.public import create_probe_round
from tests.conventions.sources import DOCS, ROOT, list_module_paths
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.support.clients import sign_in


@pytest.fixture
@shared_rows()
def rae(db):
    return PersonFactory(name="Rae", roles=["incident-commander"])


@pytest.fixture
def assistant(rae):
    return Assistant(rae)


@pytest.fixture
def environment(rae):
    return EnvironmentFactory(service=ServiceFactory(organisation=rae.organisation, slug="shop", name="Web Shop"))


@pytest.fixture
def incident(rae, environment):
    return declare(rae, environment)


def declare(person, environment):
    fields = {"title": "Checkout fails", "severity": "P2", "summary": "Internal detail"}
    return lifecycle.declare(
        person.organisation, by=person, service=environment.service, environment=environment, **fields
    )


def has_uptime_gap(environment):
    records = uptime.load_public_records(environment.organisation, [environment.pk], timezone.now())
    return bool(records[environment.pk].disruptions)


def test_refused_requests_and_settings_page_do_not_load_the_sdk(rae, assistant, monkeypatch):
    monkeypatch.delattr(assistants, "server", raising=False)
    monkeypatch.setitem(sys.modules, "apps.assistants.server", None)  # importing it now raises
    browser = sign_in(rae)
    assert browser.get("/assistants/").status_code == 200
    for client in (Client(), browser):
        response = client.post("/mcp", LIST_TOOLS, content_type="application/json")
        assert response.status_code == 401
        assert response["WWW-Authenticate"] == "Bearer"
    assert assistant.post(LIST_TOOLS, Authorization="Bearer rb_wrong_token").status_code == 401
    assert assistant.post(LIST_TOOLS, Origin="https://other.example").status_code == 403
    assert assistant.post(LIST_TOOLS, Host="other.example").status_code == 400
    service = Assistant(None, organisation=rae.organisation, scopes=["read", "write"])
    assert service.post(LIST_TOOLS).status_code == 403
    assert Client().get("/mcp", headers=assistant.token.header).status_code == 405


def test_only_the_server_module_imports_the_sdk():
    sdk_import = re.compile(r"\n(import mcp|from mcp|from apps\.assistants\.server)")
    importers = {path for path in list_module_paths() if sdk_import.search((ROOT / path).read_text())}
    assert importers == {"apps/assistants/server.py"}


def test_rate_limit_is_shared_with_the_rest_api(assistant, monkeypatch):
    monkeypatch.setattr(tokens, "MAX_CALLS_PER_WINDOW", 1)
    assert Client().get("/api/v1/incidents", headers=assistant.token.header).status_code == 200
    response = assistant.post(LIST_TOOLS)
    assert response.status_code == 429
    assert response["Retry-After"]


def test_bad_input_gets_a_protocol_error_and_changes_nothing(assistant, incident):
    event_count = Event.objects.count()
    for version in ("2025-11-25", "2026-07-28"):
        for body in (b"{", b"\xff", b"[" * 5000, b'"\\u0000"', b"[]", b"null", b'{"id": 1}'):
            response = assistant.post(body, **{"MCP-Protocol-Version": version})
            assert response.status_code == 400, body
            assert response.json()["error"]["code"] in {-32700, -32600, -32602}
    assert assistant.post(LIST_TOOLS, **{"MCP-Protocol-Version": "1999-01-01"}).status_code == 400
    assert assistant.send("add_note", incident="INC-1", text="x" * 1_100_000).status_code == 413
    assert assistant.send("approve_rollback").json()["error"]["code"] == -32602
    assert assistant.post({**LIST_TOOLS, "method": "resources/list"}).json()["error"]["code"] == -32601
    for arguments in ({"owner": "me"}, {"state": "burning"}, {"after": "?"}):
        assert assistant.get_error("list_incidents", **arguments)["code"] == "invalid"
    assert "shop" in assistant.get_error("get_readiness", service="store")["message"]
    assert Event.objects.count() == event_count


def test_endpoint_is_under_the_base_path(assistant, incident, settings):
    def mount(base_path):
        settings.BASE_PATH = base_path
        importlib.reload(urls)
        clear_url_caches()

    mount("/portal")
    try:
        body = {**LIST_TOOLS, "method": "tools/call", "params": {"name": "list_incidents"}}
        response = assistant.post(body, "/portal/mcp", Origin=settings.BASE_URL)
        assert f"{settings.BASE_URL}/portal/incidents/" in response.text
    finally:
        mount("")


def test_unexpected_error_is_handled_by_django(assistant, monkeypatch):
    def fail(request, reference):
        raise RuntimeError("internal detail")

    monkeypatch.setattr(references, "resolve_incident", fail)
    monkeypatch.setattr(Client, "check_exception", lambda client, response: None)
    response = assistant.send("get_incident", incident="INC-1")
    assert response.status_code == 500
    assert "internal detail" not in response.text
    monkeypatch.setattr(errors, "is_restore_running", lambda: True)
    assert assistant.send("get_incident", incident="INC-1").json()["code"] == "database_restoring"


def test_foreign_objects_look_like_unknown_ones(incident):
    outsider = Assistant(PersonFactory(roles=["incident-commander"]))
    unknown_error = outsider.get_error("get_incident", incident="INC-99")
    for reference in (str(incident.pk), incident.reference, "9" * 30):
        assert outsider.get_error("get_timeline", incident=reference) == unknown_error
        assert outsider.get_error("add_note", incident=reference, text="x") == unknown_error
        assert outsider.get_error("propose_rollback", incident=reference) == unknown_error
    assert outsider.get_error("list_releases", service="shop") == outsider.get_error("list_releases", service="other")


def test_hidden_service_looks_like_an_unknown_one(rae, environment):
    hidden_service = ServiceFactory(organisation=rae.organisation, slug="billing")
    declare(rae, EnvironmentFactory(service=hidden_service))
    restricted = Assistant(create_shop_only_person(rae, environment, set()))
    assert restricted.call("list_incidents")["incidents"] == []
    assert restricted.get_error("get_incident", incident="INC-1")["code"] == "not_found"
    error = restricted.get_error("get_readiness", service="billing")
    assert error == restricted.get_error("get_readiness", service="other")
    assert "billing" not in error["message"]


def test_merged_incident_is_followed_only_for_reading(rae, assistant, environment, incident):
    merging.merge(declare(rae, environment), incident, by=rae)
    assert assistant.call("get_incident", incident="INC-2")["reference"] == "INC-1"
    assert assistant.get_error("add_note", incident="INC-2", text="x")["code"] == "incident_merged"


def test_stakeholder_sees_nothing_internal(rae, assistant, incident):
    assistant.call("add_note", incident=1, text="Internal note")
    stakeholder = Assistant(PersonFactory(organisation=rae.organisation, roles=["stakeholder"]))
    for tool in ("get_incident", "get_timeline"):
        assert "Internal" in str(assistant.call(tool, incident="inc-1"))
        assert "Internal" not in str(stakeholder.call(tool, incident="inc-1"))
    for tool in ("list_releases", "compare_releases", "dry_run_rollback"):
        assert stakeholder.get_error(tool, service="shop")["code"] == "forbidden"
    assert stakeholder.get_error("add_note", incident=1, text="x")["code"] == "forbidden"
    assert stakeholder.get_error("declare_incident", service="shop", title="x")["code"] == "forbidden"
    assert stakeholder.get_error("propose_rollback", incident=1)["code"] == "forbidden"


def test_read_token_cannot_write(rae):
    reader = Assistant(rae, scopes=["read"])
    assert reader.call("list_incidents", service=None)["incidents"] == []
    for tool in ("add_note", "declare_incident", "propose_rollback"):
        assert reader.get_error(tool)["code"] == "scope_missing"
    assert Event.objects.filter(details__via_assistant=True).count() == 3


def test_note_is_added_once_and_attributed(rae, assistant, incident):
    assert assistant.call("add_note", incident="INC-1", text="One\r\nTwo")["created"]
    assert not assistant.call("add_note", incident="INC-1", text="One\r\nTwo ")["created"]
    assert Note.objects.count() == 1
    event = Event.objects.get(details__via_assistant=True)
    assert event.actor_id == rae.pk
    assert event.visibility == "internal"
    assert "(via assistant)" in sign_in(rae).get(incident.get_absolute_url()).text


def test_timeline_is_paginated(rae, assistant, incident):
    for number in range(21):
        notes.add_note(incident, by=rae, text=f"Note {number}")
    first_page = assistant.call("get_timeline", incident="INC-1")
    last_page = assistant.call("get_timeline", incident="INC-1", before=first_page["next"])
    assert "Note 20" in first_page["events"][0]["text"]
    assert "Note 0" in last_page["events"][0]["text"]
    assert last_page["next"] is None


def test_result_is_bounded_and_reveals_invisible_text():
    result = build_result({"events": ["\U000e0041" + "x" * 9000] * 300})
    events = result.document["untrusted_data"]["events"]
    assert len(result.text) <= MAX_RESULT_LENGTH
    assert events[0].startswith("\ufffd")
    assert events[0].endswith("[truncated]")
    assert events[-1] == "[280 more omitted]"


def test_declaration_returns_the_open_incident(assistant, incident):
    result = assistant.call("declare_incident", service="web shop", title="Something else")
    assert not result["created"]
    assert result["reference"] == incident.reference


def test_invalid_declaration_creates_nothing(assistant, environment):
    for fields in ({"externally_visible": True}, {"severity": "P9"}, {"title": " "}, {"title": "x" * 201}):
        arguments = {"service": "shop", "title": "Checkout fails", **fields}
        assert assistant.get_error("declare_incident", **arguments)["code"] == "invalid"
    assert not Incident.objects.exists()


def test_monitoring_joins_a_declaration_only_once_confirmed(rae, assistant, environment):
    result = assistant.call("declare_incident", service="shop", title="Checkout returns 500", severity="p0")
    assert result["title"] == "Checkout returns 500"
    assert result["severity"] == "P0"
    declared = Incident.objects.get()
    signal = {"title": "Errors", "description": "Errors", "severity": "P1"}
    detected = record_detection(environment, **signal)
    assert detected != declared
    assert select_incident([environment], by=rae) == detected

    merging.merge(detected, declared, by=rae)
    assert not assistant.call("get_incident", incident="INC-1")["needs_confirmation"]
    assert record_detection(environment, **signal) == declared


def test_declaration_changes_no_status_page_until_a_person_acts(rae, assistant, environment):
    organisation = rae.organisation
    admin = PersonFactory(organisation=organisation, roles=["admin"])
    page = public_page.configure(organisation, by=admin, open=True, intro="", names={environment.pk: "Shop"})
    create_probe_round(environment)
    assistant.call("declare_incident", service="shop", title="Checkout fails", summary="Injected text")
    assistant.call("add_note", incident="INC-1", text="Injected text")
    assert public_page.build_page(page).components[0].state == "working"
    assert not has_uptime_gap(environment)
    assert not stakeholder_home.get_incidents(organisation, FULL_VISIBILITY).exists()
    assert not Event.objects.exclude(visibility="internal").filter(text__contains="Injected").exists()

    notes.add_note(Incident.objects.get(), by=rae, text="It is real")
    assert public_page.build_page(page).components[0].state == "unknown"
    assert has_uptime_gap(environment)
    assert stakeholder_home.get_incidents(organisation, FULL_VISIBILITY).get().via_assistant


def test_every_tool_is_documented():
    reference = (DOCS / "configure" / "connect-an-assistant.md").read_text()
    assert [name for name in TOOLS if f"`{name}`" not in reference] == []
