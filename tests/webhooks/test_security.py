"""Secrets, permissions, bad input and the two-person rule."""

import json
import logging

import pytest
from cryptography.fernet import Fernet
from standardwebhooks import Webhook, WebhookVerificationError

from apps.accounts import lifecycle as accounts
from apps.accounts.authentication.sessions import reclaim_account
from apps.accounts.models import IdempotentResponse
from apps.accounts.permission_codes import ADMINISTER, SEE, SEE_INTERNAL
from apps.notifications.models import Notification
from apps.people.users.erasure import erase
from apps.providers.connections import key_rotation
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from apps.webhooks import lifecycle, sending
from apps.webhooks.models import WebhookDelivery, WebhookEndpoint
from apps.webhooks.payloads import EVENT_NAMES
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scoped_permissions import grant
from tests.adapters.support.raw import respond_with, respond_with_bytes
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.support.clients import make_api_client, sign_in
from tests.webhooks.support.receiver import ENDPOINTS, URL_TOKEN, declare, deliver_webhooks


def test_secret_and_url_token_are_not_stored_or_shown(ada, admin_api, environment, serve, unreachable_url, caplog):
    caplog.set_level(logging.INFO)
    echo_server = serve(respond_with_bytes(f"POST /{URL_TOKEN}\r\n\r\n".encode()))
    secrets = [URL_TOKEN]
    for index, url in enumerate([f"{echo_server.url}/{URL_TOKEN}", f"{unreachable_url}?key={URL_TOKEN}"]):
        body = {"url": url, "events": ["incident.declared"]}
        headers = {"Idempotency-Key": str(index)}
        created = admin_api.post(ENDPOINTS, body, "application/json", headers=headers).json()
        replayed = admin_api.post(ENDPOINTS, body, "application/json", headers=headers).json()
        assert replayed == {**created, "secret": None}
        rotated = admin_api.post(f"{ENDPOINTS}/{created['id']}/secrets", headers={"Idempotency-Key": f"r{index}"})
        secrets += [created["secret"], rotated.json()["secret"]]
    declare(environment)
    assert deliver_webhooks() == 2

    browser = sign_in(ada)
    texts = [caplog.text, admin_api.get(ENDPOINTS).text, browser.get("/webhooks/").text]
    texts += [browser.get(endpoint.get_absolute_url()).text for endpoint in WebhookEndpoint.objects.all()]
    for model in (Event, IdempotentResponse, WebhookEndpoint, WebhookDelivery):
        texts.append(str(list(model.objects.values())))
    assert [secret for secret in secrets if secret in "".join(texts)] == []


def test_previous_secret_signs_until_its_overlap_ends(receiver, admin_api, environment, monkeypatch):
    expired_secret = admin_api.post(f"{receiver.api_path}/secrets").json()["secret"]
    monkeypatch.setattr(sending, "SECRET_OVERLAP_SECONDS", 0)
    new_secret = admin_api.post(f"{receiver.api_path}/secrets").json()["secret"]
    declare(environment)

    assert receiver.receive()  # with the original secret
    (request,) = receiver.server.requests
    assert Webhook(new_secret).verify(request.body, request.headers)
    with pytest.raises(WebhookVerificationError):
        Webhook(expired_secret).verify(request.body, request.headers)


def test_encryption_key_can_be_rotated(receiver, ada, admin_api, settings):
    old_keys = list(settings.ENCRYPTION_KEYS)
    new_key = Fernet.generate_key().decode()
    settings.ENCRYPTION_KEYS = [new_key]
    lifecycle.send_test(receiver.endpoint, by=ada)
    assert receiver.receive() == []
    assert len(key_rotation.get_key_usage().lost) == 1
    assert admin_api.post(f"{receiver.api_path}/secrets").json()["code"] == "decryption_failed"

    settings.ENCRYPTION_KEYS = [new_key, *old_keys]
    assert key_rotation.reencrypt_all() == 1
    settings.ENCRYPTION_KEYS = [new_key]
    lifecycle.resend(WebhookDelivery.objects.get(), by=ada)
    assert receiver.receive_types() == ["webhook.test"]


@pytest.mark.parametrize(
    "remove_access",
    [
        pytest.param(lambda person: accounts.deactivate_person(person, by=SYSTEM), id="deactivated"),
        pytest.param(lambda person: accounts.revoke_role(person, person.roles.get(), by=SYSTEM), id="demoted"),
        pytest.param(lambda person: reclaim_account(person.user), id="reclaimed"),
    ],
)
def test_endpoint_stops_when_its_owner_loses_access(receiver, ada, environment, remove_access):
    successor = PersonFactory(organisation=ada.organisation, roles=["admin"])
    remove_access(ada)
    declare(environment)
    assert receiver.receive() == []
    assert receiver.endpoint.disabled_reason == "owner_lost_access"
    assert Notification.objects.filter(person=successor, link_url=receiver.endpoint.get_absolute_url()).count() == 1

    lifecycle.enable(receiver.endpoint, by=successor)
    declare(environment, "Later")
    assert "Later" in receiver.receive_titles()


