"""Vercel simulator: asynchronous rollbacks, one job at a time, and the pin that a rollback leaves."""

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.accounts import LIVE, OLDER, PREVIOUS, Vercel


@pytest.fixture
def vercel(simulators: Simulators) -> Vercel:
    return Vercel(simulators)


def test_rollback_returns_empty_201_before_aliases_move(vercel: Vercel) -> None:
    response = vercel.rollback(PREVIOUS)
    assert (response.status, response.body) == (201, b"")
    assert vercel.get_alias_job()["jobStatus"] == "pending"
    # One entry for each of the three production aliases.
    assert vercel.list_live_deployments() == [LIVE, LIVE, LIVE]


def test_job_moves_aliases_one_at_a_time(vercel: Vercel, simulators: Simulators) -> None:
    vercel.rollback(PREVIOUS)
    simulators.advance(2.5)
    assert (vercel.get_alias_job()["jobStatus"], vercel.list_live_deployments()) == (
        "in-progress",
        [PREVIOUS, LIVE, LIVE],
    )
    simulators.advance(2)
    assert vercel.list_live_deployments() == [PREVIOUS, PREVIOUS, LIVE]
    simulators.advance(2)
    assert (vercel.get_alias_job()["jobStatus"], vercel.list_live_deployments()) == (
        "succeeded",
        [PREVIOUS, PREVIOUS, PREVIOUS],
    )
    job = vercel.get_alias_job()
    assert (job["type"], job["fromDeploymentId"], job["toDeploymentId"]) == ("rollback", LIVE, PREVIOUS)


def test_job_is_included_only_with_rollback_info(vercel: Vercel) -> None:
    vercel.rollback(PREVIOUS)
    assert "lastAliasRequest" not in vercel("GET", "/v9/projects/prj_portal").json()


@pytest.mark.parametrize("path", ["/v1", "/v9", "/v42", ""])
def test_any_api_version_prefix_is_served(vercel: Vercel, path: str) -> None:
    assert vercel("GET", f"{path}/projects/portal").json()["id"] == "prj_portal"


def test_second_rollback_during_job_returns_409(vercel: Vercel) -> None:
    vercel.rollback(PREVIOUS)
    assert vercel.rollback(OLDER).status == 409


def test_rollback_to_live_deployment_returns_409_or_is_skipped(vercel: Vercel, simulators: Simulators) -> None:
    assert vercel.rollback(LIVE).status == 409
    simulators.update_settings("vercel", repeat="skipped")
    assert vercel.rollback(LIVE).status == 201
    assert vercel.get_alias_job()["jobStatus"] == "skipped"


@pytest.mark.parametrize(
    ("deployment", "status"),
    [("dpl_3Er8uFaP", 422), ("dpl_6Pv5wNyG", 422), ("dpl_unknown", 404), ("dpl_Pp1aZq7R", 404)],
    ids=["failed build", "preview", "unknown", "other team"],
)
def test_invalid_target_is_rejected_without_effect(
    vercel: Vercel, simulators: Simulators, deployment: str, status: int
) -> None:
    assert vercel.rollback(deployment).status == status
    assert vercel.get_alias_job() is None
    assert simulators.effects("vercel") == []


def test_removed_deployment_returns_410(vercel: Vercel, simulators: Simulators) -> None:
    simulators.run_action("vercel", "remove", deployment=PREVIOUS)
    assert vercel.rollback(PREVIOUS).status == 410
    assert vercel("GET", f"/v13/deployments/{PREVIOUS}").status == 410


