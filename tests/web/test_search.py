"""Global search: matching, ranking, limits and visibility, on the page, in the palette and in the API."""

from __future__ import annotations

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import SEE
from apps.deployments import search as release_search
from apps.deployments.models import Environment
from apps.portal.navigation.page_search import ACTIONS
from tests.accounts.factories import PersonFactory
from tests.accounts.support.visibility import create_shop_only_person, shop
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario", "shop"]

COMMIT = "9f3c2ab81d" * 4


@pytest.fixture
@shared_rows()
def checkout(team: Organisation, rae: Person) -> Environment:
    """An environment with two releases and two incidents."""
    environment = EnvironmentFactory(service=ServiceFactory(organisation=team, slug="checkout", name="Checkout"))
    DeploymentFactory(environment=environment, version="v2.31.0", commit=COMMIT, summary="Cache tariffs", hours_ago=9)
    DeploymentFactory(environment=environment, version="2.0.31", hours_ago=1)
    IncidentFactory(environment=environment, by=rae, title="Café orders fail", summary="Leaked signing key")
    IncidentFactory(environment=environment, title="Checkout is slow for 1 in 3", severity="P2")
    return environment


def find(client: Client, text: str, **params: Any) -> dict[str, list[str]]:
    """Return the references or titles of the results by kind, in display order."""
    response = client.get("/api/v1/search", {"q": text, **params})
    assert response.status_code == 200, response.content
    return {
        group["kind"]: [item["reference"] or item["title"] for item in group["items"]]
        for group in response.json()["groups"]
    }


def test_queries_match_as_people_type_them(ada: Person, checkout: Environment) -> None:
    PersonFactory(organisation=ada.organisation, name="Søren Weiß", email="sw@harbour.example")
    expected_results = {
        **{text: {"incident": ["INC-1"]} for text in ("INC-1", "inc 1", "inc1", "CAFE", "fail caf", "signing key")},
        **{text: {"release": ["v2.31.0"]} for text in ("v2.31.0", "2.31", "V2.31.0", "checkout v2.31", "tariff")},
        **{text: {"release": ["v2.31.0"]} for text in (COMMIT, COMMIT[:7], COMMIT[:4].upper())},
        **{text: {"user": ["Søren Weiß"]} for text in ("soren weiss", "SØREN", "sw@harbour")},
        **{text: {} for text in ("INC-99", "INC-" + "9" * 30, COMMIT[2:9], "%", "_", "\\", "💥", "'; --")},
        "v2.0.31": {"release": ["2.0.31"]},
        "declare": {"action": ["Declare incident"]},
        "alert rules": {"page": ["Alert rules"]},
    }
    client = make_api_client(ada)
    assert {text: find(client, text) for text in expected_results} == expected_results


def test_exact_matches_come_first(ada: Person, checkout: Environment) -> None:
    client = make_api_client(ada)
    assert list(find(client, "checkout")) == ["service", "incident"]
    assert find(client, "#1")["incident"] == ["INC-1", "INC-2"]


