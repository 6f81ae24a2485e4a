"""Rejected webhook deliveries: what is recorded, how much, and where it is shown."""

from __future__ import annotations

from datetime import timedelta
from uuid import uuid4

import pytest
from django.db.models import F
from django.urls import reverse

from apps.portal.database import retention
from apps.providers.models import Connection, RejectedDelivery
from tests.accounts.factories import PersonFactory
from tests.providers.support.generic_webhook import BEARER, FIRING, create_monitor, deliver
from tests.providers.support.webhook_delivery import create_connection, post_webhook, send_webhook
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
def monitor(db: None) -> Connection:
    return create_monitor()


def test_each_rejection_is_recorded_with_its_reason(monitor: Connection) -> None:
    for reason, body, headers in [
        ("unauthenticated", FIRING, {}),
        ("too_large", b" " * 1_048_577, BEARER),
        ("malformed", b"status=down", BEARER),
        ("malformed", FIRING, {**BEARER, "Content-Encoding": "gzip"}),
        ("invalid_fields", {}, BEARER),
    ]:
        RejectedDelivery.objects.all().delete()
        assert deliver(monitor, body, headers).status_code >= 400
        assert RejectedDelivery.objects.get(connection=monitor).reason == reason


def test_authentication_failures_have_distinct_causes(db: None) -> None:
    send_webhook(create_connection(), signature_value="")
    send_webhook(create_connection(), signature_value="0" * 40)
    send_webhook(create_connection(secret=""))
    assert len(set(RejectedDelivery.objects.values_list("detail", flat=True))) == 3


def test_anonymous_requests_add_only_a_count(monitor: Connection) -> None:
    for number in range(20):
        marker = f"canary-{number}"
        deliver(monitor, {"id": marker}, {"Authorization": f"Bearer {marker}"}, f"?token={marker}")
    post_webhook(f"/hooks/webhook/{uuid4()}", b"{}", {})
    post_webhook(f"/hooks/vercel%00/{monitor.pk}", b"{}", {})
    rows = list(RejectedDelivery.objects.values())
    assert len(rows) == len({row["hour"] for row in rows})  # the test may run across the hour
    assert sum(row["count"] for row in rows) == 20
    assert "canary" not in str(rows)


def test_old_rejections_expire(monitor: Connection) -> None:
    deliver(monitor, FIRING, {})
    month = timedelta(days=31)
    RejectedDelivery.objects.update(hour=F("hour") - month, last_received_at=F("last_received_at") - month)
    deliver(monitor, FIRING, {})
    assert RejectedDelivery.objects.count() == 2
    retention.delete_expired()
    assert RejectedDelivery.objects.get().count == 1


def test_pages_and_api_list_only_the_organisations_rejections(monitor: Connection) -> None:
    admin = PersonFactory(organisation=monitor.organisation, roles=["admin"])
    deliver(monitor, FIRING, {})
    deliver(create_monitor(organisation=monitor.organisation), b"{")
    deliver(create_monitor(), {})  # another organisation's
    browser, list_url = sign_in(admin), reverse("providers:rejected_deliveries")
    for url, reasons in {
        list_url: ["malformed", "unauthenticated"],
        f"{list_url}?reason=malformed": ["malformed"],
        f"{list_url}?connection={monitor.pk}": ["unauthenticated"],
        reverse("providers:connection", args=[monitor.pk]): ["unauthenticated"],
    }.items():
        response = browser.get(url)
        assert [rejection.reason for rejection in response.context["rejections"]] == reasons
        assert response.text.count("data-reason=") == len(reasons)
    assert browser.get(reverse("detection:alerts")).context["has_recent_rejection"]
    assert browser.get(f"{list_url}?connection=nonsense").status_code == 422
    for query, count in {"": 2, "?reason=malformed": 1, f"?connection={monitor.pk}": 1}.items():
        assert len(make_api_client(admin).get(f"/api/v1/rejected-deliveries{query}").json()["items"]) == count
