"""Supabase simulator: 201 without a body, downtime during a restore, and no restore unless the project is up."""

import time
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

REF = "motionmavericksabcde"


class Supabase:
    """Supabase management API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("supabase")
        token = simulators.account("supabase")["credentials"]["access_token"]
        self.headers = {"Authorization": f"Bearer {token}"}

    def __call__(self, method: str, path: str = "", data: Any = None) -> RawResponse:
        return send_request(f"{self.base}/v1/projects/{REF}{path}", method, headers=self.headers, data=data)

    def restore(self, seconds_ago: float = 3600) -> RawResponse:
        body = {"recovery_time_target_unix": int(time.time() - seconds_ago)}
        return self("POST", "/database/backups/restore-pitr", body)

    def get_status(self) -> str:
        project_status: str = self("GET").json()["status"]
        return project_status


@pytest.fixture
def supabase(simulators: Simulators) -> Supabase:
    return Supabase(simulators)


def test_restore_returns_empty_201_and_completes_later(supabase: Supabase, simulators: Simulators) -> None:
    response = supabase.restore()
    assert (response.status, response.body) == (201, b"")
    assert supabase.get_status() == "RESTORING"
    (database,) = supabase("GET", "/health?services=db").json()
    assert (database["status"], database["healthy"]) == ("UNHEALTHY", False)
    assert supabase.restore().status == 400, "only one restore can run at a time"
    simulators.advance(601)
    assert supabase.get_status() == "ACTIVE_HEALTHY"


@pytest.mark.parametrize(("ends", "status"), [("failed", "RESTORE_FAILED"), ("never", "RESTORING")])
def test_restore_can_fail_or_never_finish(supabase: Supabase, simulators: Simulators, ends: str, status: str) -> None:
    simulators.update_settings("supabase", restore_ends=ends)
    supabase.restore()
    simulators.advance(3 * 86400)
    assert supabase.get_status() == status


@pytest.mark.parametrize("seconds_ago", [8 * 86400, 10, -60])
def test_timestamp_outside_window_is_rejected(supabase: Supabase, seconds_ago: float) -> None:
    """The targets are too old, too recent and in the future."""
    window = supabase("GET", "/database/backups").json()["physical_backup_data"]
    target_time = time.time() - seconds_ago
    assert not window["earliest_physical_backup_date_unix"] <= target_time <= window["latest_physical_backup_date_unix"]
    response = supabase.restore(seconds_ago)
    assert response.status == 400
    assert response.json()["message"]


def test_backups_are_listed_newest_first_and_restored_by_id(supabase: Supabase, simulators: Simulators) -> None:
    simulators.run_action("supabase", "enable_all_restores")
    payload = supabase("GET", "/database/backups").json()
    assert [backup["id"] for backup in payload["backups"]] == [4007, 4006, 4005, 4004, 4003, 4002, 4001]
    assert (payload["pitr_enabled"], payload["walg_enabled"]) == (True, True)
    assert supabase("POST", "/database/backups/restore", {"id": 1}).status == 404
    assert supabase("POST", "/database/backups/restore", {"id": 4006}).status == 201


def test_restore_point_starts_pending_and_limits_name_length(supabase: Supabase, simulators: Simulators) -> None:
    simulators.run_action("supabase", "enable_all_restores")
    path = "/database/backups/restore-point"
    assert supabase("GET", f"{path}?name=mine").status == 404
    assert supabase("POST", path, {"name": "x" * 21}).status == 400
    response = supabase("POST", path, {"name": "mine"})
    assert (response.status, response.json()["status"]) == (201, "PENDING")
    simulators.advance(6)
    assert supabase("GET", f"{path}?name=mine").json()["status"] == "AVAILABLE"
    assert supabase("POST", "/database/backups/undo", {"name": "mine"}).status == 201
    assert supabase.get_status() == "RESTORING"


def test_ordinary_account_has_no_restore_points_or_daily_restores(supabase: Supabase) -> None:
    assert supabase("GET", "/database/backups").json()["backups"] == []
    for route, body in {"restore-point": {"name": "mine"}, "undo": {"name": "mine"}, "restore": {"id": 4006}}.items():
        assert supabase("POST", f"/database/backups/{route}", body).status == 400


def test_health_requires_service_names(supabase: Supabase) -> None:
    assert supabase("GET", "/health").status == 400
    names = [service["name"] for service in supabase("GET", "/health?services=db&services=rest").json()]
    assert names == ["db", "rest"]


def test_resuming_paused_project_does_not_restore_data(supabase: Supabase, simulators: Simulators) -> None:
    # /restore resumes a paused project. A point-in-time restore is rejected while the project is paused.
    assert supabase("POST", "/pause").status == 200
    assert supabase.get_status() == "INACTIVE"
    assert supabase.restore().status == 400
    assert supabase("POST", "/restore").status == 200
    assert supabase.get_status() == "ACTIVE_HEALTHY"
    assert [effect["kind"] for effect in simulators.effects("supabase")] == ["pause", "wake"]


def test_rate_limit_headers_and_429(supabase: Supabase, simulators: Simulators) -> None:
    first_response = supabase("GET")
    assert first_response.headers["x-ratelimit-limit"] == "120"
    assert 1 <= int(first_response.headers["x-ratelimit-reset"]) <= 60
    simulators.update_settings("supabase", requests_per_minute=1)
    throttled = [response for response in (supabase("GET") for _ in range(3)) if response.status == 429]
    assert throttled, "at least one request exceeds the limit, even if the window resets in between"
    assert throttled[0].headers["x-ratelimit-remaining"] == "0"


def test_token_is_scoped_to_its_project(supabase: Supabase, simulators: Simulators) -> None:
    response = send_request(f"{supabase.base}/v1/projects/partpulseabcdefghijk", headers=supabase.headers)
    assert (response.status, set(response.json())) == (403, {"message"})
    assert send_request(f"{supabase.base}/v1/projects", headers={"Authorization": "Bearer nobody"}).status == 401
    projects = send_request(f"{supabase.base}/v1/projects", headers=supabase.headers).json()
    assert [project["ref"] for project in projects] == [REF]


def test_read_only_sql_is_not_journalled(supabase: Supabase, simulators: Simulators) -> None:
    query = {"query": "select extract(epoch from pg_postmaster_start_time())::bigint as started"}
    response = supabase("POST", "/database/query/read-only", query)
    assert (response.status, set(response.json()[0])) == (201, {"started"})
    assert simulators.journal("supabase") == []


@pytest.mark.parametrize(("path", "expected"), [("/branches", []), ("/restore", ["available_versions"])], ids=str)
def test_auxiliary_cli_endpoints_are_served(supabase: Supabase, path: str, expected: list[str]) -> None:
    response = supabase("GET", path)
    assert response.status == 200
    assert list(response.json()) == expected
    assert {api_key["name"] for api_key in supabase("GET", "/api-keys").json()} == {"anon", "service_role"}
