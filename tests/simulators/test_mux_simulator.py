"""The Mux simulator matches Mux's libraries: assets, playback ids and stream status codes."""

import base64
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

Get = Any


def build_basic_auth(credentials: str) -> dict[str, str]:
    return {"Authorization": f"Basic {base64.b64encode(credentials.encode()).decode()}"}


@pytest.fixture
def get(simulators: Simulators) -> Get:
    """A GET helper authenticated as Motion Mavericks by default."""

    def send_get(path: str, organisation: str = "motion-mavericks") -> RawResponse:
        credentials = f"mux-token-{organisation}:mux-simulated-secret-{organisation}"
        return send_request(f"{simulators.get_url('mux')}/video/v1{path}", headers=build_basic_auth(credentials))

    return send_get


def test_assets_are_listed_newest_first_with_a_cursor(get: Get) -> None:
    first_page = get("/assets?limit=3").json()
    assert [asset["id"] for asset in first_page["data"]] == ["MOTIONMAPreparing", "MOTIONMAErrored", "MOTIONMASigned"]
    second_page = get(f"/assets?limit=3&cursor={first_page['next_cursor']}").json()
    assert ([asset["id"] for asset in second_page["data"]], second_page["next_cursor"]) == (["MOTIONMAReady"], None)


def test_asset_has_tracks_only_when_ready(get: Get, simulators: Simulators) -> None:
    before = get("/assets/MOTIONMAPreparing").json()["data"]
    assert (before["status"], before["progress"]["state"], "tracks" in before) == ("preparing", "transcoding", False)
    simulators.advance(601)  # the seeded asset takes 10 minutes to transcode
    after = get("/assets/MOTIONMAPreparing").json()["data"]
    assert (after["status"], after["duration"], "tracks" in after) == ("ready", 61.25, True)
    assert get("/assets/MOTIONMAErrored").json()["data"]["errors"]["messages"]


def test_assets_are_scoped_to_their_environment(get: Get) -> None:
    assert get("/assets/MOTIONMAReady").status == 200
    response = get("/assets/MOTIONMAReady", organisation="partpulse")
    assert (response.status, response.json()["error"]["type"]) == (404, "not_found")


def test_playback_id_lookup_returns_owner_and_policy(get: Get) -> None:
    assert get("/playback-ids/MOTIONMALivePlay").json()["data"]["object"] == {
        "type": "live_stream",
        "id": "MOTIONMALive",
    }
    assert get("/playback-ids/MOTIONMASignedPlay").json()["data"]["policy"] == "signed"
    assert get("/assets/MOTIONMAReady/playback-ids/MOTIONMAReadyPlay").json()["data"]["policy"] == "public"


@pytest.mark.parametrize("credentials", ["", "nobody:knows", "mux-token-motion-mavericks:wrong"])
def test_invalid_token_returns_401(credentials: str, simulators: Simulators) -> None:
    response = send_request(f"{simulators.get_url('mux')}/video/v1/assets", headers=build_basic_auth(credentials))
    assert (response.status, response.json()["error"]["type"]) == (401, "unauthorized")


@pytest.mark.parametrize(
    ("playback_id", "status"),
    [
        ("MOTIONMAReadyPlay", 200),
        ("MOTIONMASignedPlay", 403),
        ("MOTIONMAReady", 404),
        ("MOTIONMAPreparingPlay", 412),
        ("MOTIONMALivePlay", 412),
        ("bad-id!", 400),
    ],
)
def test_stream_status_depends_on_playback_id(playback_id: str, status: int, simulators: Simulators) -> None:
    response = send_request(f"{simulators.get_url('mux')}/{playback_id}.m3u8")
    assert response.status == status
    # Only a successful response contains an HLS playlist.
    assert (response.body.startswith(b"#EXTM3U"), "authorization" in response.headers) == (status == 200, False)


def test_rate_limit_headers_are_set(get: Get, simulators: Simulators) -> None:
    assert get("/assets").headers["x-ratelimit-limit"] == "50"
    simulators.inject_fault("status", slug="mux", status=429, reads=True)
    assert get("/assets").headers["x-ratelimit-remaining"] == "0"
