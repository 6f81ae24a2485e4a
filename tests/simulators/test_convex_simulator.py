"""The Convex simulator matches Convex's docs and official clients: functions, snapshots and the pipeline."""

import json
from io import BytesIO
from typing import Any
from zipfile import ZipFile

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

# ID of the seeded snapshot, which has 5 users.
SNAPSHOT = "1772330400000000000"


@pytest.fixture
def world(simulators: Simulators) -> dict[str, Any]:
    """The Convex simulator's description: its credentials and seeded organisations."""
    description: dict[str, Any] = simulators.account("convex")
    return description


@pytest.fixture
def auth_headers(world: dict[str, Any]) -> dict[str, str]:
    return {"Authorization": f"Convex {world['credentials']['deploy_key']}"}


def run_query(
    simulators: Simulators, path: str, args: Any = None, headers: Any = None, value_format: str = "json"
) -> RawResponse:
    body = {"path": path, "args": {} if args is None else args, "format": value_format}
    return send_request(f"{simulators.get_url('convex')}/api/query", "POST", headers=headers or {}, data=body)


def test_public_function_needs_no_authentication(simulators: Simulators) -> None:
    # The seed has five users.
    response = run_query(simulators, "users:count")
    assert (response.status, response.json()) == (200, {"status": "success", "value": 5, "logLines": []})
    assert run_query(simulators, "users:count", args=[{}]).json()["value"] == 5, (
        "the JavaScript client wraps the arguments in a list"
    )


@pytest.mark.parametrize("status", [200, 560])
def test_function_error_is_reported_in_body(status: int, simulators: Simulators) -> None:
    """Convex reports a function error with HTTP 200 or its own 560; the body is the same either way."""
    simulators.update_settings("convex", failed_status=status)
    simulators.run_action("convex", "break", organisation="derrimut", function="users:count")
    response = run_query(simulators, "users:count")
    assert (response.status, response.json()["status"]) == (status, "error")
    assert response.json()["errorData"] == {"kind": "broken"}
    assert "Could not find public function" in run_query(simulators, "users:nothing").json()["errorMessage"]


