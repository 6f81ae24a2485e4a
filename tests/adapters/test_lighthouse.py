"""Lighthouse CI adapter: scores of the latest build, and comparison with a baseline after a rollback."""

from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import Responder, respond_by_route, respond_with
from tests.simulators.fixtures import send_request as http_ask

LIGHTHOUSE = registry.get_provider("lighthouse")
GOOD_COMMIT, BROKEN_COMMIT = "4be02aa", "9c41e7d"  # previous release (scores 94) and current release (scores 61)
PAGE = "https://portal.motion-mavericks.example/"
PROJECT = "5f4c1a2e-0000-4000-8000-000000000009"
BUILD, PREVIOUS_BUILD = "7a9d3b60-0001-4000-8000-000000000002", "7a9d3b60-0001-4000-8000-000000000001"


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Motion Mavericks' project."""
    return connect("lighthouse")


def run_check(access: ConnectionConfig, check: str, **overrides: Any) -> CheckResult:
    """Run a performance check over the last hour, with a lower limit that any value passes unless overridden."""
    parameters = {"category": "performance", "window_minutes": 60, "above": -1000, **overrides}
    return LIGHTHOUSE.run_check(access, ActionCall(check, parameters))


def add_build(simulators: Simulators, commit: str = GOOD_COMMIT, **params: Any) -> None:
    """Simulate a Lighthouse CI run for a commit."""
    # Repeat the short hash to make a 40-character one.
    simulators.run_action("lighthouse", "measure", organisation="motion-mavericks", hash=(commit * 6)[:40], **params)


def test_score_is_median_of_worst_page(access: ConnectionConfig) -> None:
    result = run_check(access, "score", above=90)
    # The seeded latest build, the broken release, scores 61 on the worst of its two pages.
    assert (result.passed, result.value, result.samples) == (False, 61.0, 2)
    assert result.readings[-1] == ("done", f"Build {BROKEN_COMMIT} (worst of 2 pages).")
    assert result.as_of is not None


def test_score_returns_to_baseline_after_rollback_is_measured(access: ConnectionConfig, simulators: Simulators) -> None:
    # The broken release scores 61 against the good commit's 94.
    assert run_check(access, "change", above=-3, baseline=GOOD_COMMIT).value == pytest.approx(-33)
    add_build(simulators)
    with_baseline = run_check(access, "change", above=-3, baseline=GOOD_COMMIT)
    assert (with_baseline.passed, with_baseline.value) == (True, pytest.approx(0))
    without_baseline = run_check(access, "change", above=-3)
    assert (without_baseline.passed, without_baseline.value) == (True, pytest.approx(33)), (
        "the default baseline is the previous build, which is the broken release"
    )


def test_score_can_be_limited_to_one_page(access: ConnectionConfig, simulators: Simulators) -> None:
    add_build(simulators, scores={"performance": 0.9})
    assert run_check(access, "score").value == pytest.approx(90)
    single_page = run_check(access, "score", url=PAGE)
    assert (single_page.samples, single_page.readings[-1][1]) == (1, f"Build {GOOD_COMMIT} (1 page).")
    missing_page = run_check(access, "score", url="https://elsewhere.example/")
    assert (missing_page.passed, "has no performance score" in missing_page.message) == (None, True)


def test_window_without_build_gives_unknown_result(access: ConnectionConfig) -> None:
    result = run_check(access, "score", window_minutes=5)
    assert (result.passed, result.value) == (None, None)
    assert f"build of main in the last 5 min. The latest build, {BROKEN_COMMIT}, ran at" in result.message


def test_builds_of_other_branches_are_ignored(access: ConnectionConfig, simulators: Simulators) -> None:
    add_build(simulators, commit="5f0a3e2", branch="try-share-page", scores={"performance": 0.2})
    # Still the score of the seeded build on main.
    assert run_check(access, "score").value == 61.0


def test_unsealed_build_is_ignored(access: ConnectionConfig) -> None:
    unsealed_build = {"hash": "f" * 40, "branch": "main", "lifecycle": "unsealed"}
    response = http_ask(
        f"{access.base_url}/v1/projects/5f4c1a2e-0000-4000-8000-000000000001/builds", "POST", data=unsealed_build
    )
    assert response.status == 200
    assert BROKEN_COMMIT in run_check(access, "score").readings[-1][1]


