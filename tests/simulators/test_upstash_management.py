"""Upstash developer API simulator: bare "OK" responses, asynchronous backups and token resets."""

import base64
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

DATABASE = "db-derrimut"


@pytest.fixture
def auth_headers(simulators: Simulators) -> dict[str, str]:
    """Basic auth headers for Derrimut's Upstash management account."""
    management = simulators.account("upstash")["organisations"]["derrimut"]["objects"]["management"]
    credentials = base64.b64encode(f"{management['email']}:{management['key']}".encode()).decode()
    return {"Authorization": f"Basic {credentials}"}


def call_api(
    simulators: Simulators, headers: dict[str, str], path: str, data: Any = None, method: str = ""
) -> RawResponse:
    """Call the management API under /v2/redis/. The method defaults to POST with `data`, and GET without."""
    verb = method or ("GET" if data is None else "POST")
    return send_request(f"{simulators.get_url('upstash')}/v2/redis/{path}", verb, headers=headers, data=data)


def run_redis_command(simulators: Simulators, token: str, *args: str) -> RawResponse:
    headers = {"Authorization": f"Bearer {token}"}
    return send_request(simulators.get_url("upstash"), "POST", headers=headers, data=list(args))


def test_account_sees_only_its_databases(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    (database,) = call_api(simulators, auth_headers, "databases").json()
    assert (database["database_id"], database["state"], database["modifying_state"]) == (DATABASE, "active", "")
    assert "rest_token" in database
    assert "rest_token" not in call_api(simulators, auth_headers, f"database/{DATABASE}?credentials=hide").json()
    assert call_api(simulators, auth_headers, "database/db-pulse").status == 404
    assert call_api(simulators, {"Authorization": "Basic bm86bm8="}, "databases").status == 401


def test_backup_is_created_listed_restored_and_deleted(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    simulators.update_settings("upstash", plan="payg")
    token = call_api(simulators, auth_headers, "databases").json()[0]["rest_token"]
    before = run_redis_command(simulators, token, "DBSIZE").json()["result"]
    assert call_api(simulators, auth_headers, f"create-backup/{DATABASE}", {"name": "pre-INC-42"}).json() == "OK"
    (pending,) = call_api(simulators, auth_headers, f"list-backup/{DATABASE}").json()
    assert (pending["name"], pending["state"]) == ("pre-INC-42", "pending")
    simulators.advance(30)
    (backup,) = call_api(simulators, auth_headers, f"list-backup/{DATABASE}").json()
    assert backup["state"] == "completed"
    # Restoring brings back the flushed keys and drops later writes.
    run_redis_command(simulators, token, "FLUSHDB")
    run_redis_command(simulators, token, "SET", "written", "since")
    assert (
        call_api(simulators, auth_headers, f"restore-backup/{DATABASE}", {"backup_id": backup["backup_id"]}).json()
        == "OK"
    )
    assert run_redis_command(simulators, token, "DBSIZE").json()["result"] == before
    assert run_redis_command(simulators, token, "GET", "written").json()["result"] is None
    delete_response = call_api(
        simulators, auth_headers, f"delete-backup/{DATABASE}/{backup['backup_id']}", method="DELETE"
    )
    assert delete_response.json() == "OK"
    assert call_api(simulators, auth_headers, f"list-backup/{DATABASE}").json() == []


def test_daily_backups_toggle_with_patch_or_post(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    for method, switch, enabled in (("PATCH", "enable", True), ("POST", "disable", False)):
        assert call_api(simulators, auth_headers, f"{switch}-dailybackup/{DATABASE}", method=method).json() == "OK"
        assert call_api(simulators, auth_headers, f"database/{DATABASE}").json()["daily_backup_enabled"] is enabled
    assert call_api(simulators, auth_headers, f"no-such-thing/{DATABASE}", method="POST").status == 404


def test_password_reset_invalidates_old_token(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    old_token = call_api(simulators, auth_headers, "databases").json()[0]["rest_token"]
    new_token = call_api(simulators, auth_headers, f"reset-password/{DATABASE}", {}).json()["rest_token"]
    assert run_redis_command(simulators, old_token, "PING").status == 401
    assert run_redis_command(simulators, new_token, "DBSIZE").status == 200
