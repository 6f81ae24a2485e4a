"""The Cachet simulator matches the API tests of cachethq/core."""

from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

TOKEN = "1|cachet-simulated-motion-mavericks"


class CachetClient:
    """Cachet API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators, token: str = TOKEN) -> None:
        self.base = f"{simulators.get_url('cachet')}/api"
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}

    def __call__(self, method: str, path: str, data: Any = None) -> RawResponse:
        return send_request(f"{self.base}{path}", method, headers=self.headers, data=data)


@pytest.fixture
def api(simulators: Simulators) -> CachetClient:
    return CachetClient(simulators)


def test_incident_is_created_with_components(api: CachetClient) -> None:
    # Cachet uses numeric statuses: for components, 3 is a partial and 4 a major outage.
    components = [{"id": 1, "status": 3}, {"id": 2, "status": 4}]
    response = api("POST", "/incidents", {"name": "New", "message": "Wrong.", "status": 2, "components": components})
    assert response.status == 201
    incident = response.json()["data"]
    assert (incident["type"], incident["attributes"]["name"]) == ("incidents", "New")
    assert incident["attributes"]["status"] == {"human": "Identified", "value": 2}
    detail = api("GET", f"/incidents/{incident['id']}?include=components").json()
    assert [component["id"] for component in detail["included"]] == ["1", "2"]


def test_metadata_keeps_types_and_is_filterable(api: CachetClient) -> None:
    meta = {"region": "eu-west", "priority": 3}
    incident = api("POST", "/incidents", {"name": "New", "message": "Wrong.", "status": 1, "meta": meta}).json()["data"]
    assert api("GET", f"/incidents/{incident['id']}?include=meta").json()["data"]["attributes"]["meta"] == meta
    assert "meta" not in api("GET", f"/incidents/{incident['id']}").json()["data"]["attributes"]
    matches = api("GET", "/incidents?filter[meta][region]=eu-west&filter[status]=1").json()["data"]
    assert [match["id"] for match in matches] == [incident["id"]]


def test_update_sets_incident_status(api: CachetClient, simulators: Simulators) -> None:
    response = api("POST", "/incidents/1/updates", {"status": 4, "message": " Over. "})
    assert (response.status, response.json()["data"]["attributes"]["message"]) == (201, "Over.")
    assert api("GET", "/incidents/1").json()["data"]["attributes"]["status"]["value"] == 4
    assert [
        update["attributes"]["status"]["human"] for update in api("GET", "/incidents/1/updates").json()["data"]
    ] == ["Fixed"]
    # The "look" action reports the page as a subscriber sees it, including the number of emails sent.
    assert simulators.run_action("cachet", "look", organisation="motion-mavericks")["mails"] == 1


def test_lists_are_paginated_by_fifteen(api: CachetClient) -> None:
    for number in range(16):
        api("POST", "/incidents", {"name": f"N{number}", "message": "m", "status": 1})
    first_page = api("GET", "/incidents").json()
    assert (len(first_page["data"]), first_page["links"]["next"] is not None, first_page["meta"]["per_page"]) == (
        15,
        True,
        15,
    )
    assert first_page["data"][0]["attributes"]["name"] == "N15"
    second_page = api("GET", "/incidents?per_page=15&page=2").json()
    # 16 new incidents plus the seeded one leave 2 on the second page.
    assert (len(second_page["data"]), second_page["links"]["next"]) == (2, None)


def test_anonymous_reads_omit_hidden_incidents(api: CachetClient, simulators: Simulators) -> None:
    hidden_id = api("POST", "/incidents", {"name": "Inside", "message": "m", "status": 1}).json()["data"]["id"]
    visitor = CachetClient(simulators, token="")
    assert visitor("GET", "/components").status == 200
    # New incidents are hidden by default, so only the seeded one is public.
    assert [incident["attributes"]["name"] for incident in visitor("GET", "/incidents").json()["data"]] == [
        "Digests are late"
    ]
    assert visitor("GET", f"/incidents/{hidden_id}").status == 404
    assert api("GET", f"/incidents/{hidden_id}").status == 200


def test_write_requires_valid_token_and_matching_ability(api: CachetClient, simulators: Simulators) -> None:
    body = {"name": "New", "message": "Wrong.", "status": 2}
    response = CachetClient(simulators, token="1|nobody")("POST", "/incidents", body)
    assert (response.status, response.json()) == (401, {"message": "Unauthenticated."})
    simulators.update_settings("cachet", abilities=["incidents.manage"])
    assert api("POST", "/incidents", body).status == 201
    assert api("PUT", "/components/1", {"status": 2}).status == 403
    assert api("POST", "/incidents/1/updates", {"status": 1, "message": "m"}).status == 403


@pytest.mark.parametrize(
    ("path", "body", "field"),
    [
        ("/incidents", {"message": "m", "status": 1}, "name"),
        ("/incidents", {"name": "x" * 256, "message": "m", "status": 1}, "name"),
        ("/incidents", {"name": "x", "status": 1}, "message"),
        ("/incidents", {"name": "x", "message": "m", "status": 9}, "status"),
        ("/incidents", {"name": "x", "message": "m", "status": 1, "components": [{"id": 9}]}, "components.0.id"),
        ("/incidents/1/updates", {"message": "m"}, "status"),
    ],
)
def test_invalid_field_returns_422(path: str, body: Any, field: str, api: CachetClient) -> None:
    response = api("POST", path, body)
    assert (response.status, list(response.json()["errors"])) == (422, [field])


def test_component_status_update_is_idempotent(api: CachetClient, simulators: Simulators) -> None:
    attributes = api("PATCH", "/components/2", {"status": 6}).json()["data"]["attributes"]
    assert attributes["status"] == {"human": "Under maintenance", "value": 6}
    assert api("PUT", "/components/2", {"status": 6}).status == 200
    # Only the first request changed anything. Component 9 does not exist.
    assert len(simulators.effects("cachet")) == 1
    assert api("PUT", "/components/9", {"status": 1}).status == 404


def test_ping_version_status_and_rate_limit_headers(api: CachetClient, simulators: Simulators) -> None:
    assert api("GET", "/ping").json() == {"data": "Pong!"}
    assert api("GET", "/version").json()["data"]["version"].startswith("3")
    assert api("GET", "/status").json()["data"]["status"] == "operational"
    assert api("GET", "/version").headers["x-ratelimit-limit"] == "300"
    simulators.inject_fault("status", slug="cachet", status=429, reads=True)
    assert api("GET", "/ping").headers["retry-after"] == "60"
