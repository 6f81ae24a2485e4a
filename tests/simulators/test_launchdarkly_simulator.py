"""LaunchDarkly simulator: token format, semantic and JSON patches, no-op changes and approvals."""

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.accounts import LaunchDarkly
from tests.simulators.fixtures import send_request

FLAG = "new-share-links"


@pytest.fixture
def launchdarkly(simulators: Simulators) -> LaunchDarkly:
    return LaunchDarkly(simulators)


def test_semantic_patch_toggles_flag_and_bumps_version_once(launchdarkly: LaunchDarkly, simulators: Simulators) -> None:
    before = launchdarkly.get_production_config(FLAG)
    assert before["on"] is True
    response = launchdarkly.patch_flag(FLAG, "turnFlagOff", comment="INC-1")
    assert response.json()["environments"]["production"]["on"] is False
    # The flag is already off, so this patch succeeds without changing anything.
    assert launchdarkly.patch_flag(FLAG, "turnFlagOff").status == 200
    after = launchdarkly.get_production_config(FLAG)
    assert after["version"] == before["version"] + 1
    assert [effect["on"] for effect in simulators.effects("launchdarkly")] == [False]


def test_sdk_key_reads_environment_flags(launchdarkly: LaunchDarkly, simulators: Simulators) -> None:
    url, key = simulators.get_url("launchdarkly"), simulators.account("launchdarkly")["objects"]["sdk_key"]
    launchdarkly.patch_flag(FLAG, "turnFlagOff")
    flag = send_request(f"{url}/sdk/latest-all", headers={"Authorization": key}).json()["flags"][FLAG]
    assert (flag["on"], flag["variations"][flag["offVariation"]]) == (False, False)
    assert send_request(f"{url}/sdk/latest-all", headers={"Authorization": "sdk-other"}).status == 401
    assert send_request(f"{url}/bulk", "POST", headers={"Authorization": key}, data=[]).status == 202


def test_semantic_patch_without_content_type_returns_400(launchdarkly: LaunchDarkly) -> None:
    body = {"environmentKey": "production", "instructions": [{"kind": "turnFlagOff"}]}
    assert launchdarkly("PATCH", f"/flags/portal/{FLAG}", body).status == 400
    assert launchdarkly.get_production_config(FLAG)["on"] is True


def test_json_patch_toggles_flag(launchdarkly: LaunchDarkly) -> None:
    patch = [{"op": "replace", "path": "/environments/production/on", "value": False}]
    assert launchdarkly("PATCH", f"/flags/portal/{FLAG}", {"patch": patch}).status == 200
    assert launchdarkly.get_production_config(FLAG)["on"] is False


def test_json_patch_with_failing_test_changes_nothing(launchdarkly: LaunchDarkly) -> None:
    version = launchdarkly("GET", f"/flags/portal/{FLAG}").json()["_version"]
    turn_off = {"op": "replace", "path": "/environments/production/on", "value": False}
    # A stale version conflicts and leaves the flag on; the current version turns it off.
    for expected_version, status in ((version - 1, 409), (version, 200)):
        patch = [{"op": "test", "path": "/_version", "value": expected_version}, turn_off]
        assert launchdarkly("PATCH", f"/flags/portal/{FLAG}", {"patch": patch}).status == status
        assert launchdarkly.get_production_config(FLAG)["on"] is (status == 409)


def test_dry_run_changes_nothing(launchdarkly: LaunchDarkly) -> None:
    content_type = "application/json; domain-model=launchdarkly.semanticpatch"
    body = {"environmentKey": "production", "instructions": [{"kind": "turnFlagOff"}]}
    response = launchdarkly("PATCH", f"/flags/portal/{FLAG}?dryRun=true", body, Content_Type=content_type)
    assert response.status == 200
    assert launchdarkly.get_production_config(FLAG)["on"] is True


@pytest.mark.parametrize(("flag", "kind", "status"), [("unknown", "turnFlagOff", 404), (FLAG, "explode", 400)])
def test_unknown_flag_or_instruction_is_rejected(launchdarkly: LaunchDarkly, flag: str, kind: str, status: int) -> None:
    assert launchdarkly.patch_flag(flag, kind).status == status


def test_bearer_prefix_is_rejected(launchdarkly: LaunchDarkly) -> None:
    url = f"{launchdarkly.base}/api/v2/flags/portal"
    response = send_request(url, headers={"Authorization": f"Bearer {launchdarkly.headers['Authorization']}"})
    assert (response.status, response.json()["code"]) == (401, "unauthorized")


