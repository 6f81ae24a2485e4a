"""Personal and service tokens: scopes, creation, revocation and throttling."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.authentication.token_format import generate_secret
from apps.accounts.models import GroupMapping, IdempotentResponse, Organisation, Person, Role, RoleAssignment, Token
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, TokenFactory
from tests.support.clients import make_api_client, sign_in

TOKENS, MAPPINGS = "/api/v1/tokens", "/api/v1/group-mappings"
SERVICE = {"name": "pipeline", "scopes": ["read", "write"], "service": True}


def post(client: Client, body: Any, path: str = TOKENS, **headers: str) -> Any:
    return client.post(path, json.dumps(body), content_type="application/json", headers=headers)


def make_bearer_client(secret: str) -> Client:
    return Client(headers={"Authorization": f"Bearer {secret}"})


def test_admin_creates_and_revokes_service_token_in_ui(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    response = browser.post("/people/tokens/", {"name": "pipeline", "scopes": ["read", "write"], "days": "30"})
    assert response.status_code == 201
    token = Token.objects.get()
    assert token.person is None
    assert token.secret_hash not in response.content.decode()
    assert "data-token>rb_" in response.content.decode()
    assert "data-token" not in browser.get("/people/tokens/").content.decode()
    assert sign_in(rae).get("/people/tokens/").status_code == 403
    assert sign_in(rae).post(f"/people/tokens/{token.pk}/revocation/").status_code == 403
    browser.post(f"/people/tokens/{token.pk}/revocation/")
    assert Token.objects.get().revoked_at is not None


def test_api_returns_token_secret_only_once(ada: Person) -> None:
    created = post(make_api_client(ada), SERVICE).json()
    service = make_bearer_client(created["secret"])
    assert service.get("/api/v1/people").status_code == 200
    items = make_api_client(ada, "read").get(TOKENS).json()["items"]
    listed_token = next(token for token in items if token["id"] == created["id"])
    assert "secret" not in listed_token
    assert (listed_token["owner"], listed_token["scopes"]) == (None, ["read", "write"])
    assert listed_token["last_used_at"] is not None
    assert make_api_client(ada).delete(f"{TOKENS}/{created['id']}").status_code == 204
    assert service.get("/api/v1/people").status_code == 401


def test_idempotent_replay_creates_no_token_and_omits_secret(ada: Person) -> None:
    client = make_api_client(ada)
    token_count = Token.objects.count()
    first = post(client, SERVICE, **{"Idempotency-Key": "k"}).json()
    replayed = post(client, SERVICE, **{"Idempotency-Key": "k"}).json()
    assert (replayed["id"], replayed["secret"]) == (first["id"], None)
    assert Token.objects.count() == token_count + 1
    assert first["secret"] not in IdempotentResponse.objects.get().body
    assert first["secret"] not in str(Event.objects.values_list("text", "details"))


@pytest.mark.parametrize("scope", ["approve", "admin"])
def test_service_token_cannot_have_approve_or_admin_scope(ada: Person, scope: str) -> None:
    response = post(make_api_client(ada), {**SERVICE, "scopes": ["read", scope]})
    assert (response.status_code, response.json()["field"]) == (422, "scopes")


def test_creating_service_token_requires_admin_role_and_scope(ada: Person, rae: Person) -> None:
    assert post(make_api_client(ada, "read", "write"), SERVICE).status_code == 403
    assert post(make_api_client(rae), SERVICE).status_code == 403
    created = post(make_api_client(ada), SERVICE).json()
    assert post(make_bearer_client(created["secret"]), SERVICE).status_code == 403


def test_child_token_cannot_exceed_parent_scopes_or_expiry(rae: Person) -> None:
    expires_at = timezone.now() + timedelta(days=3)
    parent_token = TokenFactory(person=rae, scopes=["read", "write"], expires_at=expires_at)
    client = Client(headers=parent_token.header)
    assert post(client, {"name": "more", "scopes": ["approve"]}).status_code == 403
    created = post(client, {"name": "same", "scopes": ["read"]}).json()
    assert Token.objects.get(pk=created["id"]).expires_at == expires_at
    assert created["owner"] == rae.email


def test_other_users_cannot_see_or_revoke_token(ada: Person, rae: Person, sam: Person, mallory: Person) -> None:
    token = TokenFactory(person=rae)
    for stranger in (sam, mallory):
        client = make_api_client(stranger)
        assert str(token.pk) not in client.get(TOKENS).content.decode()
        assert client.delete(f"{TOKENS}/{token.pk}").status_code == 404
    assert sign_in(sam).post(f"/people/tokens/{token.pk}/revocation/").status_code == 403
    assert sign_in(mallory).post(f"/people/tokens/{token.pk}/revocation/").status_code == 404
    assert Token.objects.get(pk=token.pk).revoked_at is None


def test_admin_can_revoke_another_persons_token(ada: Person, rae: Person) -> None:
    first_token, second_token = TokenFactory(person=rae, name="one"), TokenFactory(person=rae, name="other")
    # API: revoking another user's token needs the admin scope.
    assert str(first_token.pk) in make_api_client(ada, "read").get(TOKENS).content.decode()
    assert make_api_client(ada, "read", "write").delete(f"{TOKENS}/{first_token.pk}").status_code == 403
    assert make_api_client(ada).delete(f"{TOKENS}/{first_token.pk}").status_code == 204
    # UI: revoke the second token from Rae's page.
    browser = sign_in(ada)
    page = browser.get(f"/people/{rae.pk}/").text
    assert "Revoke other" in page
    confirmation = page.partition(f'<dialog class="dialog" id="{second_token.pk}"')[2].partition("</dialog>")[0]
    assert f'action="/people/tokens/{second_token.pk}/revocation/"' in confirmation
    assert browser.post(f"/people/tokens/{second_token.pk}/revocation/")["Location"] == f"/people/{rae.pk}/"
    assert [Client(headers=token.header).get(TOKENS).status_code for token in (first_token, second_token)] == [401, 401]
    audit_text = Event.objects.filter(kind="token.revoked").order_by("seq").values_list("text", flat=True)
    assert list(audit_text) == [
        f"Ada Admin revoked the token {name} owned by Rae Reliability." for name in ("one", "other")
    ]


def test_password_change_warns_and_revokes_tokens(ada: Person, rae: Person) -> None:
    token, other_token = TokenFactory(person=ada), TokenFactory(person=rae)
    browser, new_password = sign_in(ada), "another horse, another staple"
    assert "revokes your API tokens" in browser.get("/accounts/password/change/").content.decode()
    browser.post(
        "/accounts/password/change/", {"oldpassword": PASSWORD, "password1": new_password, "password2": new_password}
    )
    assert Client(headers=token.header).get(TOKENS).status_code == 401
    assert Client(headers=other_token.header).get(TOKENS).status_code == 200
    audit_text = Event.objects.get(kind="person.password_changed").text
    assert audit_text == "Ada Admin changed their password. Other sessions and 1 token were revoked."


def test_approve_token_expires_within_90_days(rae: Person) -> None:
    max_expiry = timezone.now() + timedelta(days=90, minutes=1)
    in_one_year = (timezone.now() + timedelta(days=365)).isoformat()
    for body in ({"name": "a", "scopes": ["approve"]}, {"name": "b", "scopes": ["approve"], "expires_at": in_one_year}):
        assert Token.objects.get(pk=post(make_api_client(rae), body).json()["id"]).expires_at < max_expiry
    Token.objects.filter(pk=TokenFactory(person=rae).pk).update(expires_at=None)  # a legacy token
    assert "can approve and never expires" in sign_in(rae).get("/profile/").content.decode()


def test_expiry_in_past_is_rejected(ada: Person) -> None:
    response = post(make_api_client(ada), {**SERVICE, "expires_at": "2020-01-01T00:00:00Z"})
    assert (response.status_code, response.json()["field"]) == (422, "expires_at")


def test_wrong_secrets_are_throttled_per_token_and_ip(ada: Person) -> None:
    token = TokenFactory(person=ada)
    guesser = make_bearer_client(f"rb_{token.prefix}_{'0' * 64}")
    statuses = [guesser.get("/api/v1/people").status_code for _ in range(11)]
    assert statuses == [401] * 10 + [429]
    # The valid secret is now blocked from this IP address only. Other tokens are unaffected.
    assert Client(headers=token.header).get("/api/v1/people").status_code == 429
    assert Client(headers=token.header, REMOTE_ADDR="192.0.2.7").get("/api/v1/people").status_code == 200
    assert Client(headers=TokenFactory(person=ada).header).get("/api/v1/people").status_code == 200


def test_unknown_tokens_are_throttled(db: None) -> None:
    responses = [make_bearer_client(generate_secret()[1]).get("/api/v1/people") for _ in range(101)]
    assert [response.status_code for response in responses] == [401] * 100 + [429]
    assert int(responses[-1]["Retry-After"]) > 0


# --- SSO group mappings ---------------------------------------------------------------------------------------------


def test_group_mappings_are_managed_through_api(ada: Person) -> None:
    client = make_api_client(ada)
    response = post(client, {"group": "deciders", "role": "founder"}, MAPPINGS)
    assert response.status_code == 201
    assert client.get(MAPPINGS).json()["items"] == [response.json()]
    assert post(client, {"group": "deciders", "role": "founder"}, MAPPINGS).status_code == 422
    assert post(client, {"group": "deciders", "role": "nobody"}, MAPPINGS).json()["code"] == "unknown_reference"
    assert client.delete(f"{MAPPINGS}/{response.json()['id']}").status_code == 204
    assert not GroupMapping.objects.exists()
    assert list(Event.objects.filter(kind__startswith="group.").order_by("id").values_list("kind", flat=True)) == [
        "group.mapped",
        "group.unmapped",
    ]


def test_group_mappings_are_managed_in_ui(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    assert browser.post("/people/groups/", {"group": "readers", "role": "auditor"}).status_code == 302
    assert b"readers" in browser.get("/people/groups/").content
    assert browser.post("/people/groups/", {"group": "readers", "role": "auditor"}).status_code == 400
    mapping = GroupMapping.objects.get()
    assert sign_in(rae).get("/people/groups/").status_code == 403
    assert sign_in(rae).post(f"/people/groups/{mapping.pk}/removal/").status_code == 403
    assert browser.post(f"/people/groups/{mapping.pk}/removal/").status_code == 302
    assert not GroupMapping.objects.exists()


def test_foreign_group_mapping_returns_404(ada: Person, mallory: Person) -> None:
    role = Role.objects.get(organisation=mallory.organisation, slug="founder")
    foreign_mapping = GroupMapping.objects.create(
        organisation=mallory.organisation, provider="oidc", group="deciders", role=role
    )
    assert make_api_client(ada).delete(f"{MAPPINGS}/{foreign_mapping.pk}").status_code == 404
    assert sign_in(ada).post(f"/people/groups/{foreign_mapping.pk}/removal/").status_code == 404
    assert make_api_client(ada).get(MAPPINGS).json()["items"] == []


def test_group_mappings_require_admin(rae: Person, team: Organisation) -> None:
    assert make_api_client(rae).get(MAPPINGS).status_code == 403
    assert post(make_api_client(rae), {"group": "g", "role": "admin"}, MAPPINGS).status_code == 403
    assert RoleAssignment.objects.filter(person=rae, role__slug="admin").count() == 0
