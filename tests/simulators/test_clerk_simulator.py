"""The Clerk simulator paginates users, authenticates requests and reports errors."""

from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

Get = Any


@pytest.fixture
def get(simulators: Simulators) -> Get:
    """A GET helper authenticated as Motion Mavericks."""
    description = simulators.account("clerk")

    def send_get(path: str, key: str = description["credentials"]["secret_key"]) -> RawResponse:
        return send_request(f"{simulators.get_url('clerk')}/v1{path}", headers={"Authorization": f"Bearer {key}"})

    return send_get


def test_users_are_counted_and_listed_as_a_bare_array(get: Get) -> None:
    assert get("/users/count").headers["content-type"] == "application/json", (
        "the Clerk SDK requires this exact content type"
    )
    # The simulator seeds 40 users; the default page size is 10.
    assert get("/users/count").json() == {"object": "total_count", "total_count": 40}
    first_page, second_page = get("/users").json(), get("/users?limit=500&offset=10").json()
    assert (len(first_page), len(second_page)) == (10, 30)
    assert {"id", "object", "email_addresses", "created_at"} <= set(first_page[0])
    assert get(f"/users/{first_page[0]['id']}").json() == first_page[0]


@pytest.mark.parametrize(
    ("path", "status", "code"),
    [
        ("/users?limit=501", 422, "form_param_value_invalid"),
        ("/users/user_nobody", 404, "resource_not_found"),
        ("/nothing", 404, "resource_not_found"),
    ],
)
def test_errors_use_clerk_format(path: str, status: int, code: str, get: Get) -> None:
    response = get(path)
    assert (response.status, response.json()["errors"][0]["code"]) == (status, code)
    assert response.json()["clerk_trace_id"]


def test_unknown_key_returns_401(get: Get) -> None:
    assert get("/users/count", key="sk_live_nobody").status == 401


def test_rate_limit_sets_retry_after(get: Get, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="clerk", status=429, reads=True)
    assert get("/users/count").headers["retry-after"] == "10"
