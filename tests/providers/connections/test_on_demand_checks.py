"""Running a provider check on demand, through the API and from the connection page."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from apps.accounts.models import Organisation
from apps.providers.models import Connection
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.support.foreign import FakeVendor, running_vendor
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

RATE_CHECK = {"check": "loss_share", "parameters": {"window_minutes": 5, "below": 1}}
RATE_FORM_DATA = {
    "check": "loss_share",
    "loss_share-window_minutes": "5",
    "loss_share-below": "1",
    "loss_share-above": "",
}


@pytest.fixture
def vendor(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeVendor]:
    """The fake metrics server."""
    with running_vendor(monkeypatch) as vendor:
        yield vendor


@pytest.fixture
def team(db: None) -> Organisation:
    """The organisation that owns the connection."""
    return OrganisationFactory()


@pytest.fixture
def connection(vendor: FakeVendor, team: Organisation) -> Connection:
    """The connection to the vendor."""
    return ConnectionFactory(
        organisation=team, provider="foreign", base_url=vendor.url, credentials={"token": "a-token"}
    )


def post_check(team: Organisation, connection: Connection, body: Any, role: str = "incident-commander") -> Any:
    """Run a check through the API as a user with this role."""
    client = make_api_client(PersonFactory(organisation=team, roles=[role]))
    return client.post(f"/api/v1/connections/{connection.pk}/check-runs", body, content_type="application/json")


def test_api_returns_check_result_and_records_audit_event(team: Organisation, connection: Connection) -> None:
    count_before = Event.objects.filter(subject_kind="connection").count()
    response = post_check(team, connection, RATE_CHECK)
    assert response.status_code == 200, response.content
    payload = response.json()
    assert payload["passed"] is True
    # 0.2 and 1200 are the defaults of FakeVendor.
    assert (payload["value"], payload["unit"], payload["window_seconds"], payload["samples"]) == (0.2, "%", 300.0, 1200)
    assert (payload["requests"], payload["delay_seconds"], payload["incomplete_reason"]) == (None, None, "")
    assert payload["readings"] == [{"state": "done", "text": payload["message"]}]
    events = Event.objects.filter(subject_kind="connection").order_by("-seq")
    assert events.count() == count_before + 1
    assert "Share of failed requests (window_minutes = 5; below = 1)" in events[0].text


def test_unreadable_source_gives_unknown_result(team: Organisation, connection: Connection, vendor: FakeVendor) -> None:
    # The vendor responds with 503, so `holds` is None (unknown).
    vendor.broken = 503
    payload = post_check(team, connection, RATE_CHECK).json()
    assert payload["passed"] is None
    assert payload["value"] is None
    assert "503" in payload["message"]


@pytest.mark.parametrize(
    ("body", "field", "message"),
    [
        ({"check": "guess"}, "check", "Foreign does not support the check “guess”"),
        ({"check": "loss_share", "parameters": {"below": 1}}, "parameters", "“window_minutes” is required"),
        ({"check": "loss_share", "parameters": {"window_minutes": 1, "below": 1}}, "parameters", "at least 5 minutes"),
        ({"check": "health", "parameters": {"part": "a", "b": 1}}, "parameters", "unknown parameter “b”"),
    ],
)
def test_invalid_check_returns_422_without_calling_provider(
    team: Organisation, connection: Connection, vendor: FakeVendor, body: Any, field: str, message: str
) -> None:
    response = post_check(team, connection, body)
    assert response.status_code == 422
    assert response.json()["field"] == field
    assert message in response.json()["detail"]
    assert vendor.requested_paths == []


def test_stakeholder_cannot_run_check(team: Organisation, connection: Connection, vendor: FakeVendor) -> None:
    assert post_check(team, connection, RATE_CHECK, "stakeholder").status_code in {403, 404}
    assert vendor.requested_paths == []


def test_undecryptable_credentials_give_unknown_result(team: Organisation, connection: Connection) -> None:
    Connection.objects.filter(pk=connection.pk).update(encrypted_credentials="v1.broken")
    assert post_check(team, connection, RATE_CHECK).json()["passed"] is None


def test_page_runs_check_and_shows_result(team: Organisation, connection: Connection, vendor: FakeVendor) -> None:
    client = sign_in(PersonFactory(organisation=team, roles=["incident-commander"]))
    url = f"/connections/{connection.pk}/"
    assert "Check: Share of failed requests" in client.get(url).content.decode()
    vendor.rate = 7.5
    response = client.post(f"{url}check-runs/", RATE_FORM_DATA)
    assert response.status_code == 200
    assert "7.5% over 5 min (1200 samples); expected below 1%." in response.content.decode()
    response = client.post(f"{url}check-runs/", {**RATE_FORM_DATA, "loss_share-window_minutes": "1"})
    assert response.status_code == 422
    assert "requires a window of at least 5 minutes" in response.content.decode()
    # The fake vendor's health check reports a healthy part as "<part> is well."
    response = client.post(f"{url}check-runs/", {"check": "health", "health-part": "api"})
    assert "api is well." in response.content.decode()
    assert client.post(f"{url}check-runs/", {"check": "guess"}).status_code == 422


def test_read_only_role_sees_no_check_forms(team: Organisation, connection: Connection) -> None:
    client = sign_in(PersonFactory(organisation=team, roles=["client-success-lead"]))
    assert "Check: Share" not in client.get(f"/connections/{connection.pk}/").content.decode()
