"""A fresh error rate raises the state that every status page displays for an incident, and nothing else."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.health.models import ProbeRound
from apps.incidents import lifecycle
from apps.incidents.impact import scope
from apps.incidents.impact.scope_changes import ImpactChange, set_impacts
from apps.incidents.lifecycle import merging
from apps.status_pages.status_labels import FAILED_CHECKS
from apps.status_pages.status_page import public_page, shared_links
from apps.status_pages.status_page.stakeholder_home import build_home
from apps.status_pages.status_page.uptime import list_histories
from apps.status_pages.updates.unannounced_incidents import mark_not_public
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import (
    IncidentFactory,
    create_live_deployment,
    create_production_environment,
    record_probe_round,
)
from tests.incidents.support.recoveries import store_recovery
from tests.story_model.markup import parse_html
from tests.support.clients import make_api_client, sign_in

__all__ = ["amy", "open_status_page"]


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment, severity="P2", externally_visible=True)


@pytest.fixture
def billing(environment):
    return create_production_environment(environment.organisation, slug="billing")


@pytest.fixture
def read_pages(open_status_page, client, ian, stella):
    """Return a function that returns the state and the error rate sentence, on which all pages must agree."""

    def read(incident):
        reader = sign_in(stella)
        link = shared_links.create_link(incident, by=ian, audience="public", expires_at=None)
        home = reader.get("/").context["home"]
        statuses = [
            home.status,
            reader.get(incident.status_url).context["status"],
            reader.get(reverse("status_pages:status_poll", args=[incident.pk])).context["status"],
            client.get(shared_links.get_url(link)).context["status"],
        ]
        [(state, sentence)] = {(status.worst_state, status.impact_text) for status in statuses}
        assert home.services[0].component.state == client.get(PAGE).context["page"].state == state
        return state, sentence

    return read


def get_home_states(organisation, visibility=FULL_VISIBILITY):
    """Return the headline's state, and each service's by environment ID."""
    home = build_home(organisation, visibility)
    return home.status.worst_state, {row.component.environment_id: row.component.state for row in home.services}


@pytest.mark.parametrize(
    ("severity", "failures", "state", "sentence"),
    [
        ("P2", 95, "major_outage", FAILED_CHECKS),
        ("P2", 94, "partial_outage", FAILED_CHECKS),
        ("P2", 9, "partial_outage", FAILED_CHECKS),
        ("P2", 8, "degraded", FAILED_CHECKS),
        ("P0", 33, "major_outage", FAILED_CHECKS),
        ("P1", 0, "partial_outage", ""),
    ],
)
def test_error_rate_raises_the_state_and_never_lowers_it(read_pages, environment, severity, failures, state, sentence):
    incident = IncidentFactory(environment=environment, severity=severity, externally_visible=True)
    record_probe_round(environment, failures, requests=100)
    assert read_pages(incident) == (state, sentence)


@pytest.mark.parametrize("reason", ["stale", "within threshold"])
def test_measurement_that_shows_no_current_breach_changes_nothing(read_pages, incident, environment, reason):
    record_probe_round(environment, 10)
    if reason == "stale":
        ProbeRound.objects.update(at=F("at") - timedelta(minutes=10))
    else:
        environment.error_threshold_percent = 60
        environment.save(update_fields=["error_threshold_percent"])
    assert read_pages(incident) == ("degraded", "")


@pytest.mark.parametrize("ending", ["measured", "stale"])
def test_state_stays_raised_until_the_new_release_is_checked(read_pages, incident, environment, ending):
    record_probe_round(environment, 20)
    create_live_deployment(environment, "v99", minutes_ago=0)
    assert read_pages(incident) == ("major_outage", "")
    if ending == "measured":
        environment.refresh_from_db()
        record_probe_round(environment, 0)
    else:
        ProbeRound.objects.update(at=F("at") - timedelta(minutes=10))
    assert read_pages(incident) == ("degraded", "")


def test_worst_displayed_state_leads_the_home_page(environment, billing, stella):
    recovering = lifecycle.start_recovery(IncidentFactory(environment=environment, severity="P1", title="Links fail"))
    store_recovery(recovering, timezone.now())
    outage = IncidentFactory(environment=billing, severity="P2", title="Billing is down")
    record_probe_round(billing, 20)
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    IncidentFactory(environment=staging, severity="P0")

    reader = sign_in(stella)
    response = reader.get("/")
    home = response.context["home"]
    assert (home.status.incident, home.status.worst_state) == (outage, "major_outage")
    assert [other.state for other in home.other_open_incidents] == ["recovering", "major_outage"]
    assert "Links fail Recovering" in parse_html(response.text).find(having="data-open-incident").text
    page = parse_html(reader.get(recovering.status_url).text)
    assert "Billing is down Major outage" in page.find(having="data-open-incident").text


def test_stated_impact_wins_until_it_is_cleared(read_pages, incident, environment, ian):
    record_probe_round(environment, 20)
    set_impacts(incident, [ImpactChange(environment, impact="degraded")], by=ian)
    assert read_pages(incident) == ("degraded", FAILED_CHECKS)
    set_impacts(incident, [ImpactChange(environment, impact="")], by=ian)
    assert read_pages(incident) == ("major_outage", FAILED_CHECKS)


def test_bar_of_today_is_raised_before_the_outage_is_recorded(incident, environment, open_status_page):
    (before,) = list_histories(public_page.build_page(open_status_page))
    record_probe_round(environment, 20)
    (after,) = list_histories(public_page.build_page(open_status_page))
    assert (before.ranges[-1].state, after.ranges[-1].state) == ("degraded", "major_outage")
    assert (after.ranges[-1].length, after.uptime_percent) == (1, before.uptime_percent)


def test_relapse_is_not_shown_as_recovering(read_pages, incident, environment):
    incident = lifecycle.start_recovery(incident)
    store_recovery(incident, timezone.now())
    assert read_pages(incident) == ("recovering", "")
    record_probe_round(environment, 20)
    assert read_pages(incident) == ("major_outage", FAILED_CHECKS)


def test_api_keeps_the_incidents_impact(open_status_page, incident, environment, ian, client):
    record_probe_round(environment, 20)
    banner = client.get(f"{PAGE}banner.json").json()
    assert (banner["state"], banner["incidents"][0]["components"][0]["impact"]) == ("failing", "degraded")
    response = make_api_client(ian).get(f"/api/v1/incidents/{incident.pk}").json()
    assert [row["impact"] for row in response["environments"]] == ["degraded"]


def test_public_page_does_not_disclose_an_unpublished_outage(open_status_page, environment, ian):
    record_probe_round(environment, 20)
    unpublished = IncidentFactory(environment=environment, severity="P0")
    mark_not_public(unpublished, by=ian, reason="Under investigation")
    assert public_page.build_page(open_status_page).state == "unknown"
    IncidentFactory(environment=environment, severity="P3", externally_visible=True)
    assert public_page.build_page(open_status_page).state == "degraded"
    lifecycle.resolve(unpublished, by=ian, anyway=True)
    assert public_page.build_page(open_status_page).state == "major_outage"


def test_additional_environment_is_raised_only_for_those_who_see_it(open_status_page, incident, billing, ian):
    organisation, primary_id = incident.organisation, incident.environment_id
    scope.add_environments(incident, [billing], by=ian)
    record_probe_round(billing, 20)
    assert get_home_states(organisation) == ("major_outage", {primary_id: "degraded", billing.pk: "major_outage"})
    assert build_home(organisation, FULL_VISIBILITY).status.impact_text == f"{FAILED_CHECKS} (billing)"

    restricted = Visibility(environments=frozenset({primary_id}))
    assert get_home_states(organisation, restricted) == ("degraded", {primary_id: "degraded"})
    assert build_home(organisation, restricted).status.impact_text == ""
    assert public_page.build_page(open_status_page).state == "degraded"


def test_staging_raises_only_an_incident_outside_production(read_pages, incident, environment, ian):
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    record_probe_round(staging, 20)
    scope.add_environments(incident, [staging], by=ian)
    assert read_pages(incident) == ("degraded", "")
    lifecycle.resolve(incident, by=ian, anyway=True)
    IncidentFactory(environment=staging, severity="P3")
    assert get_home_states(environment.organisation)[0] == "major_outage"


@pytest.mark.parametrize(("stated", "expected"), [("", "major_outage"), ("degraded", "degraded")])
def test_merge_does_not_turn_a_severity_into_a_stated_impact(environment, billing, ian, stated, expected):
    duplicate = IncidentFactory(environment=billing, severity="P2", environments=[ImpactChange(billing, impact=stated)])
    survivor = merging.merge(duplicate, IncidentFactory(environment=environment, severity="P1"), by=ian)
    assert get_home_states(environment.organisation)[1][billing.pk] == "degraded"
    record_probe_round(billing, 20)
    assert get_home_states(environment.organisation)[1][billing.pk] == expected
    set_impacts(survivor, [ImpactChange(billing, impact="partial_outage")], by=ian)
    assert get_home_states(environment.organisation)[1][billing.pk] == "partial_outage"
