"""Pages match the API. They are read as plain HTML, as a browser without JavaScript receives them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import httpx
import pytest

from tests.acceptance.instance import PortalInstance
from tests.acceptance.world import People, World

PASSWORD = "a long enough pass phrase"


@pytest.fixture(scope="module")
def browser(portal: PortalInstance, people: People) -> Iterator[httpx.Client]:
    """An HTTP client that has signed in through the login form."""
    arguments = ("person", "create", "reader@acceptance.example", "--organisation", "acme", "--role", "technical-lead")
    portal.run_command(*arguments, "--password-stdin", stdin_text=PASSWORD + "\n")
    with httpx.Client(base_url=portal.url, follow_redirects=True, timeout=30, trust_env=False) as client:
        form = client.get("/")
        hidden_fields = dict(re.findall(r'<input[^>]*type="hidden"[^>]*name="([^"]+)"[^>]*value="([^"]*)"', form.text))
        input_names = dict(re.findall(r'<input[^>]*type="(email|password)"[^>]*name="([^"]+)"', form.text))
        form_data = {
            **hidden_fields,
            input_names["email"]: "reader@acceptance.example",
            input_names["password"]: PASSWORD,
        }
        response = client.post(str(form.url), data=form_data, headers={"Referer": str(form.url)})
        assert response.status_code == 200
        assert "Sign out" in response.text
        yield client


def _parse_states(page: str) -> tuple[str, dict[int, str]]:
    """Return (rollback state, {step position: step state}) from the page's data attributes."""
    (state,) = re.findall(r'data-rollback-state="([^"]+)"', page)
    steps = {}
    for tag in re.findall(r"<[^>]*data-step=\"[^>]*>", page):
        position = int(re.findall(r'data-step="(\d+)"', tag)[0])
        steps[position] = re.findall(r'data-state="([^"]+)"', tag)[0]
    return state, steps


def _strip_origin(html_url: str) -> str:
    return re.sub(r"^https?://[^/]+", "", html_url)


def test_rollback_page_matches_api(
    browser: httpx.Client,
    pending_rollback: tuple[World, dict[str, Any]],
    finished_rollback: tuple[World, dict[str, Any]],
) -> None:
    _, rollback = pending_rollback
    page = browser.get(_strip_origin(rollback["html_url"]))
    assert page.status_code == 200
    assert _parse_states(page.text) == ("awaiting_approval", {1: "pending"})
    # The page shows the start of the plan hash; ignore any spacing in it.
    assert rollback["plan_hash"][:12] in re.sub(r"\s|&nbsp;|\u202f", "", page.text)
    _, final_rollback = finished_rollback
    page = browser.get(_strip_origin(final_rollback["html_url"]))
    assert _parse_states(page.text) == (
        "succeeded",
        {step["position"]: step["state"] for step in final_rollback["steps"]},
    )


def test_stuck_rollback_page_shows_needs_operator(browser: httpx.Client, world: World) -> None:
    stuck_rollback = world.create_stuck_rollback()
    page = browser.get(_strip_origin(stuck_rollback["html_url"]))
    assert _parse_states(page.text) == ("needs_operator", {1: stuck_rollback["steps"][0]["state"]})


def test_html_url_of_every_resource_loads(
    browser: httpx.Client, people: People, pending_rollback: tuple[World, Any]
) -> None:
    world, rollback = pending_rollback
    resources = [rollback, people.commander.get(f"/incidents/{world.incident}").body]
    for path in ("/services", "/deployments", "/playbooks", "/freezes", "/approvals"):
        reader = people.founder if path == "/approvals" else people.commander
        resources += reader.get(path, limit=1).expect_status(200)["items"]
    for resource in resources:
        assert resource["html_url"].startswith("http"), resource
        assert browser.get(_strip_origin(resource["html_url"])).status_code == 200, resource["html_url"]