def test_administrator_who_sees_one_service_gets_no_events(receiver, ada, admin_api, environment):
    role = ada.roles.get()
    role.permission_codes = [ADMINISTER]
    role.save()
    grant(role, SEE, SEE_INTERNAL, service=environment.service)
    declare(environment)
    assert receiver.receive() == []
    assert admin_api.get(f"{receiver.api_path}/deliveries").status_code == 403
    assert admin_api.post(f"{receiver.api_path}/activation").status_code == 403


def test_erasure_covers_stored_payloads(receiver, ada, environment):
    person = PersonFactory(organisation=ada.organisation, name="Zelda Quarry")
    declare(environment, "Reported by Zelda Quarry")
    deliver_webhooks()
    erase(person, by=SYSTEM)
    assert "Quarry" not in json.dumps(WebhookDelivery.objects.get().payload)


def test_requester_cannot_approve_through_their_own_endpoint(scenario, subscribe, client):
    scenario.rae = PersonFactory(organisation=scenario.organisation, roles=["admin", "incident-commander", "founder"])
    receiver = subscribe(scenario.rae, EVENT_NAMES)
    run = scenario.propose(ONLY_HOSTING)
    ballot = {"decision": "approve", "plan_hash": run.plan_hash}
    receiver.server.respond = respond_with(200, ballot)

    assert sorted(receiver.receive_types()) == ["approval.requested", "rollback.proposed"]
    payloads = json.dumps(receiver.receive())
    assert run.plan_hash not in payloads
    assert payloads.count("://") == payloads.count(f'{run.get_absolute_url()}"') == 1
    assert client.get(run.get_absolute_url()).status_code == 302
    signed_headers = receiver.server.requests[0].headers
    signature = {name: value for name, value in signed_headers.items() if name.startswith("webhook-")}
    for headers in (signature, {"Authorization": f"Bearer {receiver.secret}"}):
        response = client.post(f"/api/v1/rollbacks/{run.pk}/approvals", ballot, "application/json", headers=headers)
        assert response.status_code == 401
    assert not run.approval_request.votes.exists()


def test_incoming_webhooks_reject_the_portals_own_events(receiver, environment, client):
    declare(environment)
    deliver_webhooks()
    (request,) = receiver.server.requests
    headers = {"User-Agent": request.headers["user-agent"]}
    response = client.post(f"/hooks/webhook/{receiver.id}", request.body, "application/json", headers=headers)
    assert response.json()["code"] == "webhook_loop"


def test_outbound_policy_applies_when_saving_and_when_sending(receiver, admin_api, environment, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    body = {"url": receiver.server.url, "events": ["incident.declared"]}
    assert admin_api.post(ENDPOINTS, body, "application/json").json()["field"] == "url"
    declare(environment)
    assert receiver.receive() == []
    assert receiver.endpoint.state == "failing"


def test_bad_input_changes_nothing(receiver, ada, admin_api, mallory, client, monkeypatch):
    url = receiver.server.url
    body = {"url": url, "events": ["incident.declared"]}
    bad_urls = ["", "text", "http://[", url.replace("//", "//user:password@"), f"{url}/{'x' * 2000}", f"{url}/\n\0", 7]
    changes = [{"url": bad_url} for bad_url in bad_urls]
    changes += [{"events": []}, {"events": ["token.created"]}, {"secret": "mine"}, {"name": "x" * 81}]
    changes += [{"name": "CRM\u202e"}, {"name": "CRM\x1b[31m"}]
    for change in changes:
        assert admin_api.post(ENDPOINTS, body | change, "application/json").status_code == 422, change
    assert admin_api.post(ENDPOINTS, body | {"name": "x" * 3_000_000}, "application/json").status_code == 413
    assert client.post(ENDPOINTS, body, "application/json").status_code == 401
    assert make_api_client(ada, "write").post(ENDPOINTS, body, "application/json").status_code == 403
    assert make_api_client(mallory).delete(receiver.api_path).status_code == 404
    monkeypatch.setattr(lifecycle, "MAX_ENDPOINTS", 1)
    assert admin_api.post(ENDPOINTS, body, "application/json").json()["code"] == "limit_reached"
    assert WebhookEndpoint.objects.get() == receiver.endpoint
