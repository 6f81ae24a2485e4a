"""Fault injection: scripted faults hit the next requests, and the journal records the real effects."""

import gzip
from http.client import IncompleteRead
from time import monotonic

import pytest

from rollback_portal.simulators import SimulatorProcessError, Simulators
from tests.simulators.accounts import LIVE, PREVIOUS, LaunchDarkly, Vercel
from tests.simulators.fixtures import send_request


@pytest.fixture
def vercel(simulators: Simulators) -> Vercel:
    return Vercel(simulators)


def count_effects(simulators: Simulators) -> int:
    return len(simulators.effects("vercel"))


def test_500_can_occur_before_or_after_effect(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="vercel", status=500)
    assert (vercel.rollback(PREVIOUS).status, count_effects(simulators)) == (500, 0)
    simulators.inject_fault("status_after", slug="vercel", status=500)
    assert (vercel.rollback(PREVIOUS).status, count_effects(simulators)) == (500, 1)


@pytest.mark.parametrize(("kind", "effects"), [("reset_before", 0), ("reset_after", 1)])
def test_connection_reset_can_occur_before_or_after_effect(
    vercel: Vercel, simulators: Simulators, kind: str, effects: int
) -> None:
    simulators.inject_fault(kind, slug="vercel")
    with pytest.raises(ConnectionResetError):
        vercel.rollback(PREVIOUS)
    assert count_effects(simulators) == effects
    # No status was sent, and "ending" records the fault that ended the request.
    assert [(entry["status"], entry["ending"]) for entry in simulators.journal()] == [(None, kind)]


@pytest.mark.parametrize(("kind", "effects"), [("hang_before", 0), ("hang_after", 1)])
def test_hanging_connection_is_eventually_reset(
    vercel: Vercel, simulators: Simulators, kind: str, effects: int
) -> None:
    simulators.inject_fault(kind, slug="vercel", seconds=0.2)
    with pytest.raises(ConnectionResetError):
        vercel.rollback(PREVIOUS)
    assert count_effects(simulators) == effects


