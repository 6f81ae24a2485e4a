"""Helpers shared by `planning/test_rolled_back_releases.py` and related tests."""

from __future__ import annotations

import re
from typing import Any

from tests.html import compact_html
from tests.rollbacks.conftest import Scenario
from tests.support.clients import make_api_client, sign_in


def post_proposal(scenario: Scenario, **body: str) -> Any:
    url = f"/api/v1/incidents/{scenario.incident.pk}/rollbacks"
    payload = {"playbook": "only-hosting", **body}
    return make_api_client(scenario.rae).post(url, payload, content_type="application/json")


def get_form_html(scenario: Scenario, kind: str = "rollback", target: object = "") -> str:
    query = {"incident": scenario.incident.pk, "kind": kind, "target": target}
    return compact_html(sign_in(scenario.rae).get("/rollbacks/new/", query))


def list_preselected_targets(scenario: Scenario, kind: str = "rollback") -> list[str]:
    return re.findall(r'name="target"\s+value="([^"]+)"\s+checked', get_form_html(scenario, kind))
