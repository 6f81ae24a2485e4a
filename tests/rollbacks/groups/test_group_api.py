"""Coordinated rollbacks through the API and the CLI."""

import hashlib
import json
from unittest.mock import patch

import pytest

from apps.people.roles.changes import create_role, set_grant
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import RollbackGroup
from apps.timeline.audit_log import SYSTEM
from apps.web import rest_api
from rollback_portal.client import command_line, watching
from rollback_portal.client.api_client import PortalClient
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import run_cli
from tests.rollbacks.fleet import BOTH_APPROVERS, get_member
from tests.support.clients import make_api_client

__all__ = ["run_cli"]
WEB, EU, US = (
    {"service": service, "environment": environment, "playbook": "hosting"}
    for service, environment in (("web", "production"), ("api", "eu"), ("api", "us"))
)


def post(person, path, *scopes, **body):
    return make_api_client(person, *scopes).post(f"/api/v1{path}", body, content_type="application/json")


def list_members(group):
    return [member for stage in group["stages"] for member in stage["members"]]


def test_propose_approve_and_continue_after_a_failure(fleet):
    response = post(fleet.rae, f"/incidents/{fleet.incident.pk}/rollback-groups", stages=[[WEB], [EU, US]])
    assert response.status_code == 201, response.json()
    group = response.json()
    path = f"/rollback-groups/{group['id']}"
    lines = sorted(f"{member['group']['stage']}:{member['plan_hash']}\n" for member in list_members(group))
    assert group["plan_hash"] == hashlib.sha256("".join(lines).encode()).hexdigest()
    assert group["approvals"]["missing"] == ["founder", "client-success-lead"]

    vote = {"decision": "approve", "plan_hash": group["plan_hash"]}
    assert post(fleet.ava, f"{path}/approvals", "write", **vote).json()["code"] == "scope_missing"
    assert len(post(fleet.ava, f"{path}/approvals", **vote).json()["approvals"]["given"]) == 1
    (pending,) = make_api_client(fleet.cleo).get("/api/v1/approvals").json()["items"]
    assert pending["plan_hash"] == group["plan_hash"]
    fleet.reject_changes(fleet.web)
    assert post(fleet.cleo, f"/approvals/{pending['id']}/votes", **vote).json()["state"] == "granted"

    fleet.run(RollbackGroup.objects.get())
    group = make_api_client(fleet.rae).get(f"/api/v1{path}").json()
    assert (group["state"], group["can_continue"]) == ("needs_operator", True)
    assert post(fleet.rae, f"{path}/continuation", stage=1, reason="Independent").json()["current_stage"] == 2
    fleet.run(RollbackGroup.objects.get())
    group = make_api_client(fleet.rae).get(f"/api/v1{path}").json()
    assert [member["serving"]["version"] for member in list_members(group)] == ["v1.2.0", "v1.1.0", "v1.1.0"]


@pytest.mark.parametrize(
    ("stages", "field"),
    [([[WEB]], "stages"), ([[WEB] * 30, [EU] * 30], "stages"), ([[WEB], [{**EU, "environment": "ap"}]], "environment")],
)
def test_invalid_stages_are_refused(fleet, stages, field):
    response = post(fleet.rae, f"/incidents/{fleet.incident.pk}/rollback-groups", stages=stages)
    assert (response.status_code, response.json()["field"]) == (422, field)


def test_operator_of_one_service_sees_only_its_members_and_can_only_pause(fleet):
    role = create_role(fleet.organisation, name="API operator", by=SYSTEM)
    set_grant(role, fleet.eu.service, permission_codes=["see", "see_internal", "operate"], by=SYSTEM)
    operator = PersonFactory(organisation=fleet.organisation, roles=[role.slug])
    group = fleet.approve(fleet.propose())
    path = f"/rollback-groups/{group.pk}"

    response = make_api_client(operator).get(f"/api/v1{path}")
    assert ([member["service"] for member in list_members(response.json())], response.json()["hidden_members"]) == (
        ["api", "api"],
        1,
    )
    member_path = f"/rollbacks/{get_member(group, fleet.eu).pk}"
    for cancellation_path in (f"{path}/cancellation", f"{member_path}/cancellation"):
        assert post(operator, cancellation_path, reason="Not now").status_code == 403
    assert post(operator, f"{path}/pause", reason="Not now").json()["pause_requested"]
    assert post(operator, f"{member_path}/resume", reason="Now").status_code == 403
    assert not post(fleet.rae, f"{path}/resume", reason="Now").json()["pause_requested"]