def test_hobby_plan_only_rolls_back_to_previous_deployment(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", plan="hobby")
    response = vercel.rollback(OLDER)
    assert response.status == 402
    assert "upgrade to Pro" in response.json()["error"]["message"]
    assert vercel.rollback(PREVIOUS).status == 201


def test_push_after_rollback_is_staged_until_promoted(vercel: Vercel, simulators: Simulators) -> None:
    vercel.rollback(PREVIOUS)
    simulators.advance(7)
    pushed = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    assert pushed["substate"] == "STAGED"
    assert vercel.list_live_deployments() == [PREVIOUS, PREVIOUS, PREVIOUS]
    assert vercel("POST", f"/v10/projects/prj_portal/promote/{pushed['deployment']}").status == 201
    simulators.advance(7)
    assert vercel.list_live_deployments() == [pushed["deployment"]] * 3
    # The promotion lifted the pin, so the next push goes live by itself.
    assert "rollbackDescription" not in vercel.get_project()
    next_push = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.2")
    assert vercel.list_live_deployments() == [next_push["deployment"]] * 3


def test_rollback_description_is_stored(vercel: Vercel) -> None:
    vercel("POST", f"/v1/projects/prj_portal/rollback/{PREVIOUS}?description=INC-1%20share%20links")
    assert vercel.get_project()["rollbackDescription"]["description"] == "INC-1 share links"


def test_failed_aliases_are_listed_and_job_fails(vercel: Vercel, simulators: Simulators) -> None:
    failing = "share.motion-mavericks.example"
    simulators.update_settings("vercel", failing_aliases=[failing])
    vercel.rollback(PREVIOUS)
    simulators.advance(7)
    assert vercel.get_alias_job()["jobStatus"] == "failed"
    assert vercel.list_live_deployments() == [PREVIOUS, LIVE, PREVIOUS]
    failed_aliases = vercel("GET", "/v9/projects/prj_portal/rollback/aliases?failedOnly=true").json()["aliases"]
    assert [entry["alias"]["alias"] for entry in failed_aliases] == [failing]


def test_job_can_be_configured_to_never_finish(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", job_ends=False)
    vercel.rollback(PREVIOUS)
    simulators.advance(3600)
    assert (vercel.get_alias_job()["jobStatus"], vercel.list_live_deployments()) == (
        "in-progress",
        [PREVIOUS, PREVIOUS, LIVE],
    )


def test_promotion_during_rolling_release_is_queued_with_202(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", rolling_release=True)
    assert vercel("POST", f"/v10/projects/prj_portal/promote/{PREVIOUS}").status == 202
    assert vercel.list_live_deployments() == [LIVE, LIVE, LIVE]


def test_deployment_list_is_filtered_and_paginated(vercel: Vercel) -> None:
    first_page = vercel("GET", "/v6/deployments?projectId=prj_portal&rollbackCandidate=true&limit=2").json()
    assert [deployment["uid"] for deployment in first_page["deployments"]] == [PREVIOUS, OLDER]
    next_page = vercel(
        "GET", f"/v6/deployments?projectId=prj_portal&limit=1&until={first_page['pagination']['next']}"
    ).json()
    # The seeded deployment that precedes OLDER.
    assert next_page["deployments"][0]["uid"] == "dpl_5Bn1mXcD"
    failed = vercel("GET", "/v6/deployments?state=ERROR").json()["deployments"]
    assert [deployment["uid"] for deployment in failed] == ["dpl_3Er8uFaP"]


def test_alias_reassignment_returns_previous_deployment(vercel: Vercel) -> None:
    body = {"alias": "api.motion-mavericks.example"}
    response = vercel("POST", f"/v2/deployments/{PREVIOUS}/aliases", body)
    assert (response.status, response.json()["oldDeploymentId"]) == (200, LIVE)
    # Repeating the assignment conflicts. Only the API's alias, the last of the three, has moved.
    assert vercel("POST", f"/v2/deployments/{PREVIOUS}/aliases", body).status == 409
    assert vercel.list_live_deployments() == [LIVE, LIVE, PREVIOUS]


def test_token_is_scoped_to_its_team(simulators: Simulators) -> None:
    partpulse = Vercel(simulators, "vercel_simulated_partpulse")
    assert partpulse("GET", "/v9/projects/prj_portal").status == 404
    assert partpulse("GET", "/v9/projects/partpulse?teamId=team_motion").status == 403
    assert Vercel(simulators, "nonsense")("GET", "/v2/user").json()["error"]["invalidToken"] is True


def test_read_only_token_cannot_roll_back(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", rights="read")
    assert vercel.rollback(PREVIOUS).status == 403
    assert vercel.get_alias_job() is None


def test_duplicate_variable_conflicts_and_sensitive_value_is_hidden(vercel: Vercel) -> None:
    response = vercel("POST", "/v10/projects/prj_portal/env", {"key": "A", "value": "1", "type": "sensitive"})
    assert response.status == 201
    duplicate = vercel("POST", "/v10/projects/prj_portal/env", {"key": "A", "value": "2"})
    assert (duplicate.status, duplicate.json()["failed"][0]["error"]["code"]) == (201, "ENV_CONFLICT")
    variables = vercel("GET", "/v10/projects/prj_portal/env").json()["envs"]
    assert {variable["key"]: variable["value"] for variable in variables}["A"] == ""


def test_job_can_be_held_until_arrive_action(simulators: Simulators) -> None:
    vercel = Vercel(simulators)
    simulators.update_settings("vercel", propagation_seconds=3600, job_ends=False)
    vercel.rollback(PREVIOUS)
    assert PREVIOUS not in vercel.list_live_deployments()
    assert simulators.run_action("vercel", "arrive") == {"arrived": ["prj_portal"]}
    assert vercel.list_live_deployments() == [PREVIOUS] * 3
    assert simulators.run_action("vercel", "arrive") == {"arrived": []}


def test_manual_move_during_job_moves_all_aliases(simulators: Simulators) -> None:
    vercel = Vercel(simulators)
    simulators.update_settings("vercel", propagation_seconds=3600, job_ends=False)
    vercel.rollback(PREVIOUS)
    other_deployment = next(iter({*vercel.list_live_deployments()} - {PREVIOUS}))
    assert simulators.run_action("vercel", "move", project="prj_portal", deployment=other_deployment) == {
        "live": other_deployment
    }
    assert vercel.list_live_deployments() == [other_deployment] * 3
    # The manual move ended the job, so a new rollback is accepted.
    assert vercel.rollback(PREVIOUS).status == 201
