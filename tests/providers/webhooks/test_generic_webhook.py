"""The generic webhook end to end: authentication, alert state, and the mapping preview."""

from __future__ import annotations

import base64

import pytest
from django.urls import reverse

from apps.accounts.models import Person
from apps.detection.models import Alert
from apps.providers.models import Connection, Receipt, RejectedDelivery
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.connection_api import post
from tests.providers.support.generic_webhook import FIRING, SECRET, create_monitor, deliver
from tests.providers.support.webhook_mapping import UPTIME_KUMA_MAPPING, build_kuma_body
from tests.support.clients import make_api_client, sign_in


def build_basic_auth(credentials: str) -> dict[str, str]:
    return {"Authorization": f"Basic {base64.b64encode(credentials.encode()).decode()}"}


@pytest.fixture
def admin(db: None) -> Person:
    return PersonFactory(roles=["admin"])


@pytest.fixture
def monitor(admin: Person) -> Connection:
    return create_monitor(organisation=admin.organisation)


def test_secret_is_accepted_as_token_password_or_parameter(monitor: Connection) -> None:
    responses = [
        deliver(monitor, FIRING),
        deliver(monitor, FIRING, {"Authorization": f"bearer {SECRET}"}),
        deliver(monitor, FIRING, build_basic_auth(f"any:{SECRET}")),
        deliver(monitor, FIRING, {}, f"?token={SECRET}"),
        deliver(monitor, FIRING, build_basic_auth("proxy:password"), f"?token={SECRET.replace('+', '%2B')}"),
    ]
    assert [(response.status_code, response.json()["accepted"]) for response in responses] == [(200, 1)] * 5
    assert Alert.objects.get().title == "Disk is full"


def test_other_credentials_are_rejected(monitor: Connection) -> None:
    responses = [
        deliver(monitor, FIRING, {}),
        deliver(monitor, FIRING, {"Authorization": "Bearer "}, "?token="),
        deliver(monitor, FIRING, {"Authorization": f"Bearer {SECRET}x"}),
        deliver(monitor, FIRING, {"Authorization": "Basic é"}),
        deliver(monitor, FIRING, build_basic_auth(f"{SECRET}:")),
        deliver(monitor, FIRING, {}, f"?token={SECRET[:-1]}"),
    ]
    assert {response.status_code for response in responses} == {401}
    assert not Alert.objects.exists()
    assert not Receipt.objects.exists()


def test_second_outage_with_an_identical_body_is_a_new_firing(monitor: Connection) -> None:
    for status in ("down", "down", "up", "down"):
        deliver(monitor, {**FIRING, "status": status})
    assert [alert.state for alert in Alert.objects.all()] == ["resolved", "firing"]


def test_secret_in_the_body_is_not_stored(monitor: Connection) -> None:
    deliver(monitor, {**FIRING, "labels": {"callback": f"https://portal.example/?token={SECRET}"}})
    assert SECRET.encode() not in bytes(Receipt.objects.get().body)
    assert Alert.objects.get().labels == {"callback": "https://portal.example/?token=•••"}


def test_rejected_alerts_are_reported_to_the_sender_and_recorded(monitor: Connection) -> None:
    assert deliver(monitor, {"title": "No ID"}).status_code == 422
    response = deliver(monitor, [FIRING, {"title": "No ID"}])
    assert (response.status_code, response.json()["accepted"]) == (200, 1)
    latest = RejectedDelivery.objects.latest("last_received_at")
    assert (latest.reason, [latest.detail]) == ("invalid_fields", response.json()["errors"])


def test_invalid_path_cannot_be_saved(admin: Person, monitor: Connection) -> None:
    body = {"settings": {"labels": "team = a..b"}}
    response = make_api_client(admin).patch(f"/api/v1/connections/{monitor.pk}", body, content_type="application/json")
    assert (response.status_code, response.json()["field"]) == (422, "settings.labels")


def test_api_previews_a_sample_or_the_last_delivery(admin: Person, monitor: Connection) -> None:
    api, path = make_api_client(admin), f"/connections/{monitor.pk}/mapping-previews"
    assert post(api, path, {}).json()["field"] == "sample"
    assert post(api, path, {"sample": [FIRING]}).json()["alerts"][0]["key"] == "disk"
    for status in (0, 1, 0):  # the last body repeats the first
        assert deliver(monitor, build_kuma_body(status)).status_code == 422
    preview = post(api, path, {"settings": UPTIME_KUMA_MAPPING}).json()
    assert [(alert["key"], alert["state"]) for alert in preview["alerts"]] == [("7", "firing")]
    assert preview["fields"]["monitor.tags[0].name"] == "env"
    assert not Alert.objects.exists()
    other_connection = ConnectionFactory(organisation=admin.organisation)
    assert post(api, f"/connections/{other_connection.pk}/mapping-previews", {}).json()["code"] == "no_field_mapping"


def test_page_previews_and_then_saves_the_mapping(admin: Person, monitor: Connection) -> None:
    browser, url = sign_in(admin), reverse("providers:field_mapping", args=[monitor.pk])
    form_data = {f"settings_{name}": value for name, value in UPTIME_KUMA_MAPPING.items()}
    assert url in browser.get(reverse("providers:connection", args=[monitor.pk])).text
    assert browser.get(url).context["preview"] is None
    deliver(monitor, build_kuma_body(0))
    assert len(browser.get(url).context["preview"].result.errors) == 1

    response = browser.post(url, {**form_data, "sample": "{not json"})
    assert (response.status_code, list(response.context["form"].errors)) == (422, ["sample"])
    assert "{not json" in response.text
    assert "Portal: timeout" in browser.post(url, form_data).text
    assert deliver(monitor, build_kuma_body(0)).status_code == 422  # a preview saves nothing

    assert browser.post(url, {**form_data, "save": "1"}).status_code == 302
    assert deliver(monitor, build_kuma_body(0)).status_code == 200
