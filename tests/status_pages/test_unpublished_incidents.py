"""An unpublished incident makes its component "Unknown" until its measured recovery, and responders are told so."""

import pytest
from django.template.loader import render_to_string
from django.utils import timezone

from apps.detection.alarms.user_reports import create_report
from apps.incidents import lifecycle
from apps.status_pages.status_page import public_page
from apps.status_pages.status_page.uptime import list_histories
from tests.communications.support.public import PAGE, amy, create_probe_round, open_status_page
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.recoveries import declare_earlier, store_failure

__all__ = ["amy", "open_status_page"]
DAY = 24 * 3600


@pytest.fixture
def incident(environment, open_status_page):
    create_probe_round(environment)
    return declare_earlier(environment, ago=10 * DAY)


def get_state(page):
    return public_page.build_page(page).components[0].state


def is_prompted(incident):
    incident.refresh_from_db()
    context = {"incident": incident, "include_details": True, "now": timezone.now()}
    templates = ("communications/_update_summary.html", "status_pages/_incident_updates.html")
    (is_shown,) = {"data-public-unknown" in render_to_string(name, context) for name in templates}
    return is_shown


def test_component_is_unknown_until_the_measured_recovery(client, incident, open_status_page):
    store_failure(incident, ago=10 * DAY)
    assert (get_state(open_status_page), is_prompted(incident)) == ("unknown", True)

    store_failure(incident, ago=10 * DAY, until_ago=60)

    assert (get_state(open_status_page), is_prompted(incident)) == ("working", False)
    html = client.get(PAGE).text
    assert incident.title not in html
    assert str(incident.pk) not in html


def test_recovered_incident_does_not_hide_failing_checks(environment, incident, open_status_page):
    store_failure(incident, ago=10 * DAY, until_ago=60)
    create_probe_round(environment, failures=4)

    assert get_state(open_status_page) == "unknown"


@pytest.mark.parametrize("case", ["unmeasured", "reported", "privacy"])
def test_component_stays_unknown_if_checks_cannot_tell(environment, incident, open_status_page, ian, case):
    store_failure(incident, ago=DAY if case == "unmeasured" else 10 * DAY, until_ago=60)
    if case == "reported":
        create_report(environment, by=ian)
    elif case == "privacy":
        lifecycle.set_privacy_risk(incident, by=ian, at_risk=True)

    assert (get_state(open_status_page), is_prompted(incident)) == ("unknown", True)


def test_prompt_does_not_claim_unknown_while_a_published_incident_sets_the_state(environment, incident):
    IncidentFactory(environment=environment, externally_visible=True)

    assert not is_prompted(incident)


def test_first_day_with_an_unpublished_outage_shows_no_uptime_figure(client, environment, open_status_page):
    create_probe_round(environment)
    assert "100% uptime" in client.get(PAGE).text

    store_failure(declare_earlier(environment, ago=120), ago=120, until_ago=60)

    (history,) = list_histories(public_page.build_page(open_status_page))
    assert (history.component.state, history.uptime_percent) == ("working", None)
    assert "Uptime not available" in client.get(PAGE).text
