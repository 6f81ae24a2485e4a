"""Validates the fake provider with an independent OIDC library, so that tests against it are meaningful."""

from __future__ import annotations

import time
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
from authlib.common.security import generate_token
from authlib.integrations.httpx_client import OAuth2Client
from authlib.oidc.core import CodeIDToken
from authlib.oidc.discovery import OpenIDProviderMetadata, get_well_known_url
from joserfc import jwt
from joserfc.jwk import KeySet

from tests.oidc.provider import CLIENT_ID, CLIENT_SECRET, Account, Provider, run_provider
from tests.simulators.fixtures import send_request

REDIRECT_URI = "http://localhost/back"


@pytest.fixture
def provider() -> Any:
    with run_provider() as fake_provider:
        fake_provider.person = Account("sub-7", "ada@harbour.example", groups=["operations"], name="Ada")
        yield fake_provider


def build_relying_party(provider: Provider, method: str) -> tuple[OAuth2Client, dict[str, Any]]:
    """Return the library's client and the provider's discovery metadata."""
    metadata = send_request(get_well_known_url(provider.issuer, external=True)).json()
    client = OAuth2Client(
        CLIENT_ID,
        CLIENT_SECRET,
        scope="openid email profile",
        redirect_uri=REDIRECT_URI,
        code_challenge_method="S256",
        token_endpoint_auth_method=method,
    )
    return client, metadata


def test_discovery_document_conforms_to_standard(provider: Provider) -> None:
    metadata = OpenIDProviderMetadata(send_request(get_well_known_url(provider.issuer, external=True)).json())
    metadata.validate_response_types_supported()
    metadata.validate_subject_types_supported()
    metadata.validate_id_token_signing_alg_values_supported()
    metadata.validate_token_endpoint_auth_methods_supported()
    assert metadata["issuer"] == provider.issuer


@pytest.mark.parametrize("method", ["client_secret_basic", "client_secret_post"])
def test_authorization_code_flow_succeeds(provider: Provider, method: str) -> None:
    client, metadata = build_relying_party(provider, method)
    verifier, nonce = generate_token(48), generate_token(20)
    # The last sign-in is an hour old, so prompt=login must refresh auth_time to pass the max_age check below.
    provider.person.authenticated_at = time.time() - 3600
    authorization_url, state = client.create_authorization_url(
        metadata["authorization_endpoint"], code_verifier=verifier, nonce=nonce, prompt="login", max_age=0
    )
    callback_url = send_request(authorization_url).headers["location"]
    assert parse_qs(urlsplit(callback_url).query)["state"] == [state]
    tokens = client.fetch_token(metadata["token_endpoint"], authorization_response=callback_url, code_verifier=verifier)
    keys = KeySet.import_key_set(send_request(metadata["jwks_uri"]).json())
    id_token = jwt.decode(tokens["id_token"], keys, algorithms=["RS256"])
    claims = CodeIDToken(
        id_token.claims,
        id_token.header,
        {"iss": {"value": provider.issuer}, "aud": {"value": CLIENT_ID}},
        {"nonce": nonce, "client_id": CLIENT_ID, "max_age": 30, "access_token": tokens["access_token"]},
    )
    claims.validate()
    assert claims["sub"] == "sub-7"
    assert claims["groups"] == ["operations"]
    userinfo = client.get(metadata["userinfo_endpoint"]).json()
    assert (userinfo["sub"], userinfo["email"]) == ("sub-7", "ada@harbour.example")


def test_code_is_single_use_and_requires_pkce_verifier(provider: Provider) -> None:
    client, metadata = build_relying_party(provider, "client_secret_basic")
    verifier = generate_token(48)
    authorization_url, _ = client.create_authorization_url(
        metadata["authorization_endpoint"], code_verifier=verifier, nonce="n"
    )
    callback_url = send_request(authorization_url).headers["location"]
    # The wrong verifier is rejected and consumes the code, so the correct verifier then fails too.
    with pytest.raises(Exception, match="invalid_grant"):
        client.fetch_token(
            metadata["token_endpoint"], authorization_response=callback_url, code_verifier=generate_token(48)
        )
    with pytest.raises(Exception, match="invalid_grant"):
        client.fetch_token(metadata["token_endpoint"], authorization_response=callback_url, code_verifier=verifier)
