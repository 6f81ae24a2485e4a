"""Sends the tutorial's set-up requests to the simulators."""

import json
import re

import httpx

from rollback_portal.simulators.server.process import Simulators
from tests.conventions.sources import read_document


def test_tutorial_creates_a_failing_shop(default_simulators: Simulators) -> None:
    tutorial = read_document("start/tour.md")
    [shop] = re.findall(r"SHOP='(.*?)'", tutorial, re.DOTALL)
    [token] = re.findall(r"vercel_simulated_\w+", tutorial)

    for path in re.findall(r"/_control/(\S+)", tutorial):
        default_simulators.control(path, json.loads(shop))

    with httpx.Client(trust_env=False) as client:
        health = client.get(f"{default_simulators.get_url('site')}/shop/api/health").json()
        projects = client.get(
            f"{default_simulators.get_url('vercel')}/v10/projects", headers={"Authorization": f"Bearer {token}"}
        ).json()["projects"]
    assert (health["status"], health["version"]) == ("failing", "v1.2.0")
    assert [project["name"] for project in projects] == ["shop"]