def test_conflict_succeeds_on_retry(launchdarkly: LaunchDarkly, simulators: Simulators) -> None:
    simulators.update_settings("launchdarkly", conflicts=1)
    conflict = launchdarkly.patch_flag(FLAG, "turnFlagOff")
    assert (conflict.status, conflict.json()["code"]) == (409, "optimistic_locking_error")
    assert launchdarkly.patch_flag(FLAG, "turnFlagOff").status == 200


def test_required_approval_blocks_patch_until_request_is_applied(
    launchdarkly: LaunchDarkly, simulators: Simulators
) -> None:
    simulators.update_settings("launchdarkly", requires_approval=True)
    response = launchdarkly.patch_flag(FLAG, "turnFlagOff")
    assert (response.status, response.json()["code"]) == (405, "method_not_allowed")
    requests_path = f"/projects/portal/flags/{FLAG}/environments/production/approval-requests"
    body = {"description": "INC-1", "instructions": [{"kind": "turnFlagOff"}]}
    approval_response = launchdarkly("POST", requests_path, body)
    assert (approval_response.status, approval_response.json()["reviewStatus"]) == (201, "pending")
    request_id = approval_response.json()["_id"]
    assert launchdarkly("POST", f"{requests_path}/{request_id}/apply", {}).status == 400
    simulators.run_action("launchdarkly", "approve", request=request_id)
    assert launchdarkly("POST", f"{requests_path}/{request_id}/apply", {}).json()["status"] == "completed"
    assert launchdarkly.get_production_config(FLAG)["on"] is False


def test_flags_are_paginated_with_environments_on_request(launchdarkly: LaunchDarkly) -> None:
    first_page = launchdarkly("GET", "/flags/portal?limit=3&filter=filterEnv:production").json()
    assert (len(first_page["items"]), first_page["totalCount"]) == (3, 5)  # the seed has five flags
    assert set(first_page["items"][0]["environments"]) == {"production"}
    next_page = send_request(
        f"{launchdarkly.base}{first_page['_links']['next']['href']}", headers=launchdarkly.headers
    ).json()
    assert len(next_page["items"]) == 2
    assert "next" not in next_page["_links"]
    assert set(next_page["items"][0]["environments"]) == {"production"}
    assert "environments" not in launchdarkly("GET", "/flags/portal?limit=3").json()["items"][0]


def test_audit_log_records_flag_changes(launchdarkly: LaunchDarkly, simulators: Simulators) -> None:
    launchdarkly.patch_flag(FLAG, "turnFlagOff", comment="INC-1 step 1")
    simulators.run_action("launchdarkly", "switch", project="portal", flag=FLAG, on=True)
    entries = launchdarkly("GET", f"/auditlog?spec=proj/portal:env/production:flag/{FLAG}").json()["items"]
    assert [entry["titleVerb"] for entry in entries] == ["turned on the flag", "turned off the flag"]
    assert entries[1]["comment"] == "INC-1 step 1"
    assert launchdarkly.get_production_config(FLAG)["on"] is True
    # Pruning the log keeps the newest entry.
    assert simulators.run_action("launchdarkly", "tidy", organisation="motion-mavericks", keep=1) == {"removed": 1}
    (remaining_entry,) = launchdarkly("GET", f"/auditlog?spec=proj/portal:env/production:flag/{FLAG}").json()["items"]
    assert remaining_entry["_id"] == entries[0]["_id"]
    simulators.advance(31 * 24 * 3600)
    assert launchdarkly("GET", "/auditlog").json()["items"] == []


def test_next_links_cover_all_flags(launchdarkly: LaunchDarkly) -> None:
    page, keys = launchdarkly("GET", "/flags/portal?limit=2&tag=release").json(), []
    while page:
        keys += [flag["key"] for flag in page["items"]]
        next_page = page["_links"].get("next")
        page = launchdarkly("GET", next_page["href"].removeprefix("/api/v2")).json() if next_page else None
    # The seed has five flags, and none is listed twice.
    assert len(keys) == len(set(keys)) == 5


def test_approval_request_is_retrievable_and_cannot_be_self_reviewed(
    launchdarkly: LaunchDarkly,
) -> None:
    requests_path = f"/projects/portal/flags/{FLAG}/environments/production/approval-requests"
    approval_request = launchdarkly(
        "POST", requests_path, {"description": "INC-1", "instructions": [{"kind": "turnFlagOff"}]}
    ).json()
    assert [entry["_id"] for entry in launchdarkly("GET", requests_path).json()["items"]] == [approval_request["_id"]]
    assert launchdarkly("GET", f"/approval-requests/{approval_request['_id']}").json()["status"] == "pending"
    assert (
        launchdarkly("POST", f"/approval-requests/{approval_request['_id']}/reviews", {"kind": "approve"}).status == 403
    )