def test_truncate_fault_cuts_response_short(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("truncate", slug="vercel", reads=True)
    with pytest.raises(IncompleteRead):
        vercel.get_project()


@pytest.mark.parametrize("kind", ["html", "not_json"])
def test_fault_returns_non_json_body(vercel: Vercel, simulators: Simulators, kind: str) -> None:
    simulators.inject_fault(kind, slug="vercel", reads=True)
    with pytest.raises(ValueError):
        vercel.get_project()


def test_wrong_id_fault_returns_another_resource(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("wrong_id", slug="vercel", reads=True)
    assert vercel.get_project()["id"] != "prj_portal"


def test_redirect_fault_uses_given_location(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("redirect", slug="vercel", reads=True, location="http://127.0.0.1:9/there")
    response = vercel("GET", "/v9/projects/prj_portal")
    assert (response.status, response.headers["location"]) == (307, "http://127.0.0.1:9/there")


def test_200_may_carry_an_error(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("error_body", slug="vercel")
    response = vercel.rollback(PREVIOUS)
    assert response.status == 200
    assert response.json()["error"]["code"] == "internal_error"


def test_drip_fault_delivers_complete_body(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("drip", slug="vercel", path="/user", reads=True, seconds=0.0005)
    assert vercel("GET", "/v2/user").json()["user"]["username"] == "motion-mavericks"


def test_gzip_bomb_and_oversized_body_faults(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("gzip_bomb", slug="vercel", reads=True)
    bomb = vercel("GET", "/v2/user")
    assert len(bomb.body) < 200_000
    assert gzip.decompress(bomb.body)[:3] == b"000"
    simulators.inject_fault("big", slug="vercel", reads=True)
    assert len(vercel("GET", "/v2/user").body) == 100 * 1024 * 1024


def test_delayed_effect_applies_after_client_times_out(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("delay", slug="vercel", seconds=0.2)
    with pytest.raises(TimeoutError):
        send_request(
            f"{vercel.base}/v1/projects/prj_portal/rollback/{PREVIOUS}",
            "POST",
            headers=vercel.headers,
            timeout=0.05,
        )
    assert count_effects(simulators) == 0
    deadline = monotonic() + 5
    while not count_effects(simulators):
        assert monotonic() < deadline, "The delayed effect was never applied."


def test_429_fault_sets_provider_specific_retry_headers(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="vercel", status=429, retry_after=99999999)
    assert vercel.rollback(PREVIOUS).headers["retry-after"] == "99999999"
    flags = LaunchDarkly(simulators)
    simulators.inject_fault("status", slug="launchdarkly", status=429)
    response = flags.patch_flag("new-share-links", "turnFlagOff")
    assert (response.status, response.json()["code"]) == (429, "rate_limited")
    assert "retry-after" not in response.headers
    assert len(response.headers["x-ratelimit-reset"]) == 13  # milliseconds


def test_stale_reads_show_the_state_before_the_effect(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", propagation_seconds=0)
    simulators.inject_fault("stale", slug="vercel", times=2)
    # The project has three production aliases.
    assert vercel.list_live_deployments() == [LIVE] * 3  # no earlier state yet
    vercel.rollback(PREVIOUS)
    # The two stale reads do not show the rollback's alias job yet; the third read does.
    assert [vercel.get_alias_job() is None for _ in range(3)] == [True, True, False]
    assert vercel.list_live_deployments() == [PREVIOUS] * 3


def test_flapping_reads_alternate(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("stale", slug="vercel", times=4, flapping=True)
    vercel.rollback(PREVIOUS)
    # True is a stale read, which lacks the rollback's alias job. The fault ends after four reads.
    assert [vercel.get_alias_job() is None for _ in range(5)] == [True, False, True, False, False]


def test_fault_honours_skip_and_times(vercel: Vercel, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="vercel", status=503, skip=1, times=2, path="rollback")
    # Without a fault, rolling back to the live deployment returns 409.
    statuses = [vercel.rollback(LIVE).status for _ in range(4)]
    assert statuses == [409, 503, 503, 409]


def test_write_without_attempt_id_is_rejected_when_required(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", require_attempt_id=True)
    assert (vercel.rollback(PREVIOUS).status, count_effects(simulators)) == (428, 0)
    assert vercel.rollback(PREVIOUS, X_Attempt_Id="a-1").status == 201


def test_unknown_fault_kind_raises(simulators: Simulators) -> None:
    with pytest.raises(SimulatorProcessError, match="Unknown fault kind"):
        simulators.inject_fault("explode")


def test_marked_fault_affects_one_customer_and_is_removed_separately(simulators: Simulators) -> None:
    """A fault's `mark` limits it to one customer. The "join" action adds a customer to a simulator."""
    for slug in ("acmeaa", "acmeab"):
        for provider in ("vercel", "launchdarkly", "slack", "pagerduty", "http", "site"):
            simulators.run_action(provider, "join", organisation=slug, versions=["v1", "v2"], flags={"release": True})
    simulators.inject_fault("status", slug="http", mark="acmeaa", status=503)
    simulators.inject_fault("status", slug="http", mark="acmeab", status=503)
    auth_headers = {
        slug: {"Authorization": f"Bearer admin-simulated-{slug}"} for slug in ("acmeaa", "acmeab")
    }  # as returned by `join`
    url = f"{simulators.get_url('http')}/echo"
    removed_faults = simulators.control("faults?mark=acmeab", method="DELETE")
    assert [(fault["mark"], fault["hits"]) for fault in removed_faults] == [("acmeab", 0)]
    assert send_request(url, "POST", headers=auth_headers["acmeab"], data={}).status == 200
    assert send_request(url, "POST", headers=auth_headers["acmeaa"], data={}).status == 503
    assert send_request(f"{simulators.get_url('site')}/acmeaa/health").headers["x-version"] == "v2"
    assert simulators.run_action("vercel", "look", project="prj_acmeaa") == {"live": "dpl_acmeaa1", "moving": False}
