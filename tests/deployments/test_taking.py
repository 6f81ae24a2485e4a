"""One person has an environment at a time, and release windows hold what went out in them."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments import lifecycle, reservations
from apps.deployments.models import Occupancy
from apps.deployments.releases.windows import cancel_window, plan_window, window_of, windows_of
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.accounts.factories import PersonFactory
from tests.deployments.conftest import browser
from tests.deployments.factories import DeploymentFactory

HOUR = timedelta(hours=1)


@pytest.fixture
def staging(production):
    return lifecycle.create_environment(production.service, by=SYSTEM, name="staging", kind="staging")


@pytest.fixture
def tom(mavericks):
    return PersonFactory(organisation=mavericks, name="Tom", roles=["technical-lead"])


def test_whoever_comes_second_reads_who_has_it_and_can_ask(staging, ivo, tom, sam) -> None:
    until = timezone.now() + HOUR
    taken = reservations.take(staging, by=tom, reason="Agencies look at it.", until=until)
    with pytest.raises(Refused, match="in use by Tom until"):
        reservations.take(staging, by=ivo, reason="A hotfix", until=until)
    client = browser(ivo)
    assert "Ask Tom for it" in client.get("/services/portal/").content.decode()
    assert client.post("/services/portal/staging/wishes/", {"reason": "A hotfix"}).status_code == 302
    with pytest.raises(Refused, match="moment ago"):
        reservations.ask_for(staging, by=ivo, reason="Now")
    with pytest.raises(Forbidden):
        reservations.give_back(taken, by=ivo)
    with pytest.raises(Forbidden):
        reservations.take(staging, by=sam, reason="To look", until=until)
    reservations.give_back(taken, by=tom)
    assert reservations.take(staging, by=ivo, reason="A hotfix", until=until).person == ivo


def test_it_is_free_by_itself_when_the_time_is_over(staging, production, ivo, tom) -> None:
    reservations.take(staging, by=tom, reason="A drill", until=timezone.now() + HOUR)
    Occupancy.objects.update(until=timezone.now() - HOUR)
    assert reservations.user_of(staging) is None
    reservations.take(staging, by=ivo, reason="A hotfix", until=timezone.now() + HOUR)
    assert Occupancy.objects.filter(released_at=None).count() == 1
    with pytest.raises(Unacceptable, match="customers"):
        reservations.take(production, by=ivo, reason="Mine", until=timezone.now() + HOUR)


def test_a_window_holds_what_went_out_in_it(production, tom, sam) -> None:
    now = timezone.now()
    DeploymentFactory(environment=production, version="v1", reference="dpl_1", hours_ago=5)
    inside = DeploymentFactory(
        environment=production, version="v2", reference="dpl_2", hours_ago=1, flags=["new-links"],
        migrations=[{"id": "0042", "kind": "additive", "reversible": True}],
    )  # fmt: skip
    window = plan_window(production, by=tom, name="Portal v2", starts_at=now - 2 * HOUR, ends_at=now + HOUR)
    (held,) = windows_of(production)
    assert ([str(one) for one in held.deployments], held.flags, held.migrations) == (["v2"], ["new-links"], ["0042"])
    assert window_of(inside) == window
    with pytest.raises(Refused, match="Portal v2"):
        plan_window(production, by=tom, name="Another", starts_at=now, ends_at=now + 3 * HOUR)
    with pytest.raises(Forbidden):
        cancel_window(window, by=sam)
    assert "0042" in browser(tom).get("/services/portal/production/windows/").content.decode()
    cancel_window(window, by=tom)
    assert window_of(inside) is None


@pytest.mark.parametrize("year", ["0026", "9999"])
def test_no_window_is_planned_in_a_year_that_was_mistyped(production, tom, year) -> None:
    sent = {"name": "Portal v2", "starts_at": f"{year}-12-31T09:00", "ends_at": f"{year}-12-31T17:00"}
    page = browser(tom).post("/services/portal/production/windows/", sent)
    assert page.status_code == 422
    assert "more than a year away" in page.content.decode()
