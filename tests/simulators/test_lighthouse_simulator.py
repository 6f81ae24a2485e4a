"""The Lighthouse CI simulator matches the routes of GoogleChrome/lighthouse-ci, including uploads."""

import json
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

PROJECT = "5f4c1a2e-0000-4000-8000-000000000001"


class LighthouseClient:
    """Lighthouse CI API client."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("lighthouse")

    def __call__(self, method: str, path: str, data: Any = None, **headers: str) -> RawResponse:
        return send_request(f"{self.base}{path}", method, data=data, headers=headers)

    def list_builds(self, query: str = "") -> list[dict[str, Any]]:
        return self("GET", f"/v1/projects/{PROJECT}/builds?{query}").json()


@pytest.fixture
def server(simulators: Simulators) -> LighthouseClient:
    return LighthouseClient(simulators)


def test_project_is_found_by_slug_or_id_without_its_token(server: LighthouseClient) -> None:
    by_slug = server("GET", "/v1/projects/slug:portal").json()
    assert by_slug == server("GET", f"/v1/projects/{PROJECT}").json()
    assert (by_slug["id"], by_slug["token"], by_slug["baseBranch"]) == (PROJECT, "", "main")
    # There is one project for each of the four seeded organisations.
    assert len(server("GET", "/v1/projects").json()) == 4
    missing = server("GET", "/v1/projects/slug:nobody")
    assert (missing.status, missing.body) == (404, b"Not Found")


def test_builds_are_listed_newest_first_and_filtered(server: LighthouseClient) -> None:
    builds = server.list_builds()
    # The commits of the seeded releases v2.31.0 and v2.30.4.
    assert [build["hash"][:7] for build in builds][:2] == ["9c41e7d", "4be02aa"]
    assert builds[0]["runAt"] > builds[1]["runAt"]
    assert len(server.list_builds("limit=2")) == 2
    assert server.list_builds("branch=nowhere") == []
    assert [build["hash"] for build in server.list_builds(f"hash={builds[1]['hash']}")] == [builds[1]["hash"]]


def test_ancestor_is_previous_build_on_base_branch(server: LighthouseClient) -> None:
    latest, previous, *_, oldest = server.list_builds()
    path = f"/v1/projects/{PROJECT}/builds"
    assert server("GET", f"{path}/{latest['id']}/ancestor").json()["id"] == previous["id"]
    assert server("GET", f"{path}/{oldest['id']}/ancestor").status == 404


def test_statistics_have_medians_by_page(server: LighthouseClient, simulators: Simulators) -> None:
    path = f"/v1/projects/{PROJECT}/builds/{server.list_builds()[0]['id']}/statistics"
    medians = {
        statistic["url"]: statistic["value"]
        for statistic in server("GET", path).json()
        if statistic["name"] == "category_performance_median"
    }
    assert medians == {
        "https://portal.motion-mavericks.example/": 0.61,
        "https://portal.motion-mavericks.example/share/1": 0.61,
    }
    simulators.update_settings("lighthouse", averages=True)
    assert "category_performance_average" in {statistic["name"] for statistic in server("GET", path).json()}


def test_uploaded_build_has_statistics_once_sealed(server: LighthouseClient) -> None:
    token = {"token": "build-token-motion-mavericks"}
    assert server("POST", "/v1/projects/lookup", token).json()["id"] == PROJECT
    assert server("POST", "/v1/projects/lookup", {"token": "nobody"}).status == 404
    path = f"/v1/projects/{PROJECT}/builds"
    build_body = {"hash": "f" * 40, "branch": "main", "lifecycle": "unsealed", "commitMessage": "x"}
    build = server("POST", path, build_body).json()
    # Duplicate builds are rejected, and so is sealing a build that has no runs.
    assert server("POST", path, build_body).status == 422
    assert server("PUT", f"{path}/{build['id']}/lifecycle", "sealed").status == 422
    report = json.dumps({"categories": {"performance": {"score": 0.88}}})
    server("POST", f"{path}/{build['id']}/runs", {"url": "https://a.example/", "lhr": report, "representative": False})
    assert server("GET", f"{path}/{build['id']}/statistics").json() == []
    assert server("PUT", f"{path}/{build['id']}/lifecycle", "sealed").status == 204
    statistics = server("GET", f"{path}/{build['id']}/statistics").json()
    assert {"category_performance_median": 0.88}.items() <= {
        statistic["name"]: statistic["value"] for statistic in statistics
    }.items()
    # -1 marks a category that is missing from the report.
    assert {statistic["value"] for statistic in statistics if statistic["name"] == "category_seo_median"} == {-1}


def test_password_protects_all_but_health_endpoint(server: LighthouseClient, simulators: Simulators) -> None:
    simulators.update_settings("lighthouse", password="open sesame")
    response = server("GET", "/version")
    assert (response.status, response.headers["www-authenticate"]) == (401, "Basic")
    # The header encodes "lhci:open sesame".
    assert server("GET", "/version", Authorization="Basic bGhjaTpvcGVuIHNlc2FtZQ==").body == b"0.15.1"
    assert server("GET", "/healthz").body == b"healthy"
