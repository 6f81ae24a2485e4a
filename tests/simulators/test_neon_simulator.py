"""Neon simulator: sequential operations, 423 while they run, and restores that preserve the old branch."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

PROJECT, MAIN = "quiet-portal-028834", "br-main-motion-mavericks"
RESTORE = f"/branches/{MAIN}/restore"


class Neon:
    """Neon API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        description = simulators.account("neon")
        self.base = f"{simulators.get_url('neon')}/api/v2"
        self.headers = {"Authorization": f"Bearer {description['credentials']['api_key']}"}

    def __call__(self, method: str, path: str, data: Any = None, **headers: str) -> RawResponse:
        url = f"{self.base}/projects/{PROJECT}{path}"
        return send_request(url, method, headers={**self.headers, **headers}, data=data)

    def get_branch(self, name: str) -> dict[str, Any]:
        (match,) = [candidate for candidate in self("GET", "/branches").json()["branches"] if candidate["name"] == name]
        return match


@pytest.fixture
def neon(simulators: Simulators) -> Neon:
    return Neon(simulators)


def format_hour_ago() -> str:
    return (datetime.now(UTC) - timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")


def build_restore_body(**overrides: str) -> dict[str, str]:
    """Return a request body that restores main to an hour ago and preserves its current data as "main_before"."""
    return {
        "source_branch_id": MAIN,
        "source_timestamp": format_hour_ago(),
        "preserve_under_name": "main_before",
        **overrides,
    }


def test_restore_keeps_branch_id_and_moves_old_data_and_children_to_backup(neon: Neon, simulators: Simulators) -> None:
    response = neon("POST", RESTORE, build_restore_body())
    assert response.status == 200
    assert (response.json()["branch"]["id"], response.json()["branch"]["current_state"]) == (MAIN, "resetting")
    assert [operation["status"] for operation in response.json()["operations"]] == ["running"] + ["scheduling"] * 3
    simulators.advance(9)
    main, backup = neon.get_branch("main"), neon.get_branch("main_before")
    assert (main["id"], main["current_state"]) == (MAIN, "ready")
    assert "last_reset_at" in main
    assert "parent_id" not in main, "restored root branches stay roots"
    assert neon.get_branch("staging")["parent_id"] == backup["id"]
    schema = {
        branch_id: neon("GET", f"/branches/{branch_id}/schema?db_name=portal").json()["sql"]
        for branch_id in (MAIN, backup["id"])
    }
    # v2.31.0 migrated the schema less than an hour ago, so only the backup has its change.
    assert "v2_31_0" not in schema[MAIN]
    assert "v2_31_0" in schema[backup["id"]]


def test_operations_run_sequentially_and_lock_project(neon: Neon, simulators: Simulators) -> None:
    operation_id = neon("POST", RESTORE, build_restore_body()).json()["operations"][0]["id"]
    locked = neon("POST", "/branches", {"branch": {"name": "x"}})
    assert (locked.status, set(locked.json())) == (423, {"request_id", "code", "message"})
    simulators.advance(2.5)
    assert neon("GET", f"/operations/{operation_id}").json()["operation"]["status"] == "finished"
    statuses = [operation["status"] for operation in neon("GET", "/operations").json()["operations"]]
    assert statuses == ["scheduling", "scheduling", "running", "finished"], "operations are listed newest first"
    simulators.advance(7)
    assert neon("POST", "/branches", {"branch": {"name": "x"}}).status == 201


def test_operations_are_paginated(neon: Neon, simulators: Simulators) -> None:
    neon("POST", RESTORE, build_restore_body())
    simulators.advance(9)
    page = neon("GET", "/operations?limit=3").json()
    next_page = neon("GET", f"/operations?limit=3&cursor={page['pagination']['cursor']}").json()
    # A restore consists of four operations.
    assert (len(page["operations"]), len(next_page["operations"]), "pagination" in next_page) == (3, 1, False)


@pytest.mark.parametrize(
    ("changes", "status"),
    [
        ({"preserve_under_name": ""}, 400),
        ({"source_timestamp": ""}, 400),
        ({"source_timestamp": "2020-01-01T00:00:00Z"}, 400),
        ({"source_timestamp": "2990-01-01T00:00:00Z"}, 400),
        ({"source_timestamp": "yesterday"}, 400),
        ({"preserve_under_name": "staging"}, 409),
        ({"source_branch_id": "br-nowhere"}, 404),
    ],
    ids=str,
)
def test_invalid_restore_request_is_rejected(
    neon: Neon, simulators: Simulators, changes: dict[str, str], status: int
) -> None:
    response = neon("POST", RESTORE, build_restore_body(**changes))
    assert response.status == status
    assert response.json()["message"]
    assert simulators.effects("neon") == []


def test_point_in_time_branch_has_parent_and_timestamp(neon: Neon, simulators: Simulators) -> None:
    simulators.update_settings("neon", echoes_parent_timestamp=True)
    timestamp = format_hour_ago()
    body = {
        "branch": {"name": "look", "parent_id": MAIN, "parent_timestamp": timestamp},
        "endpoints": [{"type": "read_write"}],
    }
    response = neon("POST", "/branches", body)
    assert (response.status, len(response.json()["endpoints"]), len(response.json()["operations"])) == (201, 1, 2)
    assert response.json()["branch"]["current_state"] == "init"
    simulators.advance(5)
    branch = neon.get_branch("look")
    assert (branch["parent_id"], branch["parent_timestamp"], branch["current_state"]) == (MAIN, timestamp, "ready")
    assert neon("DELETE", f"/branches/{branch['id']}").status == 200
    # Deleting a branch that is already gone returns 204.
    assert neon("DELETE", f"/branches/{branch['id']}").status == 204


def test_default_branch_with_children_cannot_be_deleted(neon: Neon) -> None:
    assert neon("DELETE", f"/branches/{MAIN}").status == 422


def test_snapshot_is_created_and_restored_into_new_branch(neon: Neon, simulators: Simulators) -> None:
    snapshot = neon("POST", f"/branches/{MAIN}/snapshot?name=before").json()["snapshot"]
    simulators.advance(3)
    assert [entry["name"] for entry in neon("GET", "/snapshots").json()["snapshots"]] == ["before"]
    response = neon("POST", f"/snapshots/{snapshot['id']}/restore", {"name": "again"})
    assert (response.status, response.json()["branch"]["name"]) == (200, "again")


def test_finalising_snapshot_restore_swaps_branches(neon: Neon, simulators: Simulators) -> None:
    snapshot = neon("POST", f"/branches/{MAIN}/snapshot?name=before").json()["snapshot"]
    simulators.advance(3)
    restored_id = neon("POST", f"/snapshots/{snapshot['id']}/restore", {"name": "again"}).json()["branch"]["id"]
    simulators.advance(3)
    assert neon("POST", f"/branches/{restored_id}/finalize_restore", {}).status == 200
    assert (neon.get_branch("main")["id"], neon.get_branch("main (old)")["id"]) == (restored_id, MAIN)
    (endpoint,) = neon("GET", "/endpoints").json()["endpoints"]
    assert endpoint["branch_id"] == restored_id, "the endpoint moves to the restored branch"
    simulators.advance(5)
    # A restore can be finalised only once.
    assert neon("POST", f"/branches/{restored_id}/finalize_restore", {}).status == 400


def test_compute_restart_disable_and_connection_uri(neon: Neon, simulators: Simulators) -> None:
    endpoint = "ep-main-motion-mavericks"
    restart_response = neon("POST", f"/endpoints/{endpoint}/restart")
    assert [operation["action"] for operation in restart_response.json()["operations"]] == [
        "suspend_compute",
        "start_compute",
    ]
    simulators.advance(5)
    disable_response = neon("PATCH", f"/endpoints/{endpoint}", {"endpoint": {"disabled": True}})
    assert disable_response.json()["endpoint"]["disabled"] is True
    uri = neon("GET", f"/connection_uri?branch_id={MAIN}&database_name=portal&role_name=portal_owner&pooled=true")
    assert f"@{endpoint}-pooler." in uri.json()["uri"]


def test_error_echoes_request_id(neon: Neon) -> None:
    response = neon("GET", "/branches/br-nowhere", **{"X-Request-ID": "mine"})
    assert (response.status, response.json()["request_id"]) == (404, "mine")


def test_api_key_is_scoped_to_its_organisation(simulators: Simulators) -> None:
    key = simulators.account("neon")["organisations"]["partpulse"]["credentials"]["api_key"]
    headers = {"Authorization": f"Bearer {key}"}
    base = f"{simulators.get_url('neon')}/api/v2/projects"
    assert send_request(f"{base}/{PROJECT}", headers=headers).status == 404
    assert [project["id"] for project in send_request(base, headers=headers).json()["projects"]] == [
        "quiet-partpulse-028834"
    ]
    assert send_request(base, headers={"Authorization": "Bearer nobody"}).status == 401
    assert send_request(f"{simulators.get_url('neon')}/projects", headers=headers).status == 404, (
        "all routes are under /api/v2"
    )
