"""The demo controls arm and clear a fault in one organisation's simulated Vercel account."""

from typing import Any

import httpx
import pytest
from django.test import Client

from apps.accounts.models import Person
from apps.demo.faults import FAULT_OPTIONS
from rollback_portal.simulators import Simulators
from tests.accounts.factories import PersonFactory

pytestmark = pytest.mark.core

CONTROLS = "/demo/controls/"


@pytest.fixture
def commander(demo_people: dict[str, Person], simulators: Simulators, settings: Any) -> Client:
    settings.SIMULATORS_URL = f"http://127.0.0.1:{simulators.port}"
    return enter_demo(demo_people["incident-commander"])


def enter_demo(person: Person) -> Client:
    client = Client(HTTP_HOST="localhost")
    client.post("/demo/sign-in/", {"account": person.email})
    return client


def call_vercel(simulators: Simulators, organisation: str, *, write: bool) -> int:
    """Roll back or read the organisation's project, and return the status."""
    account = simulators.account("vercel")["organisations"][organisation]
    project, deployment = account["settings"]["project_id"], account["objects"]["deployments"][0]["id"]
    path = f"/v1/projects/{project}/rollback/{deployment}" if write else f"/v9/projects/{project}"
    return httpx.request(
        "POST" if write else "GET",
        simulators.get_url("vercel") + path,
        params={"teamId": account["settings"]["team_id"]},
        headers={"Authorization": f"Bearer {account['credentials']['token']}"},
        trust_env=False,
    ).status_code


def test_fault_fails_only_own_writes_until_cleared(commander: Client, simulators: Simulators) -> None:
    assert CONTROLS in commander.get("/profile/").text
    commander.post(CONTROLS, {"fault": "unauthorised"})
    assert call_vercel(simulators, "motion-mavericks", write=True) == 401
    assert call_vercel(simulators, "motion-mavericks", write=False) == 200
    assert call_vercel(simulators, "pulse", write=True) != 401
    assert commander.get(CONTROLS).context["armed"].hits == 1
    commander.post(CONTROLS, {"clear": "1"})
    assert commander.get(CONTROLS).context["armed"] is None
    assert call_vercel(simulators, "motion-mavericks", write=True) != 401


def test_arming_replaces_the_previous_fault(commander: Client, simulators: Simulators) -> None:
    for key in FAULT_OPTIONS:
        assert commander.post(CONTROLS, {"fault": key}, follow=True).context["armed"].key == key
    assert commander.post(CONTROLS, {"fault": "redirect"}).status_code == 422
    assert len(simulators.control("faults")) == 1


def test_controls_are_only_for_responders_of_a_running_demo(
    commander: Client, demo_people: dict[str, Person], simulators: Simulators, settings: Any
) -> None:
    fault = {"fault": "timeout"}
    outsider = Client()
    outsider.force_login(PersonFactory(roles=["incident-commander"]).user)
    assert Client().post(CONTROLS, fault)["Location"].startswith("/accounts/login/")
    assert enter_demo(demo_people["stakeholder"]).post(CONTROLS, fault).status_code == 404
    assert outsider.post(CONTROLS, fault).status_code == 404
    settings.MODE = "up"
    assert commander.post(CONTROLS, fault).status_code == 404
    assert CONTROLS not in commander.get("/profile/").text
    assert simulators.control("faults") == []
