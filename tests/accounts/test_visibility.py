"""A user limited to one service cannot discover others through pages, lists, IDs or streams."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.db import transaction
from django.test import Client
from django.utils import timezone

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Organisation, Person
from apps.accounts.permissions import (
    FULL_VISIBILITY,
    Visibility,
    get_internal_visibility,
    get_visibility,
    may,
    parse_visibility_key,
)
from apps.approvals.models import BreakGlass, PendingAcknowledgement, Rule
from apps.checklists import lifecycle as checklists
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import ReleaseWindow, Reservation
from apps.detection.models import Alert, AlertRule, Watch
from apps.drills.models import Drill
from apps.incidents.events import NOTE_ADDED
from apps.incidents.timeline import notes, streams
from apps.paging.models import Page
from apps.people.access import tokens
from apps.rollbacks import proposals
from apps.rollbacks.groups import proposals as group_proposals
from apps.status_pages.models import Outage
from apps.status_pages.status_page import shared_links
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM, record_event
from tests.accounts.support.routes import OPERATIONS, PAGES, PARAMETER, fetch_all_pages, fill_path, get_object_kind
from tests.accounts.support.visibility import create_shop_only_person, shop
from tests.approvals.baseline import approve_configuration
from tests.databases.factories import create_no_database_record
from tests.drills.factories import create_drill_schedule
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario", "shop"]


@pytest.fixture
def hidden_ids(scenario: Scenario) -> dict[str, str]:
    """IDs of the portal service's objects, which must stay hidden, by kind."""
    rollback = scenario.propose()
    freeze = start_freeze(
        scenario.organisation,
        by=scenario.rae,
        stops="deployments",
        scope="environment",
        service=scenario.environment.service,
        environment=scenario.environment,
        reason="Portal stands still",
    )
    checklist = checklists.create_checklist(
        scenario.incident, None, "Data", [{"text": "Count the rows", "due_at": rollback.proposed_at}], by=SYSTEM
    )
    note = notes.add_note(
        scenario.incident, by=scenario.rae, text="Seen", files=[notes.UploadedAttachment("log.txt", b"error")]
    )
    rows = {
        "service": scenario.environment.service,
        "environment": scenario.environment,
        "deployment": scenario.bad,
        "incident": scenario.incident,
        "rollback": rollback,
        "group": create_group(scenario, rollback),
        "question": rollback.approval_request,
        "freeze": freeze,
        "item": checklist.items.get(),
        "note": note,
        "file": note.attachments.get(),
        "update": post_update(scenario.incident, by=scenario.rae, audience="internal", text="Only for the team"),
        "link": shared_links.create_link(scenario.incident, by=scenario.rae, audience="public"),
        "outage": Outage.objects.create(
            organisation=scenario.organisation,
            environment=scenario.environment,
            **dict.fromkeys(("since", "until", "checked_at"), rollback.proposed_at),
        ),
        "schema_exemption": create_no_database_record(
            scenario.environment, scenario.rae, reason="For the portal alone"
        ),
        **create_schedule_rows(scenario),
        **create_monitoring_rows(scenario, rollback),
        **create_approval_rows(scenario, rollback),
    }
    return {name: str(row.pk) for name, row in rows.items()}


def create_group(scenario: Scenario, rollback: Any) -> Any:
    """Propose a coordinated rollback whose only member is in the hidden environment."""
    prepared = proposals.prepare(
        scenario.incident, by=scenario.rae, revision=rollback.revision, target=scenario.good, inputs={}
    )
    return group_proposals.propose([group_proposals.MemberDraft(1, *prepared)])


def create_schedule_rows(scenario: Scenario) -> dict[str, Any]:
    """Create a reservation and a release window in the hidden environment."""
    common_fields = {"organisation": scenario.organisation, "environment": scenario.environment}
    now = timezone.now()
    soon = now + timedelta(hours=1)
    return {
        "occupancy": Reservation.objects.create(
            **common_fields, person=scenario.ava, reason="For the portal alone", until=soon
        ),
        "window": ReleaseWindow.objects.create(
            **common_fields, name="For the portal alone", starts_at=now, ends_at=soon
        ),
    }


@transaction.atomic
def create_monitoring_rows(scenario: Scenario, rollback: Any) -> dict[str, Any]:
    """Create a watch, an alert rule, an alert, a page and a drill in the hidden environment."""
    common_fields = {"organisation": scenario.organisation, "environment": scenario.environment}
    playbook, marker = rollback.revision.playbook, "For the portal alone"
    rows = {
        "watch": Watch.objects.create(
            **common_fields,
            playbook=playbook,
            severity="P1",
            person=scenario.rae,
            next_check_at=timezone.now(),
            problem=marker,
        ),
        "alert_rule": AlertRule.objects.create(**common_fields, severity="P1", labels={"a": marker}),
        "alert": Alert.objects.create(
            **common_fields,
            connection=ConnectionFactory(organisation=scenario.organisation),
            key="1",
            title=marker,
            incident=scenario.incident,
        ),
        "page": Page.objects.create(
            **common_fields,
            incident=scenario.incident,
            severity="P1",
            title=marker,
            level="primary",
            triggered_at=timezone.now(),
            routed_at=timezone.now(),
        ),
        "drill_schedule": create_drill_schedule(playbook, scenario.environment, scenario.rae),
        "drill": Drill.objects.create(
            **common_fields, playbook=playbook, day=timezone.localdate(), state="held", outcome="worked", lessons=marker
        ),
    }
    return record_audit_events(scenario, rows)