def test_old_releases_are_found_by_version_and_commit(
    ada: Person, checkout: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(release_search, "MAX_RECENT_RELEASES", 1)
    client = make_api_client(ada)
    for text in ("2.31", "V2.31.0", COMMIT[:7]):
        assert find(client, text) == {"release": ["v2.31.0"]}


def test_limit_applies_to_each_kind(ada: Person, checkout: Environment) -> None:
    response = make_api_client(ada).get("/api/v1/search", {"q": "checkout", "kind": "incident", "limit": 1})
    (group,) = response.json()["groups"]
    assert (group["kind"], len(group["items"]), group["has_more"]) == ("incident", 1, True)


def test_empty_query_offers_permitted_actions_and_active_incidents(
    ada: Person, sam: Person, checkout: Environment
) -> None:
    assert list(find(make_api_client(ada), "")) == ["action", "incident", "page"]
    assert find(make_api_client(sam), "") == {
        "incident": ["INC-2", "INC-1"],
        "page": ["Status", "Profile", "Notification settings"],
    }
    browser = sign_in(ada)
    assert {browser.get(action.url).status_code for action in ACTIONS if action.permission_check(ada)} == {200}


def test_stakeholder_cannot_match_internal_text(sam: Person, mallory: Person, checkout: Environment) -> None:
    client, browser = make_api_client(sam), sign_in(sam)
    for text in ("signing", "cafe leaked", "v2.31.0", COMMIT[:7], "rae", "audit log"):
        assert find(client, text) == {}
        assert browser.get("/search/", {"q": text}).context["groups"] == []
    (group,) = browser.get("/search/results/", {"q": "cafe"}).context["groups"]
    assert group.results[0].url == checkout.incidents.get(number=1).status_url
    for text in ("cafe", "INC-1", "checkout", "v2.31.0", "rae"):
        assert find(make_api_client(mallory), text) == {}


def test_scoped_access_limits_results(scenario: Scenario, shop: Environment) -> None:
    rollback = scenario.propose()
    IncidentFactory(environment=scenario.environment, title="Hidden", summary="Quartz")
    visible = IncidentFactory(environment=shop, title="Visible", summary="Quartz")
    client = make_api_client(scenario.rae)
    for text in (rollback.reference, scenario.incident.reference, "v2.31.0", "roll back portal"):
        assert find(client, text)["rollback"] == [rollback.reference]
    assert rollback.revision.playbook.name in find(client, rollback.revision.playbook.slug)["playbook"]

    client = make_api_client(create_shop_only_person(scenario, shop, {SEE}))  # internal access to the shop only
    assert find(client, "quartz") == {"incident": [visible.reference]}
    assert find(client, "v7.7.7") == {"release": ["v7.7.7"]}
    assert find(client, rollback.reference) == find(client, "v2.31.0") == {}
    assert find(client, scenario.incident.reference) == {"incident": [scenario.incident.reference]}


def test_long_query_is_rejected_and_kept(ada: Person) -> None:
    text, browser, client = "x" * 10_000, sign_in(ada), make_api_client(ada)
    response = browser.get("/search/", {"q": text})
    assert response.status_code == 422
    assert f'value="{text}"' in response.content.decode()
    assert list(browser.get("/incidents/", {"q": text}).context["form"].errors) == ["q"]
    for path in ("/api/v1/search", "/api/v1/incidents"):
        response = client.get(path, {"q": text})
        assert (response.status_code, response.json()["field"]) == (422, "q")


def test_user_text_is_escaped(ada: Person, checkout: Environment) -> None:
    IncidentFactory(environment=checkout, title="<img src=x>")
    browser = sign_in(ada)
    for path in ("/search/", "/search/results/"):
        for text in ("<img src=x>", '"><img src=x> unmatched'):
            html = browser.get(path, {"q": text}).content.decode()
            assert "&lt;img src=x&gt;" in html
            assert "<img src=x>" not in html


def test_incident_list_filters(ada: Person, rae: Person, sam: Person, checkout: Environment) -> None:
    IncidentFactory(environment=EnvironmentFactory(service=ServiceFactory(organisation=ada.organisation)), by=rae)
    browser, client = sign_in(ada), make_api_client(ada)
    for params, expected in (
        ({"commander": str(rae.pk)}, ["INC-3", "INC-1"]),
        ({"commander": rae.email, "service": "checkout"}, ["INC-1"]),
        ({"severity": "P2", "state": "active"}, ["INC-2"]),
        ({"q": "inc-2"}, ["INC-2"]),
        ({"state": "resolved"}, []),
        ({"commander": "no one"}, []),
        ({"service": "unknown"}, []),
    ):
        assert [incident.reference for incident in browser.get("/incidents/", params).context["incidents"]] == expected
        assert [item["reference"] for item in client.get("/api/v1/incidents", params).json()["items"]] == expected
    assert rae.name in browser.get("/incidents/").content.decode().partition("<tbody>")[2]
    for params in ({"commander": rae.email}, {"q": "signing"}):
        assert make_api_client(sam).get("/api/v1/incidents", params).json()["items"] == []