def test_system_functions_require_deploy_key(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    latest = "_system/cli/exports:getLatest"
    assert run_query(simulators, latest).json()["status"] == "error"
    assert run_query(simulators, latest, headers=auth_headers).json()["value"]["start_ts"].isdecimal()
    encoded = run_query(simulators, latest, headers=auth_headers, value_format="convex_encoded_json").json()["value"][
        "start_ts"
    ]
    assert list(encoded) == ["$integer"]
    assert run_query(simulators, latest, headers={"Authorization": "Convex prod:x|wrong"}).status == 401


def test_each_key_has_its_own_deployment(simulators: Simulators, world: dict[str, Any]) -> None:
    commits = {
        slug: run_query(
            simulators,
            "version:current",
            headers={"Authorization": f"Convex {organisation['credentials']['deploy_key']}"},
        ).json()["value"]["commit"]
        for slug, organisation in world["organisations"].items()
    }
    # The seed has four organisations, each deployed from a different commit.
    assert commits["derrimut"] == "d4415fb"
    assert len(set(commits.values())) == 4


def test_exports_run_one_at_a_time_and_produce_zip(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    base = simulators.get_url("convex")
    export_url = f"{base}/api/export/request/zip?includeStorage=false"
    assert send_request(export_url, "POST", headers=auth_headers).status == 200
    second_export = send_request(export_url, "POST", headers=auth_headers)
    assert (second_export.status, second_export.json()["code"]) == (400, "ExportInProgress")
    status_function = "_system/cli/exports:getLatest"
    assert run_query(simulators, status_function, headers=auth_headers).json()["value"]["state"] == "in_progress"
    simulators.advance(30)
    export = run_query(simulators, status_function, headers=auth_headers).json()["value"]
    assert export["state"] == "completed"
    download = send_request(f"{base}/api/export/zip/{export['start_ts']}", headers=auth_headers)
    assert download.headers["content-disposition"] == f"attachment; filename=snapshot_{export['start_ts']}.zip"
    with ZipFile(BytesIO(download.body)) as archive:
        assert "users/documents.jsonl" in archive.namelist()
        assert json.loads(archive.read("users/documents.jsonl").decode().splitlines()[0])["_id"] == "k17user0"


def upload_import(simulators: Simulators, headers: dict[str, str], content: bytes, mode: str = "replace") -> str:
    """Upload `content` as a one-part ZIP import and return the import's ID."""
    base = f"{simulators.get_url('convex')}/api/import"
    token = send_request(f"{base}/start_upload", "POST", headers=headers).json()["uploadToken"]
    part = send_request(
        f"{base}/upload_part?uploadToken={token}&partNumber=1", "POST", headers=headers, body=content
    ).json()
    body = {"import": {"mode": mode, "format": "zip"}, "uploadToken": token, "partTokens": [part]}
    import_id: str = send_request(f"{base}/finish_upload", "POST", headers=headers, data=body).json()["importId"]
    return import_id


def test_import_needs_confirmation_and_runs_asynchronously(
    simulators: Simulators, auth_headers: dict[str, str]
) -> None:
    base = simulators.get_url("convex")
    content = send_request(f"{base}/api/export/zip/{SNAPSHOT}", headers=auth_headers).body
    simulators.run_action("convex", "write", organisation="derrimut", table="users", count=3)
    import_id = upload_import(simulators, auth_headers, content)
    import_args = {"importId": import_id}
    state = run_query(simulators, "_system/cli/queryImport", import_args, auth_headers).json()["value"]["state"]
    assert state["state"] == "waiting_for_confirmation"
    assert simulators.effects("convex") == []
    assert send_request(f"{base}/api/perform_import", "POST", headers=auth_headers, data=import_args).status == 200
    # An import can be confirmed only once.
    assert send_request(f"{base}/api/perform_import", "POST", headers=auth_headers, data=import_args).status == 400
    assert (
        run_query(simulators, "_system/cli/queryImport", import_args, auth_headers).json()["value"]["state"]["state"]
        == "in_progress"
    )
    simulators.advance(30)
    (import_job,) = run_query(simulators, "_system/cli/queryImport:list", headers=auth_headers).json()["value"]
    assert import_job["state"] == {"state": "completed", "num_rows_written": "8"}  # all tables of the snapshot
    assert run_query(simulators, "users:count").json()["value"] == 5  # the three added users are gone


def test_invalid_zip_fails_before_confirmation(simulators: Simulators, auth_headers: dict[str, str]) -> None:
    import_id = upload_import(simulators, auth_headers, b"not a zip")
    state = run_query(simulators, "_system/cli/queryImport", {"importId": import_id}, auth_headers).json()["value"][
        "state"
    ]
    assert state["state"] == "failed"
    assert "Not a valid ZIP file" in state["error_message"]


def test_pipeline_deploys_known_commit(simulators: Simulators, world: dict[str, Any]) -> None:
    workflow = f"{simulators.get_url('convex')}/repos/derrimut/derrimut-platform/actions/workflows/deploy-convex.yml"
    token = {"Authorization": f"Bearer {world['credentials']['pipeline_token']}"}
    assert send_request(workflow, headers=token).json()["state"] == "active"
    assert send_request(workflow).status == 401
    body = {"ref": "main", "inputs": {"commit": "0c7d8e5"}}
    assert send_request(f"{workflow}/dispatches", "POST", headers=token, data=body).json()["workflow_run_id"]
    assert send_request(f"{workflow}/dispatches", "POST", headers=token, data={**body, "ref": "nope"}).status == 422
    simulators.advance(60)
    assert run_query(simulators, "version:current").json()["value"] == {"commit": "0c7d8e5"}
