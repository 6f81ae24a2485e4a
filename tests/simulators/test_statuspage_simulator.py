"""The Statuspage simulator matches Atlassian's API specification."""

from typing import Any
from urllib.parse import urlencode

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

KEY = "statuspage-simulated-motion-mavericks"


class StatuspageClient:
    """Statuspage API client for Motion Mavericks' page."""

    def __init__(self, simulators: Simulators) -> None:
        description = simulators.account("statuspage")
        self.base = f"{simulators.get_url('statuspage')}/v1/pages/{description['settings']['page_id']}"
        self.components = description["objects"]["components"]

    def __call__(self, method: str, path: str, data: Any = None, **kwargs: Any) -> RawResponse:
        headers = {"Authorization": f"OAuth {KEY}", **kwargs.pop("headers", {})}
        return send_request(f"{self.base}{path}", method, headers=headers, data=data, **kwargs)


@pytest.fixture
def page(simulators: Simulators) -> StatuspageClient:
    return StatuspageClient(simulators)


def test_each_post_creates_new_incident(page: StatuspageClient, simulators: Simulators) -> None:
    body = {"incident": {"name": "Down", "status": "investigating", "body": "Looking."}}
    first_response, second_response = (page("POST", "/incidents", body) for _ in range(2))
    assert (first_response.status, second_response.status) == (201, 201)
    assert first_response.json()["id"] != second_response.json()["id"]
    assert {"id", "name", "status", "impact", "components", "incident_updates", "shortlink", "metadata"} <= set(
        first_response.json()
    )
    # The "look" action returns the page's state; "mails" counts the emails sent to subscribers.
    page_state = simulators.run_action("statuspage", "look", organisation="motion-mavericks")
    assert page_state["mails"] == 2


def test_editing_update_or_deleting_incident_sends_no_email(page: StatuspageClient, simulators: Simulators) -> None:
    incident = page("POST", "/incidents", {"incident": {"name": "Down", "body": "Lokking."}}).json()
    update = incident["incident_updates"][0]["id"]
    body = {"incident_update": {"body": "Looking."}}
    assert page("PATCH", f"/incidents/{incident['id']}/incident_updates/{update}", body).json()["body"] == "Looking."
    assert incident["id"] in [entry["id"] for entry in page("GET", "/incidents/unresolved").json()]
    assert page("GET", "/incidents/scheduled").json() == page("GET", "/component-groups").json() == []
    assert page("DELETE", f"/incidents/{incident['id']}").status == 200
    assert page("GET", f"/incidents/{incident['id']}").status == 404
    assert page("POST", "/incidents", {"incident": {"name": "Down again"}}).json()["id"] != incident["id"]
    # One email for each of the two created incidents; none for the edit or the deletion.
    assert simulators.run_action("statuspage", "look", organisation="motion-mavericks")["mails"] == 2


def test_incident_impact_follows_component_status(page: StatuspageClient) -> None:
    component_id = page.components["API"]
    body = {
        "incident": {"name": "Down", "components": {component_id: "partial_outage"}, "component_ids": [component_id]}
    }
    incident = page("POST", "/incidents", body).json()
    assert (incident["impact"], incident["components"][0]["status"]) == ("major", "partial_outage")
    assert incident["incident_updates"][0]["affected_components"][0]["old_status"] == "operational"
    resolved_incident = page(
        "PATCH", f"/incidents/{incident['id']}", {"incident": {"status": "resolved", "body": "Over."}}
    ).json()
    assert (resolved_incident["status"], resolved_incident["components"][0]["status"]) == ("resolved", "partial_outage")
    assert resolved_incident["resolved_at"]
    assert [entry["status"] for entry in resolved_incident["incident_updates"]] == ["resolved", "investigating"]


def test_form_body_and_json_suffix_are_accepted(page: StatuspageClient) -> None:
    component_id = page.components["App"]
    form = {"incident[name]": "Down", f"incident[components][{component_id}]": "major_outage"}
    form |= {"incident[component_ids][]": component_id, "incident[deliver_notifications]": "false"}
    incident = page(
        "POST",
        "/incidents.json",
        headers={"Content-Type": "application/x-www-form-urlencoded"},
        body=urlencode(form).encode(),
    ).json()
    assert (incident["name"], incident["impact"]) == ("Down", "critical")
    assert incident["incident_updates"][0]["deliver_notifications"] is False


@pytest.mark.parametrize(
    "invalid_fields",
    [
        {"name": ""},
        {"name": "x", "status": "broken"},
        {"name": "x", "impact_override": "huge"},
        {"name": "x", "metadata": {"flat": "value"}},
        {"name": "x", "components": {"nobody": "operational"}},
        {"name": "x", "component_ids": ["nobody"]},
    ],
)
def test_invalid_incident_returns_422(
    invalid_fields: dict[str, Any], page: StatuspageClient, simulators: Simulators
) -> None:
    response = page("POST", "/incidents", {"incident": invalid_fields})
    assert (response.status, list(response.json())) == (422, ["message"])
    assert simulators.effects("statuspage") == []


def test_lists_are_paged_and_searched(page: StatuspageClient) -> None:
    for number in range(3):
        page("POST", "/incidents", {"incident": {"name": f"Down {number}", "body": "Looking."}})
    names = [entry["name"] for entry in page("GET", "/incidents?limit=2&page=1").json()]
    assert names == ["Down 2", "Down 1"]
    assert [entry["name"] for entry in page("GET", "/incidents?limit=2&page=2").json()] == [
        "Down 0",
        "Digests are late",  # seeded
    ]
    assert [entry["name"] for entry in page("GET", "/incidents?q=digests").json()] == ["Digests are late"]
    assert len(page("GET", "/incidents/unresolved?per_page=3").json()) == 3
    assert page("GET", "/components?per_page=2&page=2").json()[0]["name"] == "Share links"


def test_component_status_is_read_and_updated(page: StatuspageClient, simulators: Simulators) -> None:
    path = f"/components/{page.components['API']}"
    assert page("PATCH", path, {"component": {"status": "under_maintenance"}}).json()["status"] == "under_maintenance"
    assert page("GET", path).json()["status"] == "under_maintenance"
    assert page("PATCH", path, {"component": {"status": "gone"}}).status == 422
    # The invalid update had no effect.
    assert len(simulators.effects("statuspage")) == 1


@pytest.mark.parametrize("status", [420, 429])
def test_rate_limit_is_420_or_429(status: int, page: StatuspageClient, simulators: Simulators) -> None:
    simulators.update_settings("statuspage", requests_a_minute=2, limit_status=status)
    assert [page("GET", "").status for _ in range(3)] == [200, 200, status]
    simulators.advance(61)
    assert page("GET", "").status == 200


def test_page_requires_its_owners_api_key(page: StatuspageClient, simulators: Simulators) -> None:
    assert send_request(page.base).status == 401
    assert send_request(page.base, headers={"Authorization": f"Bearer {KEY}"}).status == 401
    assert send_request(f"{page.base}?api_key={KEY}").status == 200
    foreign_headers = {"Authorization": "OAuth statuspage-simulated-partpulse"}
    assert send_request(page.base, headers=foreign_headers).status == 404
    assert page("GET", "/incidents/nothing").status == 404