@transaction.atomic
def create_approval_rows(scenario: Scenario, rollback: Any) -> dict[str, Any]:
    """Create an approval rule, a pending acknowledgement and a break-glass session."""
    common_fields = {"organisation": scenario.organisation}
    Organisation.objects.filter(pk=scenario.organisation.pk).update(break_glass_allowed=True)
    approve_configuration()
    now, environment, approval_request = rollback.proposed_at, scenario.environment, rollback.approval_request
    marker = "For the portal alone"
    rows = {
        "rule": Rule.objects.create(
            **common_fields, name=marker, environment=environment, required_approvers={"all_of": ["cto"]}
        ),
        "debt": PendingAcknowledgement.objects.create(
            **common_fields, approval_request=approval_request, person=scenario.ava, reason=marker, due_at=now
        ),
        "glass": BreakGlass.objects.create(
            **common_fields, person=scenario.ava, environment=environment, reason=marker, opened_at=now, ends_at=now
        ),
    }
    return record_audit_events(scenario, rows)


def record_audit_events(scenario: Scenario, rows: dict[str, Any]) -> dict[str, Any]:
    """Record the audit events that Postgres requires for directly created rows."""
    for row in rows.values():
        record_event(NOTE_ADDED, row, by=SYSTEM, incident=scenario.incident, note="For the portal alone")
    return rows


@pytest.fixture(
    params=[frozenset(), permission_codes.ALL_PERMISSIONS - {permission_codes.SEE}],
    ids=["no other permissions", "all other permissions"],
)
def nell(request: Any, scenario: Scenario, shop: Any) -> Person:
    """A person who sees only the shop, with either no other permissions or all of them."""
    return create_shop_only_person(scenario, shop, set(request.param))


@pytest.fixture
def privileged_nell(scenario: Scenario, shop: Any) -> Person:
    """A person who sees only the shop but has every other permission, so only visibility restricts them."""
    return create_shop_only_person(scenario, shop, set(permission_codes.ALL_PERMISSIONS - {permission_codes.SEE}))


def normalise_response(response: Any, name: str) -> tuple[int, str]:
    """Return the status and body without per-request values."""
    if response.streaming:
        return response.status_code, "a stream"
    text = response.content.decode().replace(f"/{name}", "/…")  # "the portal" also appears on every page
    return response.status_code, re.sub(
        r'name="csrfmiddlewaretoken" value="\w+"|<time.*?</time>|data-now="[^"]*"', "", text
    )


def list_hidden_strings(scenario: Scenario, hidden: dict[str, str]) -> list[str]:
    """Return the IDs and text of the portal service that a shop-only user must never see."""
    return [
        *(pk for kind, pk in hidden.items() if kind != "outage"),  # only a component's outages are listed
        scenario.incident.title,
        scenario.bad.version,
        scenario.good.version,
        "Portal stands still",
        "Count the rows",
        "For the portal alone",
    ]


def test_pages_respond_identically_for_hidden_and_unknown_ids(
    scenario: Scenario, hidden_ids: dict[str, str], privileged_nell: Person
) -> None:
    browser, failures, checked_count = sign_in(privileged_nell), [], 0
    for name, path in PAGES:
        if not PARAMETER.search(path) or not (kind := get_object_kind(path)):
            continue
        key, unknown = (hidden_ids[kind], str(uuid4())) if kind != "slug" else ("portal", "unknown")
        extra_args = ("production", hidden_ids["deployment"]) if kind == "slug" else ()
        for method in ("get", "post"):
            send = getattr(browser, method)
            hidden_response = normalise_response(send(fill_path(path, key, *extra_args)), key)
            checked_count += 1
            if hidden_response[0] == 405:
                continue  # returned before any lookup
            unknown_response = normalise_response(send(fill_path(path, unknown, *extra_args)), unknown)
            if hidden_response != unknown_response or hidden_response[0] not in {403, 404}:
                diff = set(hidden_response[1].splitlines()) ^ set(unknown_response[1].splitlines())
                failures.append((name, method, hidden_response[0], unknown_response[0], sorted(diff)[:3]))
    assert failures == []
    assert checked_count > 60  # guards against the loop skipping everything


def test_api_responds_identically_for_hidden_and_unknown_ids(
    scenario: Scenario, hidden_ids: dict[str, str], nell: Person
) -> None:
    client, failures, checked_count = make_api_client(nell), [], 0
    for method, path in OPERATIONS:
        if "{" not in path or not (kind := get_object_kind(path)):
            continue
        key, unknown = (hidden_ids[kind], str(uuid4())) if kind != "slug" else ("portal", "unknown")
        responses = [
            normalise_response(
                client.generic(method, fill_path(path, object_id, "production"), body, content_type="application/json"),
                object_id,
            )
            for object_id in (key, unknown)
            for body in [b"" if method == "get" else b"{}"]
        ]
        checked_count += 1
        if responses[0] != responses[1] or responses[0][0] not in {403, 404, 422}:
            failures.append((method, path, kind, responses))
    assert failures == []
    assert checked_count > 20  # guards against the loop skipping everything


