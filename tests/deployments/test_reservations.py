"""Environment reservations (one person at a time) and release windows."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.deployments.models import Reservation
from apps.deployments.scheduling import reservations
from apps.deployments.scheduling.windows import cancel_window, find_window, list_windows, plan_window
from apps.deployments.services import lifecycle
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

HOUR = timedelta(hours=1)


@pytest.fixture
def staging(production):
    return lifecycle.create_environment(production.service, by=SYSTEM, name="staging", kind="staging")


@pytest.fixture
def tom(mavericks):
    return PersonFactory(organisation=mavericks, name="Tom", roles=["technical-lead"])


def test_reserved_environment_shows_holder_and_can_be_requested(staging, ivo, tom, sam) -> None:
    until = timezone.now() + HOUR
    reservation = reservations.reserve(staging, by=tom, reason="Agencies look at it.", until=until)
    with raises_code("in_use"):
        reservations.reserve(staging, by=ivo, reason="A hotfix", until=until)
    # Ivo can request it from Tom, but not twice in a row.
    client = sign_in(ivo)
    assert "Send request to Tom" in client.get("/services/portal/").content.decode()
    assert client.post("/services/portal/staging/reservation-requests/", {"reason": "A hotfix"}).status_code == 302
    with raises_code("too_often"):
        reservations.request_from_holder(staging, by=ivo, reason="Now")
    # Ivo cannot release Tom's reservation, and a stakeholder cannot reserve.
    with pytest.raises(ForbiddenError):
        reservations.release(reservation, by=ivo)
    with pytest.raises(ForbiddenError):
        reservations.reserve(staging, by=sam, reason="To look", until=until)
    reservations.release(reservation, by=tom)
    assert reservations.reserve(staging, by=ivo, reason="A hotfix", until=until).person == ivo


def test_reservation_expires(staging, production, ivo, tom) -> None:
    reservations.reserve(staging, by=tom, reason="A drill", until=timezone.now() + HOUR)
    Reservation.objects.update(until=timezone.now() - HOUR)
    assert reservations.get_active_reservation(staging) is None
    reservations.reserve(staging, by=ivo, reason="A hotfix", until=timezone.now() + HOUR)
    assert Reservation.objects.filter(released_at=None).count() == 1
    with pytest.raises(InvalidInputError, match="Production environments cannot be reserved"):
        reservations.reserve(production, by=ivo, reason="Mine", until=timezone.now() + HOUR)


def test_window_lists_deployments_made_during_it(production, tom, sam) -> None:
    now = timezone.now()
    DeploymentFactory(environment=production, version="v1", reference="dpl_1", hours_ago=5)
    deployment_in_window = DeploymentFactory(
        environment=production,
        version="v2",
        reference="dpl_2",
        hours_ago=1,
        flags=["new-links"],
        migrations=[{"id": "0042", "kind": "additive", "reversible": True}],
    )
    window = plan_window(production, by=tom, name="Portal v2", starts_at=now - 2 * HOUR, ends_at=now + HOUR)
    (window_summary,) = list_windows(production)
    assert (
        [str(deployment) for deployment in window_summary.deployments],
        window_summary.flags,
        window_summary.migrations,
    ) == (["v2"], ["new-links"], ["0042"])
    assert find_window(deployment_in_window) == window
    # Windows cannot overlap; the error names the existing one.
    with raises_code("overlaps"):
        plan_window(production, by=tom, name="Another", starts_at=now, ends_at=now + 3 * HOUR)
    with pytest.raises(ForbiddenError):
        cancel_window(window, by=sam)
    assert "0042" in sign_in(tom).get("/services/portal/production/windows/").content.decode()
    cancel_window(window, by=tom)
    assert find_window(deployment_in_window) is None


@pytest.mark.parametrize("year", ["0026", "9999"])
def test_window_more_than_a_year_away_is_rejected(production, tom, year) -> None:
    form_data = {"name": "Portal v2", "starts_at": f"{year}-12-31T09:00", "ends_at": f"{year}-12-31T17:00"}
    page = sign_in(tom).post("/services/portal/production/windows/", form_data)
    assert page.status_code == 422
    assert "within one year" in page.content.decode()


def test_api_reserves_lists_and_requests_an_environment(staging, ivo, tom) -> None:
    path = "/api/v1/services/portal/environments/staging"
    body = {"reason": "A demo", "until": (timezone.now() + HOUR).isoformat()}
    reservation = make_api_client(tom).put(f"{path}/reservation", body, content_type="application/json").json()
    assert reservation.keys() == {"id", "service", "environment", "person", "reason", "since", "until", "html_url"}
    assert reservation["person"] == {"id": str(tom.pk), "name": "Tom"}

    client = make_api_client(ivo)
    assert client.get("/api/v1/reservations").json() == {"items": [reservation], "next": None}
    response = client.post(f"{path}/reservation-requests", {"reason": "A hotfix"}, content_type="application/json")
    assert (response.status_code, response.json()) == (201, reservation)


def test_api_schedules_and_lists_release_windows(production, tom) -> None:
    migrations = [{"id": "0042", "kind": "additive", "reversible": True}]
    deployment = DeploymentFactory(environment=production, version="v2", hours_ago=1, migrations=migrations)
    body = {
        "service": "portal",
        "environment": production.name,
        "name": "Portal v2",
        "starts_at": (timezone.now() - 2 * HOUR).isoformat(),
        "ends_at": (timezone.now() + HOUR).isoformat(),
    }
    client = make_api_client(tom)
    window = client.post("/api/v1/release-windows", body, content_type="application/json").json()
    assert window.keys() == {*body, "id", "deployments", "flags", "migrations"}
    assert window["deployments"] == [{"id": str(deployment.pk), "version": "v2"}]
    assert window["migrations"] == ["0042"]
    assert client.get("/api/v1/release-windows").json() == {"items": [window], "next": None}