def test_cli_proposes_approves_and_watches_one_rollback(fleet, run_cli):
    code, _, stderr = run_cli(fleet.rae, "propose", "--stage", "web", "--stage", "api/eu")
    assert (code, "SERVICE/ENVIRONMENT" in stderr) == (command_line.EXIT_USAGE, True)
    code, stdout, _ = run_cli(
        fleet.rae, "propose", "--playbook", "hosting", "--stage", "web/production", "--stage", "api/eu, api/us=1.0.0"
    )
    assert (code, stdout.startswith("CR-1  Roll back 2 services in 3 environments")) == (0, True)

    code, _, stderr = run_cli(fleet.ava, "approve", "--yes")
    assert (code, "Stage 2  RB-3  api us to v1.0.0" in stderr) == (0, True)
    assert json.loads(run_cli(fleet.cleo, "approve", "RB-2", "--json")[1])["state"] == "running"
    fleet.run(RollbackGroup.objects.get())
    code, stdout, _ = run_cli(fleet.rae, "watch", "cr-1")
    assert (code, "in 3 environments: succeeded" in stdout) == (0, True)


def test_cli_fetches_only_the_rollback_that_it_names(fleet, run_cli):
    fleet.vote(fleet.propose(), fleet.ava, "reject", note="No")
    fleet.vote(fleet.propose(), fleet.ava, "reject", note="No")
    for reference in ("RB-1", "CR-1"):
        with patch.object(rest_api, "paginate", wraps=rest_api.paginate) as paginate:
            assert f"{reference}  Roll back" in run_cli(fleet.rae, "watch", reference)[1]
        _request, listed = paginate.call_args_list[0].args
        assert [row.reference for row in listed] == [reference]
    for reference in ("RB-7", "RB-0", "CR-9999999999999999", "XY-1"):
        code, _, stderr = run_cli(fleet.ava, "approve", reference)
        assert (code, f"{reference} not found" in stderr) == (command_line.EXIT_USAGE, True)


@pytest.mark.parametrize("reference", ["RB-1", "CR-1"])
def test_watch_ends_with_the_last_event_instead_of_the_next_heartbeat(fleet, run_cli, monkeypatch, reference):
    group = fleet.propose()

    def stream(portal, target, after):
        fleet.vote(group, fleet.ava, "reject", note="No")
        yield from portal.paginate(f"/incidents/{fleet.incident.pk}/timeline")
        pytest.fail("It waited for a heartbeat.")

    monkeypatch.setattr(watching, "_stream_with_reconnect", stream)
    monkeypatch.setattr(watching, "MIN_REFRESH_SECONDS", 3600)
    assert run_cli(fleet.rae, "watch", reference)[0] == command_line.EXIT_NEGATIVE


def test_watch_ends_if_the_rollback_ends_while_the_timeline_is_read(fleet, run_cli, monkeypatch):
    group, paginate = fleet.propose(), PortalClient.paginate

    def reject_and_paginate(portal, path, **query):
        if path.endswith("/timeline"):
            fleet.vote(group, fleet.ava, "reject", note="No")
        return paginate(portal, path, **query)

    monkeypatch.setattr(PortalClient, "paginate", reject_and_paginate)
    monkeypatch.setattr(watching, "_stream_with_reconnect", lambda *args: pytest.fail("It waited for another event."))
    assert run_cli(fleet.rae, "watch", "CR-1")[0] == command_line.EXIT_NEGATIVE


def test_watch_prints_each_members_manual_instructions(fleet, run_cli, monkeypatch):
    revision = fleet.publish("drain", BOTH_APPROVERS, "{name: Drain the queue, manual: Stop the consumers.}")
    members = [MemberRequest(environment, revision) for environment in (fleet.eu, fleet.us)]
    fleet.run(fleet.approve(fleet.propose(members)))
    monkeypatch.setattr("rollback_portal.client.watching._stream_with_reconnect", lambda *args: ())
    _, stdout, _ = run_cli(fleet.rae, "watch", "CR-1")
    for reference in ("RB-1", "RB-2"):
        assert f"Instructions for step 1 of {reference}: Drain the queue\nStop the consumers." in stdout