def test_no_page_leaks_hidden_data(
    scenario: Scenario, shop: Any, hidden_ids: dict[str, str], privileged_nell: Person
) -> None:
    browser, client = sign_in(privileged_nell), make_api_client(privileged_nell)
    visible_ids = {"incident": str(shop.service.incidents.get().pk), "slug": "shop"}
    leaks = [
        (path, secret)
        for path, text in fetch_all_pages(browser, client, visible_ids, scenario)
        for secret in list_hidden_strings(scenario, hidden_ids)
        if secret in text
    ]
    assert leaks == []


def test_unrestricted_user_sees_all_hidden_data(scenario: Scenario, shop: Any, hidden_ids: dict[str, str]) -> None:
    """Control for the leak test: each hidden string does appear on some page for a user who may see it."""
    browser, client = sign_in(scenario.rae), make_api_client(scenario.rae)
    missing = set(list_hidden_strings(scenario, hidden_ids))
    for _, text in fetch_all_pages(browser, client, {**hidden_ids, "slug": "portal"}, scenario):
        missing = {secret for secret in missing if secret not in text}
        if not missing:
            break
    assert missing == set()


def test_restricted_user_sees_own_service(
    scenario: Scenario, shop: Any, hidden_ids: dict[str, str], nell: Person
) -> None:
    browser, client = sign_in(nell), make_api_client(nell)
    assert b"Baskets empty" in browser.get("/").content
    assert b"Baskets empty" in browser.get("/incidents/").content
    assert [row["slug"] for row in client.get("/api/v1/services").json()["items"]] == ["shop"]
    assert [row["title"] for row in client.get("/api/v1/incidents").json()["items"]] == ["Baskets empty"]
    assert [row["version"] for row in client.get("/api/v1/deployments").json()["items"]] == ["v7.7.7"]
    assert client.get("/api/v1/rollbacks").json()["items"] == []
    polled = browser.get("/now/").content.decode()
    assert "Baskets empty" in polled
    assert scenario.incident.title not in polled


def test_hidden_service_in_request_is_unknown_reference(scenario: Scenario, nell: Person) -> None:
    client = make_api_client(nell)
    for service in ("portal", str(scenario.environment.service_id), "unknown"):
        gate_response = client.get("/api/v1/gate", {"service": service, "environment": "production", "version": "v1"})
        assert (gate_response.status_code, gate_response.json()["code"]) == (422, "unknown_reference")
        body = {"title": "x", "severity": "P1", "service": service, "environment": "production"}
        create_response = client.post("/api/v1/incidents", body, content_type="application/json")
        assert (create_response.status_code, create_response.json()["code"]) == (422, "unknown_reference")
        assert create_response.json()["detail"] == "service: not found."


def test_audit_log_requires_full_visibility(scenario: Scenario, nell: Person) -> None:
    assert sign_in(nell).get("/audit/").status_code == 403
    assert make_api_client(nell).get("/api/v1/audit").status_code == 403


def test_stream_access_check_fails_after_visibility_is_revoked(scenario: Scenario, shop: Any, nell: Person) -> None:
    shop_incident = shop.service.incidents.get()
    can_follow_shop = streams.build_access_check(nell, streams.INTERNAL, shop_incident)
    can_follow_portal = streams.build_access_check(nell, streams.EXTERNAL, scenario.incident)
    assert can_follow_shop()
    assert not can_follow_portal()

    Grant.objects.filter(role__assignments__person=nell).delete()
    grants.sync_permissions(nell.roles.all())
    assert not can_follow_shop()


def test_rendering_is_keyed_by_visibility(scenario: Scenario, shop: Any, nell: Person) -> None:
    visibility = get_internal_visibility(nell)
    assert parse_visibility_key(visibility.key) == visibility == Visibility(services=frozenset({shop.service_id}))
    assert parse_visibility_key(get_internal_visibility(scenario.rae).key) == FULL_VISIBILITY


def test_see_internal_does_not_reveal_hidden_services(scenario: Scenario, shop: Any) -> None:
    person = create_shop_only_person(scenario, shop, {permission_codes.SEE_INTERNAL}, "reader")
    assert may(person, permission_codes.SEE_INTERNAL, scenario.incident)
    assert not get_visibility(person).unrestricted
    assert sign_in(person).get(f"/incidents/{scenario.incident.pk}/").status_code == 404


def test_service_token_sees_whole_organisation(scenario: Scenario) -> None:
    _, secret = tokens.create_token(scenario.organisation, person=None, name="pipeline", by=SYSTEM)
    client = Client(headers={"Authorization": f"Bearer {secret}"})
    assert client.get(f"/api/v1/incidents/{scenario.incident.pk}").status_code == 200
