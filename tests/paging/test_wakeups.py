"""Alerts become pages on two workers that never poll."""

import pytest

from apps.notifications.models import Notification
from apps.paging import lifecycle
from apps.paging.models import Page
from tests.communications.support.paging import list_paged_addresses, list_pagerduty_states
from tests.periodic_tasks import TIMEOUT_SECONDS, woken_workers
from tests.support.waiting import wait_until

pytestmark = pytest.mark.core


def wait_for_delivery(**filters):
    wait_until(Notification.objects.filter(state="delivered", **filters).exists, TIMEOUT_SECONDS)


def test_first_alert_and_one_that_joins_its_incident_each_page_once(team):
    with woken_workers(2):
        for title in ("Payments are down", "Checkout is down"):
            team.send_alert(title)
            wait_for_delivery(page__alert__title=title)
    assert Page.objects.values("incident").order_by().distinct().count() == 1
    assert list_paged_addresses() == [team.primary.email] * 2


def test_external_pager_gets_the_page_and_its_acknowledgement(team, pagerduty, provider_simulators):
    team.connect("paging", pagerduty)
    with woken_workers(2):
        team.send_alert("Payments are down")
        wait_for_delivery(connection=pagerduty)
        lifecycle.acknowledge(Page.objects.get(), by=team.primary)
        wait_for_delivery(trigger__isnull=False)
    assert list_pagerduty_states(provider_simulators) == ["acknowledged"]
