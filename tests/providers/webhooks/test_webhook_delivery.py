"""Provider webhooks: signature verification, storage before parsing, and deduplication."""

from __future__ import annotations

import hashlib
import hmac
import json
from functools import partial
from typing import Any
from uuid import uuid4

import pytest
from django.dispatch import receiver
from django.test import Client
from hypothesis import HealthCheck, given, settings, strategies

from apps.core.exceptions import InvalidInputError
from apps.providers import registry
from apps.providers.connections import lifecycle, webhooks
from apps.providers.models import Connection, Delivery, Receipt
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.webhook_delivery import (
    BODY,
    REQUIRED_CONFIG,
    SECRET,
    create_connection,
    post_webhook,
    send_webhook,
    sign,
)
from tests.racing import race_pool
from tests.support.clients import make_api_client, sign_in

CONCURRENT_REQUESTS = 50
# Test vectors following each provider's documentation: header, secret, body, signature.
VECTORS = {
    "vercel": ("x-vercel-signature", SECRET, BODY, "d4c0139932ce39f42c1c4d2c112059672e315be1"),
    "launchdarkly": (
        "X-LD-Signature",
        "ld_test_secret",
        b'{"kind":"flag"}',
        "566894810303693382092396fc7cd1342636d3536559afdf46fae12cf81e56f3",
    ),
    "pagerduty": (
        "X-PagerDuty-Signature",
        "pd_test_secret",
        b'{"event":{"id":"01TEST","event_type":"incident.resolved"}}',
        "v1=20a9028609ad31ee633f30c1f10b41af1bd732fc7c403f128bbdd754d01c1ec0",
    ),
    "sentry": (
        "Sentry-Hook-Signature",
        "sentry_test_secret",
        b'{"action":"triggered","installation":{"uuid":"24b3f89b"},"data":{"issue_alert":{"title":"Errors"}},'
        b'"actor":{"type":"application","id":"sentry","name":"Sentry"}}',
        "2d9a30e991433d8ae7b199d2c045773e63dec753f01da7d9988c540f111698c1",
    ),
    "github": (
        "X-Hub-Signature-256",
        "It's a Secret to Everybody",
        b'{"action":"completed","workflow_run":{"id":30433642}}',
        "sha256=e03fe38bf61a10e3797b0a7115f7d7cc6f1308c4fc3794d9ab647bd2f7e031c9",
    ),
    "grafana": (
        "X-Grafana-Alerting-Signature",
        "grafana_test_secret",
        b'{"receiver":"rollback-portal","status":"firing","orgId":1,"version":"1","title":"[FIRING:1] HighErrorRate"}',
        "66f25a45c9d05a878ab9a7d9fd0af71250c53cc4f298dcbd2dfd5b89af810b16",
    ),
    "jira": (
        "X-Hub-Signature",
        "jira_test_secret",
        b'{"timestamp":1770000000000,"webhookEvent":"jira:issue_updated"}',
        "sha256=eecdaacc8cf6d49fbf0b233d359bab6368f195d12839b9a1f2dbcfc087d23f40",
    ),
}


def list_hook_events(connection: Connection) -> list[Event]:
    return list(Event.objects.filter(kind="hook.received", subject_id=str(connection.pk)).order_by("seq"))


@pytest.mark.parametrize("slug", VECTORS)
def test_documented_signature_is_accepted(db: None, slug: str) -> None:
    header, secret, body, signature_value = VECTORS[slug]
    connection = create_connection(slug, secret)
    response = post_webhook(f"/hooks/{slug}/{connection.pk}", body, {header: signature_value})
    # "taken" is true for a new delivery and false for a duplicate.
    assert (response.status_code, response.json()) == (200, {"taken": True})
    assert bytes(Receipt.objects.get().body) == body
    (event,) = list_hook_events(connection)
    assert (event.visibility, event.incident_id) == ("internal", None)
    assert secret not in json.dumps([event.text, event.details])


@pytest.mark.parametrize("slug", VECTORS)
def test_signature_covers_raw_bytes(db: None, slug: str) -> None:
    header, secret, body, signature_value = VECTORS[slug]
    connection = create_connection(slug, secret)
    same_json = body.replace(b":", b": ", 1)
    assert json.loads(same_json) == json.loads(body)
    assert post_webhook(f"/hooks/{slug}/{connection.pk}", same_json, {header: signature_value}).status_code == 401


def test_github_form_encoded_payload_is_parsed() -> None:
    hook = registry.get_provider("github").hook
    assert hook is not None
    assert hook.read({}, b"payload=%7B%22action%22%3A%22a+b%2Bc%22%7D") == {"action": "a b+c"}
    # With two payload fields, the first, which is not JSON, is the one that is parsed.
    with pytest.raises(ValueError, match="Expecting value"):
        hook.read({}, b"payload=no&payload=%7B%7D")