def test_averages_are_used_on_old_servers(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings("lighthouse", averages=True)
    # 61 is the score of the seeded latest build.
    assert run_check(access, "score").value == 61.0


def test_unmeasured_baseline_commit_is_reported(access: ConnectionConfig) -> None:
    result = run_check(access, "change", baseline="abcdef0")
    assert (result.passed, "build found for commit abcdef0" in result.message) == (None, True)


def test_full_commit_hash_is_queried_directly(access: ConnectionConfig, log: list[str]) -> None:
    commit = (GOOD_COMMIT * 6)[:40]
    # The broken release scores 61 against the good commit's 94.
    assert run_check(access, "change", baseline=commit).value == pytest.approx(-33)
    assert any(f"hash={commit}" in line for line in log)


def test_branch_without_builds_is_reported(connect: Connect) -> None:
    access = connect("lighthouse", settings={"branch": "release"})
    assert "No completed Lighthouse CI build found for branch release" in run_check(access, "score").message
    assert [(finding.level, finding.code) for finding in LIGHTHOUSE.check_connection(access)] == [
        ("ok", "sign-in"),
        ("warning", "builds"),
    ]


def test_protected_server_requires_correct_password(connect: Connect, simulators: Simulators) -> None:
    simulators.update_settings("lighthouse", password="open sesame")
    assert run_check(connect("lighthouse"), "score").passed is None
    # 61 is the score of the seeded latest build.
    assert run_check(connect("lighthouse", credentials={"password": "open sesame"}), "score").value == 61.0
    wrong_access = connect("lighthouse", credentials={"password": "close sesame"})
    assert [(finding.level, finding.code) for finding in LIGHTHOUSE.check_connection(wrong_access)] == [
        ("error", "sign-in")
    ]


def test_project_is_found_by_id_and_unknown_project_is_reported(connect: Connect) -> None:
    by_id = connect("lighthouse", settings={"project": "5f4c1a2e-0000-4000-8000-000000000001"})
    # 61 is the score of the seeded latest build.
    assert run_check(by_id, "score").value == 61.0
    unknown_project = connect("lighthouse", settings={"project": "nobody"})
    assert "project “nobody” not found" in run_check(unknown_project, "score").message


def build_payload(build_id: str, commit: str, run_at: str) -> dict[str, Any]:
    return {"id": build_id, "hash": commit, "branch": "main", "lifecycle": "sealed", "runAt": run_at}


def build_routes(statistics: list[Any], **overrides: Any) -> dict[str, Responder]:
    """Return routes for one project with two builds that share these statistics."""
    project, builds = f"GET /v1/projects/{PROJECT}", [build_payload(PREVIOUS_BUILD, "b" * 40, "2026-01-01T00:00:00Z")]
    builds.append(build_payload(BUILD, "a" * 40, overrides.get("run_at", "2099-01-01T00:00:00.000Z")))
    return {
        project: respond_with(200, {"id": PROJECT, "name": "p", "baseBranch": "main"}),
        f"{project}/builds": respond_with(200, builds),
        f"{project}/builds/{BUILD}/statistics": respond_with(200, statistics),
        f"{project}/builds/{PREVIOUS_BUILD}/statistics": respond_with(200, statistics),
    }


def statistic(value: Any, url: str = PAGE, name: str = "category_performance_median") -> dict[str, Any]:
    return {"name": name, "url": url, "value": value}


@pytest.mark.parametrize(
    "statistics",
    [
        [],
        [statistic(-1)],
        [statistic("0.9")],
        [statistic(True)],
        [statistic(90)],
        [statistic(0.9, name="category_performance_max")],
        ["nonsense", None],
    ],
)
def test_invalid_statistics_give_unknown_result(statistics: list[Any], serve: Serve) -> None:
    access = ConnectionConfig(serve(respond_by_route(build_routes(statistics))).url, {"project": PROJECT}, {})
    result = run_check(access, "score")
    assert (result.passed, result.value) == (None, None)


def test_latest_build_is_used_regardless_of_order(serve: Serve) -> None:
    access = ConnectionConfig(serve(respond_by_route(build_routes([statistic(0.5)]))).url, {"project": PROJECT}, {})
    # The newer build, with commit "aaa…", is listed second.
    assert "aaaaaaa" in run_check(access, "score").readings[-1][1]


def test_builds_without_a_page_in_common_cannot_be_compared(serve: Serve) -> None:
    routes = build_routes([statistic(0.5)])
    routes[f"GET /v1/projects/{PROJECT}/builds/{PREVIOUS_BUILD}/statistics"] = respond_with(
        200, [statistic(0.5, "https://old/")]
    )
    access = ConnectionConfig(serve(respond_by_route(routes)).url, {"project": PROJECT}, {})
    result = run_check(access, "change", baseline="bbbbbbb")
    assert (result.passed, "no pages in common" in result.message) == (None, True)


def test_first_build_has_no_baseline(serve: Serve) -> None:
    # The stub has no route for the build's ancestor, which is the default baseline.
    access = ConnectionConfig(serve(respond_by_route(build_routes([statistic(0.5)]))).url, {"project": PROJECT}, {})
    assert "Specify a baseline commit." in run_check(access, "change").message


@pytest.mark.parametrize("run_at", ["yesterday", "2026-01-01T00:00:00"])
def test_build_with_invalid_timestamp_gives_unknown_result(run_at: str, serve: Serve) -> None:
    routes = build_routes([statistic(0.5)])
    routes[f"GET /v1/projects/{PROJECT}/builds"] = respond_with(200, [build_payload(BUILD, "a" * 40, run_at)])
    access = ConnectionConfig(serve(respond_by_route(routes)).url, {"project": PROJECT}, {})
    assert run_check(access, "score").passed is None


def test_preflight_reports_server_project_and_latest_build(access: ConnectionConfig) -> None:
    server_finding, build_finding = LIGHTHOUSE.check_connection(access)
    assert server_finding.message == "Connected to Lighthouse CI 0.15.1. Found project portal."
    assert build_finding.message.startswith("The latest build of branch main ran at 20")
