"""API authentication, validation, pagination and idempotency, tested through people and roles."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.test import Client
from django.utils import timezone
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from apps.accounts import lifecycle
from apps.accounts.models import IdempotentResponse, Organisation, Person, Role, Token
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.people.access import tokens as giving_tokens
from apps.timeline.audit_log import SYSTEM
from apps.web.rest_api import tokens
from tests.accounts.factories import TokenFactory
from tests.support.clients import make_api_client, sign_in

NEW_PERSON = {"email": "kim@harbour.example", "name": "Kim", "roles": ["founder"]}


def post(client: Client, body: Any, path: str = "/api/v1/people", **headers: str) -> Any:
    raw = body if isinstance(body, bytes | str) else json.dumps(body)
    return client.post(path, raw, content_type="application/json", headers=headers)


def assert_problem(response: Any, status: int, code: str) -> dict[str, Any]:
    assert response.status_code == status, response.content
    assert response["Content-Type"] == "application/problem+json"
    problem = response.json()
    assert {"title", "status", "detail", "code"} <= problem.keys()
    assert (problem["status"], problem["code"]) == (status, code)
    return problem


def test_created_person_is_listed_and_has_html_url(ada: Person) -> None:
    client = make_api_client(ada)
    response = post(client, NEW_PERSON)
    assert response.status_code == 201
    kim = response.json()
    assert kim["roles"] == ["founder"]
    assert kim["html_url"].endswith(f"/people/{kim['id']}/")
    page = client.get("/api/v1/people").json()
    assert [person["email"] for person in page["items"]] == ["ada@harbour.example", "kim@harbour.example"]
    assert page["next"] is None


def test_roles_are_listed(ada: Person) -> None:
    items = make_api_client(ada, "read").get("/api/v1/roles").json()["items"]
    assert {"incident-commander", "founder", "stakeholder"} <= {role["slug"] for role in items}


@pytest.mark.parametrize(
    "header",
    [None, "", "Basic abc", "Bearer", "Bearer x", "Bearer rb_", "Bearer rb_a_b", "Bearer rb_\u00e9_x"],
)
def test_invalid_authorization_header_returns_401(ada: Person, header: str | None) -> None:
    headers = {} if header is None else {"Authorization": header}
    response = Client(headers=headers).get("/api/v1/people")
    assert_problem(response, 401, "unauthenticated")
    assert response["WWW-Authenticate"] == "Bearer"


def test_session_cookie_does_not_authenticate_api_requests(ada: Person) -> None:
    assert_problem(sign_in(ada).get("/api/v1/people"), 401, "unauthenticated")


def test_wrong_expired_and_revoked_tokens_get_identical_responses(ada: Person) -> None:
    valid_token = TokenFactory(person=ada)
    wrong_secret_client = Client(headers={"Authorization": f"Bearer rb_{valid_token.prefix}_{'0' * 64}"})
    expired = TokenFactory(person=ada, expires_at=timezone.now() - timedelta(seconds=1))
    revoked = TokenFactory(person=ada)
    giving_tokens.revoke_token(revoked, by=ada)
    responses = [
        client.get("/api/v1/people").content
        for client in (wrong_secret_client, Client(headers=expired.header), Client(headers=revoked.header))
    ]
    assert len(set(responses)) == 1
    assert json.loads(responses[0])["status"] == 401


def test_deactivation_invalidates_token_immediately(ada: Person, rae: Person) -> None:
    client = make_api_client(rae)
    assert client.get("/api/v1/people").status_code == 200
    lifecycle.deactivate_person(rae, by=ada)
    assert_problem(client.get("/api/v1/people"), 401, "unauthenticated")


def test_token_guessing_is_throttled_without_blocking_valid_tokens(ada: Person) -> None:
    guesser = Client(headers={"Authorization": "Bearer rb_00_00"})
    responses = [guesser.get("/api/v1/people") for _ in range(tokens.MAX_FAILURES_PER_WINDOW + 1)]
    assert responses[-2].status_code == 401
    assert_problem(responses[-1], 429, "too_often")
    assert int(responses[-1]["Retry-After"]) >= 1
    assert make_api_client(ada).get("/api/v1/people").status_code == 200


def test_rate_limited_token_gets_retry_after(ada: Person) -> None:
    token = TokenFactory(person=ada)
    client = Client(headers=token.header)
    assert client.get("/api/v1/people").status_code == 200
    Token.objects.filter(pk=token.pk).update(calls_in_window=tokens.MAX_CALLS_PER_WINDOW)
    response = client.get("/api/v1/people")
    assert_problem(response, 429, "too_often")
    assert 1 <= int(response["Retry-After"]) <= 61
    Token.objects.filter(pk=token.pk).update(window_started_at=timezone.now() - timedelta(minutes=2))
    assert client.get("/api/v1/people").status_code == 200


def test_rate_limit_window_in_future_does_not_block_token(ada: Person) -> None:
    token, later = TokenFactory(person=ada), timezone.now() + timedelta(minutes=30)
    Token.objects.filter(pk=token.pk).update(calls_in_window=tokens.MAX_CALLS_PER_WINDOW, window_started_at=later)
    assert Client(headers=token.header).get("/api/v1/people").status_code == 200


def test_token_without_admin_scope_cannot_create_people(ada: Person) -> None:
    assert_problem(post(make_api_client(ada, "read"), NEW_PERSON), 403, "scope_missing")
    assert_problem(post(make_api_client(ada, "write", "approve"), NEW_PERSON), 403, "scope_missing")
    assert Person.objects.count() == 1


def test_token_scope_does_not_replace_permission(rae: Person) -> None:
    problem = assert_problem(post(make_api_client(rae), NEW_PERSON), 403, "forbidden")
    assert problem["detail"].startswith("You do not have permission to manage users, services and connections.")


def test_service_token_can_read_but_not_administer(team: Organisation, ada: Person) -> None:
    _, secret = giving_tokens.create_token(team, person=None, name="pipeline", scopes=["write", "admin"], by=SYSTEM)
    client = Client(headers={"Authorization": f"Bearer {secret}"})
    assert client.get("/api/v1/people").status_code == 200
    assert_problem(post(client, NEW_PERSON), 403, "forbidden")


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({**NEW_PERSON, "is_staff": True}, "is_staff"),
        ({**NEW_PERSON, "organisation": str(uuid4())}, "organisation"),
        ({"name": "Kim"}, "email"),
        ({**NEW_PERSON, "email": "nobody"}, "email"),
        ({**NEW_PERSON, "email": 5}, "email"),
        ({**NEW_PERSON, "name": "x" * 201}, "name"),
        ({**NEW_PERSON, "name": "a\x00b"}, "name"),
        ({**NEW_PERSON, "name": "a\ud800b"}, "name"),
        ({**NEW_PERSON, "roles": "founder"}, "roles"),
        ({**NEW_PERSON, "roles": [["founder"]]}, "roles.0"),
    ],
)
def test_validation_error_names_invalid_field(ada: Person, body: dict[str, Any], field: str) -> None:
    problem = assert_problem(post(make_api_client(ada), body), 422, "invalid")
    assert problem["field"] == field
    assert field in problem["detail"]
    assert Person.objects.count() == 1


def test_foreign_and_unknown_references_get_identical_responses(ada: Person, mallory: Person) -> None:
    Role.objects.create(organisation=mallory.organisation, slug="theirs", name="Theirs")
    client = make_api_client(ada)
    foreign = post(client, {**NEW_PERSON, "roles": ["theirs"]})
    unknown = post(client, {**NEW_PERSON, "roles": ["nowhere"]})
    assert_problem(foreign, 422, "unknown_reference")
    assert foreign.content == unknown.content


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"{",
        b"[]",
        b"null",
        b"5",
        b'"text"',
        b'{"email": NaN}',
        b'{"email": Infinity}',
        b'{"email": 1e999}',
        b'{"email": ' + b"9" * 5000 + b"}",
        b'{"email": "a", "email": "b"}',
        b"\xff\xfe{}",
        b"\xef\xbb\xbf{}",
        b"[" * 100_000,
        b'{"a":' * 1100 + b"1" + b"}" * 1100,
        b'{"roles": [' + b"1," * 20_000 + b"1]}",
        b'{"\\u0000": 1}',
    ],
)
def test_malformed_json_returns_422(ada: Person, raw: bytes) -> None:
    response = post(make_api_client(ada), raw)
    assert response.status_code == 422
    assert response["Content-Type"] == "application/problem+json"


def test_body_over_one_megabyte_returns_413(ada: Person) -> None:
    assert_problem(post(make_api_client(ada), b'{"name": "' + b"x" * 1_048_577 + b'"}'), 413, "too_large")


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=8), inner, max_size=4),
    max_leaves=12,
)
BODIES = st.fixed_dictionaries({}, optional={"email": JSON, "name": JSON, "roles": JSON, "extra": JSON}) | JSON


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(body=BODIES)
def test_arbitrary_json_never_causes_server_error(ada: Person, body: Any) -> None:
    response = post(make_api_client(ada), json.dumps(body))
    assert response.status_code in {201, 422}
    if response.status_code == 422:
        assert response.json()["code"] in {"invalid", "malformed", "unknown_reference"}


@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(query=st.dictionaries(st.sampled_from(["after", "limit", "x"]), st.text(max_size=20)))
def test_arbitrary_query_never_causes_server_error(ada: Person, query: dict[str, str]) -> None:
    response = make_api_client(ada).get("/api/v1/people", query)
    assert response.status_code in {200, 422}


def test_unknown_query_parameter_is_named_in_error(ada: Person) -> None:
    problem = assert_problem(make_api_client(ada).get("/api/v1/people?stat=open"), 422, "invalid")
    assert problem["field"] == "stat"


@pytest.mark.parametrize("limit", ["0", "201", "-1", "x", "", "1.5", "٣", "9" * 400])
def test_invalid_limit_returns_422(ada: Person, limit: str) -> None:
    assert (
        assert_problem(make_api_client(ada).get("/api/v1/people", {"limit": limit}), 422, "invalid")["field"] == "limit"
    )


def test_pagination_has_no_gaps_or_duplicates(ada: Person, rae: Person, sam: Person) -> None:
    client, slugs, after = make_api_client(ada), [], ""
    while after is not None:
        page = client.get("/api/v1/roles", {"limit": "5", **({"after": after} if after else {})}).json()
        slugs += [role["slug"] for role in page["items"]]
        after = page["next"]
    assert slugs == sorted(set(slugs))
    assert len(slugs) == len(STANDARD_ROLES)


@pytest.mark.parametrize(
    "path", ["/api/v1/nowhere", "/api/v1/", "/api/nowhere", "/api/v1/people/../x", "/api/v1/x%00y"]
)
def test_unknown_url_returns_404_problem(ada: Person, path: str) -> None:
    assert_problem(make_api_client(ada).get(path), 404, "not_found")


@pytest.mark.parametrize("method", ["put", "patch", "delete"])
def test_unsupported_method_returns_405_problem(ada: Person, method: str) -> None:
    assert_problem(getattr(make_api_client(ada), method)("/api/v1/people"), 405, "method_not_allowed")


def test_people_list_excludes_other_organisations(ada: Person, mallory: Person) -> None:
    emails = [person["email"] for person in make_api_client(mallory).get("/api/v1/people").json()["items"]]
    assert emails == ["mallory@elsewhere.example"]


def test_same_idempotency_key_and_body_replays_response(ada: Person) -> None:
    client = make_api_client(ada)
    first_response = post(client, NEW_PERSON, **{"Idempotency-Key": "k1"})
    replayed_response = post(client, NEW_PERSON, **{"Idempotency-Key": "k1"})
    assert first_response.status_code == replayed_response.status_code == 201
    assert first_response.content == replayed_response.content
    assert Person.objects.count() == 2


def test_idempotency_key_reuse_with_different_body_is_rejected(ada: Person) -> None:
    client = make_api_client(ada)
    post(client, NEW_PERSON, **{"Idempotency-Key": "k1"})
    response = post(client, {**NEW_PERSON, "email": "x@harbour.example"}, **{"Idempotency-Key": "k1"})
    assert_problem(response, 422, "idempotency_key_reused")
    assert Person.objects.count() == 2


def test_in_flight_key_returns_409_and_abandoned_key_is_reclaimed(ada: Person) -> None:
    client = make_api_client(ada)
    post(client, NEW_PERSON, **{"Idempotency-Key": "k1"})
    row = IdempotentResponse.objects.get()
    # Without a stored response, the first request appears to be still in progress.
    IdempotentResponse.objects.update(status=None, body="")
    assert_problem(post(client, NEW_PERSON, **{"Idempotency-Key": "k1"}), 409, "in_flight")
    # After 5 minutes the key counts as abandoned. The request runs again and finds that Kim already exists.
    IdempotentResponse.objects.filter(pk=row.pk).update(created_at=timezone.now() - timedelta(minutes=5))
    problem = assert_problem(post(client, NEW_PERSON, **{"Idempotency-Key": "k1"}), 422, "invalid")
    assert "has already been added" in problem["detail"]


def test_rejected_request_releases_idempotency_key(ada: Person) -> None:
    client = make_api_client(ada)
    assert_problem(
        post(client, {**NEW_PERSON, "roles": ["nowhere"]}, **{"Idempotency-Key": "k1"}), 422, "unknown_reference"
    )
    assert post(client, NEW_PERSON, **{"Idempotency-Key": "k1"}).status_code == 201


@pytest.mark.parametrize("key", ["", "x" * 201, "a\tb"])
def test_invalid_idempotency_key_is_rejected(ada: Person, key: str) -> None:
    assert_problem(post(make_api_client(ada), NEW_PERSON, **{"Idempotency-Key": key}), 422, "invalid")


def test_idempotency_keys_are_scoped_per_token(ada: Person) -> None:
    post(make_api_client(ada), NEW_PERSON, **{"Idempotency-Key": "k1"})
    response = post(make_api_client(ada), {**NEW_PERSON, "email": "x@harbour.example"}, **{"Idempotency-Key": "k1"})
    assert response.status_code == 201


def test_token_secret_is_not_stored_in_plaintext(ada: Person) -> None:
    token = TokenFactory(person=ada)
    stored_fields = Token.objects.filter(pk=token.pk).values().get()
    secret = token.secret.rpartition("_")[2]
    assert secret not in str(stored_fields)


def test_openapi_document_lists_shared_parameters_and_errors(db: None) -> None:
    document = Client().get("/api/v1/openapi.json").json()
    create = document["paths"]["/api/v1/people"]["post"]
    assert "Idempotency-Key" in {parameter["name"] for parameter in create["parameters"]}
    assert {"401", "403", "404", "409", "413", "422", "429"} <= create["responses"].keys()