def test_any_valid_signature_is_accepted_during_secret_rotation(db: None) -> None:
    header, secret, body, signature_value = VECTORS["pagerduty"]
    connection = create_connection("pagerduty", secret)
    path = f"/hooks/pagerduty/{connection.pk}"
    assert post_webhook(path, body, {header: f"v1={'0' * 64}, {signature_value}"}).status_code == 200
    # A signature without its version prefix is still rejected.
    assert post_webhook(path, body, {header: signature_value.removeprefix("v1=")}).status_code == 401


def test_all_authentication_failures_return_identical_401(db: None) -> None:
    connection, secretless_connection = create_connection(), create_connection(secret="", name="No secret")
    other_connection = create_connection("launchdarkly", SECRET)
    valid_signature = sign(BODY)
    responses = [
        send_webhook(connection, signature_value=""),
        send_webhook(connection, signature_value="0" * 40),
        send_webhook(connection, signature_value="é,\udcff".encode("utf-8", "replace").decode()),
        send_webhook(connection, signature_value=sign(BODY, "another secret")),
        send_webhook(connection, signature_value=valid_signature.upper()),
        send_webhook(secretless_connection),
        send_webhook(secretless_connection, signature_value=hmac.new(b"", BODY, hashlib.sha1).hexdigest()),
        post_webhook(f"/hooks/vercel/{connection.pk}", BODY, {}),
        post_webhook(f"/hooks/vercel/{connection.pk}", b"{}", {"X-Vercel-Event": "ping"}),
        post_webhook(f"/hooks/vercel/{uuid4()}", BODY, {"x-vercel-signature": valid_signature}),
        post_webhook("/hooks/vercel/not-an-id", BODY, {"x-vercel-signature": valid_signature}),
        post_webhook(f"/hooks/vercel/{other_connection.pk}", BODY, {"x-vercel-signature": valid_signature}),
        post_webhook(f"/hooks/slack/{connection.pk}", BODY, {"x-vercel-signature": valid_signature}),
        post_webhook(f"/hooks/nobody/{connection.pk}", BODY, {"x-vercel-signature": valid_signature}),
    ]
    assert {response.status_code for response in responses} == {401}
    assert len({response.content for response in responses}) == 1
    assert len({tuple(sorted(response.items())) for response in responses}) == 1
    assert not Receipt.objects.exists()
    assert not Delivery.objects.exists()


def test_duplicate_delivery_is_ignored(db: None) -> None:
    connection = create_connection()
    responses = [send_webhook(connection), send_webhook(connection), send_webhook(connection, BODY + b" ")]
    assert [response.status_code for response in responses] == [200, 200, 200]
    # "taken" is true for a new delivery and false for a duplicate.
    assert [response.json()["taken"] for response in responses] == [True, False, False]
    assert len(list_hook_events(connection)) == 1
    assert Receipt.objects.count() == 2  # same ID, different bytes: stored, but still a duplicate


def test_deduplication_is_per_connection(db: None) -> None:
    team = OrganisationFactory()
    connection, sibling, foreign_connection = (
        create_connection(organisation=team),
        create_connection(organisation=team, name="Two"),
        create_connection(),
    )
    # "taken" is true for a new delivery: the same event is new for each connection.
    assert [send_webhook(target).json()["taken"] for target in (connection, sibling, foreign_connection)] == [
        True,
        True,
        True,
    ]
    assert {delivery.organisation_id for delivery in Delivery.objects.all()} == {
        team.pk,
        foreign_connection.organisation_id,
    }


def test_delivery_without_id_is_deduplicated_by_hash(db: None) -> None:
    connection = create_connection()
    bodies = [b'{"type":"x"}', b'{"type":"x"}', b'{"type":"y"}', b'{"id":7}', b'{"id":"a\\u0000b"}', b'{"id":""}']
    # None of the bodies has a usable ID. Only the second, which repeats the first, is not new ("taken").
    assert [send_webhook(connection, body).json()["taken"] for body in bodies] == [True, False, True, True, True, True]
    assert Delivery.objects.filter(delivery_id__startswith="sha256:").count() == 5


MALFORMED_BODIES = {
    "nothing": b"",
    "text": b"hello",
    "scalar": b"7",
    "list": b"[]",
    "NaN": b'{"id": NaN}',
    "Infinity": b'{"id": -Infinity}',
    "depth": b'{"id":' + b"[" * 100_000 + b"]" * 100_000 + b"}",
    "huge number": b'{"id":' + b"9" * 5000 + b"}",
    "not UTF-8": b'{"id":"\xff"}',
    "trailing NUL byte": b'{"id":"a"}\x00',
}


@pytest.mark.parametrize("body", MALFORMED_BODIES.values(), ids=MALFORMED_BODIES.keys())
def test_malformed_body_is_stored_and_rejected(db: None, body: bytes) -> None:
    connection = create_connection()
    assert send_webhook(connection, body).status_code == 422
    assert bytes(Receipt.objects.get().body) == body
    assert not Delivery.objects.exists()
    assert not list_hook_events(connection)


