"""The alerts page and API: outcomes, filters, history, rule tests and visibility."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import pytest
from django.db import connection as database
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.deployments.models import Environment
from apps.detection.alerts import alert_rules
from apps.detection.models import Alert, AlertRule
from apps.detection.templatetags.alert_actions import find_alert_action
from apps.providers.models import Connection
from tests.accounts.factories import PersonFactory
from tests.accounts.support.visibility import create_shop_only_person
from tests.deployments.factories import EnvironmentFactory
from tests.providers.support.connection_api import post
from tests.providers.support.generic_webhook import create_monitor, deliver
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

LIST_URL = "/api/v1/received-alerts"


@dataclass
class Team:
    """An administrator, an environment, and a monitor that sends alerts."""

    admin: Person
    environment: Environment
    monitor: Connection

    def add_rule(self, labels: dict[str, str], **fields: Any) -> AlertRule:
        fields = {"environment": self.environment, "severity": "P2", "labels": labels, **fields}
        return alert_rules.create_rule(self.admin.organisation, by=self.admin, **fields)

    def send(self, key: str, status: str = "firing", **labels: str) -> Alert:
        """Deliver an alert, and return its latest firing."""
        deliver(self.monitor, {"id": key, "title": f"Title of {key}", "status": status, "labels": labels})
        return Alert.objects.filter(key=key).latest("received_at")


@pytest.fixture
def team(db: None) -> Team:
    admin = PersonFactory(roles=["admin"])
    environment = EnvironmentFactory(service__organisation=admin.organisation)
    return Team(admin, environment, create_monitor(organisation=admin.organisation))


def test_list_shows_the_matching_rule_or_the_reason(team: Team) -> None:
    team.send("early")
    rule = team.add_rule({"severity": "critical"})
    team.send("minor", severity="warning")
    incident = team.send("major", severity="critical").incident

    major, minor, early = make_api_client(team.admin).get(LIST_URL).json()["items"]
    assert (major["outcome"], major["rule"], major["incident"]) == ("incident", str(rule.pk), str(incident.pk))
    assert minor["mismatches"] == [{"name": "severity", "expected": "critical", "actual": "warning"}]
    assert (minor["outcome"], early["outcome"]) == ("label_mismatch", "no_rules")
    page = sign_in(team.admin).get(reverse("detection:alerts")).text
    assert all(alert["explanation"] and alert["explanation"] in page for alert in (major, minor, early))
    assert incident.get_absolute_url() in page


def test_firing_alerts_offer_an_action_to_responders(team: Team) -> None:
    team.add_rule({"severity": "critical"})
    matched = team.send("major", severity="critical")
    unmatched = team.send("minor")
    responder = sign_in(PersonFactory(organisation=team.admin.organisation, roles=["on-call-engineer"]))
    stakeholder = PersonFactory(organisation=team.admin.organisation, roles=["stakeholder"])
    for alert, url in (
        (matched, f"/rollbacks/new/?alert={matched.pk}"),
        (unmatched, "/incidents/new/?title=Title+of+minor"),
    ):
        assert url in responder.get("/alerts/").text
        assert url in responder.get(f"/alerts/{alert.pk}/").text
        assert find_alert_action(alert, stakeholder) is None
        team.send(alert.key, "resolved")
        assert url not in responder.get("/alerts/").text


def test_page_and_api_apply_the_same_filters(team: Team) -> None:
    team.send("disk", region="syd")
    team.send("cpu", "resolved")
    other_monitor = create_monitor(organisation=team.admin.organisation)
    deliver(other_monitor, {"id": "memory"})
    browser, api = sign_in(team.admin), make_api_client(team.admin)
    for query, keys in {
        "state=resolved": ["cpu"],
        "outcome=no_rules": ["memory", "disk"],
        f"connection={other_monitor.pk}": ["memory"],
        "q=region%3Dsyd": ["disk"],
        "q=title&state=firing": ["disk"],
    }.items():
        summaries = browser.get(f"{reverse('detection:alerts')}?{query}").context["alerts"]
        assert [summary.alert.key for summary in summaries] == keys
        assert [alert["key"] for alert in api.get(f"{LIST_URL}?{query}").json()["items"]] == keys
    assert browser.get(f"{reverse('detection:alerts')}?state=x&q=%00&connection=x").status_code == 422


def test_list_is_paginated_at_a_constant_query_count(team: Team) -> None:
    team.add_rule({"severity": "critical"}, connection=team.monitor)
    team.send("first", severity="critical")
    browser, url = sign_in(team.admin), reverse("detection:alerts")
    browser.get(url)
    with CaptureQueriesContext(database) as queries:
        browser.get(url)
    query_count = len(queries)
    deliver(team.monitor, [{"id": number, "severity": "critical"} for number in range(30)])
    with CaptureQueriesContext(database) as queries:
        first_page = browser.get(url).context["alerts"]
    assert len(queries) == query_count
    second_page = browser.get(url + first_page.next_url).context["alerts"]
    assert len({summary.alert.pk for summary in (*first_page, *second_page)}) == 31


def test_detail_has_history_and_other_firings(team: Team) -> None:
    team.send("disk")
    first_firing = team.send("disk", "resolved")
    second_firing = team.send("disk", items="<b>1</b>")  # this label name must not shadow dict.items
    detail = make_api_client(team.admin).get(f"{LIST_URL}/{first_firing.pk}").json()
    assert [entry["kind"] for entry in detail["history"]] == ["received", "resolved"]
    assert [firing["id"] for firing in detail["other_firings"]] == [str(second_firing.pk)]
    page = sign_in(team.admin).get(reverse("detection:alert", args=[second_firing.pk])).text
    assert reverse("detection:alert", args=[first_firing.pk]) in page
    assert ">items = &lt;b&gt;1&lt;/b&gt;</li>" in page


def test_saved_rules_are_tested_against_a_past_alert(team: Team) -> None:
    alert = team.send("disk", severity="critical", team="web")
    failure = team.send("query", severity="critical", team="web", monitoring_failure="no_data")
    rules = {
        "other_source": team.add_rule({}, connection=create_monitor(organisation=team.admin.organisation)),
        "label_mismatch": team.add_rule({"team": "data"}),
        "outranked": team.add_rule({"severity": "critical"}),
        "applies": team.add_rule({"severity": "CRITICAL", "team": "web"}),
    }
    api = make_api_client(team.admin)
    tests = api.get(f"{LIST_URL}/{alert.pk}/rule-tests").json()["items"]
    assert [(test["result"], test["rule"]) for test in tests] == [
        (result, str(rule.pk)) for result, rule in reversed(rules.items())
    ]
    assert api.get(f"{LIST_URL}/{failure.pk}/rule-tests").json()["items"][0]["result"] == "monitoring_failure"

    draft = {"service": team.environment.service.slug, "environment": team.environment.name, "severity": "P0"}
    for result, fields in {
        "applies": {"connection": str(team.monitor.pk)},
        "outranked": {"labels": {"team": "web"}},
        "label_mismatch": {"labels": {"region": "syd"}},
    }.items():
        assert post(api, f"/received-alerts/{alert.pk}/rule-tests", draft | fields).json()["result"] == result
    assert AlertRule.objects.count() == len(rules)


def test_rule_is_tested_and_created_from_an_unmatched_alert(team: Team) -> None:
    alert = team.send("disk", severity="critical", pod="web-7f9c")
    browser = sign_in(team.admin)
    initial = browser.get(reverse("detection:alert", args=[alert.pk])).context["rule_form"].initial
    assert initial == {"connection": team.monitor.pk, "labels": ["severity = critical"]}
    test_url = reverse("detection:create_rule_test", args=[alert.pk])
    assert browser.post(test_url, initial).status_code == 422

    form_data = {**initial, "environment": team.environment.pk, "severity": "P2"}
    assert browser.post(test_url, form_data).context["draft_test"].result == "applies"
    assert not AlertRule.objects.exists()
    assert browser.post(reverse("detection:create_rule"), form_data).status_code == 302
    assert team.send("disk", severity="critical", pod="web-7f9c").incident.severity == "P2"


@pytest.mark.parametrize("global_permissions", [set(), {SEE_INTERNAL}])
def test_user_of_one_service_sees_only_its_alerts_and_rules(team: Team, global_permissions: set[str]) -> None:
    shop = EnvironmentFactory(service__organisation=team.admin.organisation)
    shop_rule = team.add_rule({"service": "shop"}, environment=shop)
    team.add_rule({"service": "billing"})
    shop_alert = team.send("shop", service="shop")
    hidden_alerts = [team.send("billing", service="billing"), team.send("unmatched", service="search")]
    person = create_shop_only_person(team.admin, shop, global_permissions)
    browser, api = sign_in(person), make_api_client(person)

    assert [alert["key"] for alert in api.get(LIST_URL).json()["items"]] == ["shop"]
    assert [test["rule"] for test in api.get(f"{LIST_URL}/{shop_alert.pk}/rule-tests").json()["items"]] == [
        str(shop_rule.pk)
    ]
    for url in (reverse("detection:alerts"), reverse("detection:alert", args=[shop_alert.pk])):
        page = browser.get(url).text
        assert ("Title of shop" in page, "billing" in page, "unmatched" in page) == (True, False, False)
    for alert in hidden_alerts:
        assert browser.get(reverse("detection:alert", args=[alert.pk])).status_code == 404
        assert api.get(f"{LIST_URL}/{alert.pk}").status_code == 404
        assert api.get(f"{LIST_URL}/{alert.pk}/rule-tests").status_code == 404