UNUSUAL_BODIES = {
    "NUL": b'{"id":"evt_2","type":"a\\u0000b"}',
    "lone surrogate": b'{"id":"evt_2","type":"\\ud800"}',
    "duplicate key": b'{"id":"x","id":"evt_2"}',
    "byte order mark": b'\xef\xbb\xbf{"id":"evt_2"}',
    "UTF-16": '{"id":"evt_2"}'.encode("utf-16"),
    "object instead of string": b'{"id":"evt_2","type":{"a":1}}',
    "very long string": b'{"id":"evt_2","type":"' + b"a" * 100_000 + b'"}',
    "braces": b'{"id":"evt_2","type":"{actor} {0}"}',
}


@pytest.mark.parametrize("body", UNUSUAL_BODIES.values(), ids=UNUSUAL_BODIES.keys())
def test_unusual_but_valid_body_is_accepted(db: None, body: bytes) -> None:
    connection = create_connection()
    assert send_webhook(connection, body).json() == {"taken": True}
    assert Delivery.objects.get().delivery_id == "evt_2"
    assert len(list_hook_events(connection)) == 1


BODIES_WITH_RANDOM_ID = strategies.text(max_size=60).map(lambda text: json.dumps({"id": text, "type": text}).encode())


@given(body=strategies.binary(max_size=200) | BODIES_WITH_RANDOM_ID)
@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
def test_arbitrary_body_never_causes_server_error(db: None, body: bytes) -> None:
    connection = Connection.objects.first() or create_connection()
    assert send_webhook(connection, body).status_code in {200, 422}


def test_oversized_or_encoded_body_is_rejected_without_storing(db: None) -> None:
    connection = create_connection()
    assert send_webhook(connection, b'{"id":"' + b"a" * 1_048_576 + b'"}').status_code == 413
    assert send_webhook(connection, headers={"Content-Encoding": "gzip"}).status_code == 415
    # GET is not allowed either.
    assert Client().get(f"/hooks/vercel/{connection.pk}").status_code == 405
    assert not Receipt.objects.exists()


def test_concurrent_duplicate_deliveries_are_processed_once(transactional_db: None) -> None:
    connection = create_connection()
    with race_pool(CONCURRENT_REQUESTS) as pool:
        results = pool.run_simultaneously(*[partial(send_webhook, connection)] * CONCURRENT_REQUESTS)
    assert {result.value.status_code for result in results} == {200}
    # Exactly one response reports a new delivery ("taken").
    assert sum(result.value.json()["taken"] for result in results) == 1
    assert len(list_hook_events(connection)) == Delivery.objects.count() == Receipt.objects.count() == 1


def test_stored_but_unprocessed_delivery_is_accepted_on_retry(transactional_db: None) -> None:
    connection = create_connection()
    webhooks.store_raw_body(connection, BODY)
    assert send_webhook(connection).json() == {"taken": True}
    assert len(list_hook_events(connection)) == 1


def test_handler_failure_keeps_only_receipt_and_allows_retry(transactional_db: None) -> None:
    connection = create_connection()

    @receiver(webhooks.hook_received, weak=False)
    def failing_handler(**_: Any) -> None:
        raise ZeroDivisionError

    try:
        with pytest.raises(ZeroDivisionError):
            send_webhook(connection)
    finally:
        assert webhooks.hook_received.disconnect(failing_handler)
    assert Receipt.objects.count() == 1
    assert (Delivery.objects.count(), list_hook_events(connection)) == (0, [])
    assert send_webhook(connection).json() == {"taken": True}
    assert len(list_hook_events(connection)) == 1


@pytest.mark.parametrize("slug", ["upstash", "http"])
def test_provider_without_webhook_has_no_secret_field(db: None, slug: str) -> None:
    assert registry.get_provider(slug).hook is None
    assert "webhook_secret" not in {field.name for field in registry.get_provider(slug).credentials}


def test_webhook_secret_is_encrypted_and_optional(db: None) -> None:
    connection = create_connection()
    assert SECRET not in connection.encrypted_credentials
    connection = lifecycle.replace_credentials(connection, by=SYSTEM, credentials={"token": "t"})
    assert send_webhook(connection).status_code == 401
    # The API token is required, so the webhook secret alone is not enough.
    with pytest.raises(InvalidInputError):
        lifecycle.replace_credentials(connection, by=SYSTEM, credentials={"webhook_secret": SECRET})


def test_page_and_api_show_webhook_url(db: None) -> None:
    admin = PersonFactory(roles=["admin"])
    configs = {
        "vercel": REQUIRED_CONFIG["vercel"],
        "upstash": {"credentials": {"rest_token": "t"}, "base_url": "https://u.example"},
    }
    connection, hookless_connection = (
        ConnectionFactory(organisation=admin.organisation, provider=slug, **configs[slug]) for slug in configs
    )
    url = webhooks.get_webhook_url(connection)
    assert url.endswith(f"/hooks/vercel/{connection.pk}")
    assert url in sign_in(admin).get(f"/connections/{connection.pk}/").content.decode()
    assert "/hooks/" not in sign_in(admin).get(f"/connections/{hookless_connection.pk}/").content.decode()
    entries = make_api_client(admin).get("/api/v1/connections").json()["items"]
    assert {entry["id"]: entry["hook_url"] for entry in entries} == {
        str(connection.pk): url,
        str(hookless_connection.pk): "",
    }
