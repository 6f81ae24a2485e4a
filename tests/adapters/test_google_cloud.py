"""Google Cloud tokens: keys, federation, and the parts of a pasted file that are never followed."""

import json
import re
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs
from uuid import uuid4

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from rollback_portal.sdk import AccessDeniedError, ConnectionConfig, http_client
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.shared import google_cloud
from rollback_portal.simulators.providers.cloud_run.auth import EMAIL, KEY_FILE
from tests.adapters.conftest import Serve
from tests.adapters.support.raw import RawServer, reset_connection, respond_by_route, respond_with

AUDIENCE = "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/portal"
IMPERSONATION_PATH = f"/v1/projects/-/serviceAccounts/{EMAIL}:generateAccessToken"
PORTAL_TOKEN = "portal-identity-token"


@pytest.fixture
def google(serve: Serve, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> RawServer:
    """Replace Google's token endpoints, and give the portal an identity token."""
    responses = {
        "/token": {"access_token": "key-token", "expires_in": 3600},
        "/v1/token": {"access_token": "federated-token", "expires_in": 3600},
        IMPERSONATION_PATH: {"accessToken": "impersonated-token", "expireTime": "2999-01-01T00:00:00Z"},
    }
    server = serve(respond_by_route({f"POST {path}": respond_with(200, body) for path, body in responses.items()}))
    send = http_client.send

    def send_to_loopback(request: http_client.Request, *args: Any, **kwargs: Any) -> http_client.Response:
        # google-auth accepts only the official impersonation URL, so the constants cannot be patched.
        url = re.sub(r"^https://(oauth2|sts|iamcredentials)\.googleapis\.com", server.url, request.url)
        assert url.startswith("http://127.0.0.1:")
        return send(replace(request, url=url), *args, **kwargs)

    monkeypatch.setattr(http_client, "send", send_to_loopback)
    (tmp_path / "token").write_text(PORTAL_TOKEN)
    monkeypatch.setenv("GOOGLE_FEDERATED_TOKEN_FILE", str(tmp_path / "token"))
    return server


def build_access(**document: object) -> ConnectionConfig:
    credentials = {google_cloud.CREDENTIAL: json.dumps(document)}
    return ConnectionConfig("", {}, credentials, external_id=str(uuid4()), may_use_portal_identity=True)


def build_federated_access(**document: object) -> ConnectionConfig:
    return build_access(type="external_account", audience=AUDIENCE, **document)


def test_key_ignores_its_token_uri_and_is_cached_until_discarded(
    google: RawServer, forbidden_server: RawServer
) -> None:
    access = build_access(**json.loads(KEY_FILE) | {"token_uri": forbidden_server.url})
    assert [google_cloud.get_access_token(access) for _ in range(2)] == ["key-token"] * 2
    google_cloud.discard_access_token(access)
    assert google_cloud.get_access_token(access) == "key-token"
    assert (len(google.requests), forbidden_server.requests) == (2, [])


def test_federation_ignores_the_urls_and_the_credential_source(google: RawServer, forbidden_server: RawServer) -> None:
    access = build_federated_access(
        token_url=forbidden_server.url,
        credential_source={"url": forbidden_server.url},
        service_account_impersonation_url=forbidden_server.url + IMPERSONATION_PATH,
    )
    assert google_cloud.get_access_token(access) == "impersonated-token"
    exchange, impersonation = google.requests
    form = parse_qs(exchange.body.decode())
    assert (form["subject_token"], form["audience"]) == ([PORTAL_TOKEN], [AUDIENCE])
    assert impersonation.headers["authorization"] == "Bearer federated-token"
    assert forbidden_server.requests == []


def test_cached_federated_token_needs_permission_and_the_official_endpoint(
    google: RawServer, forbidden_server: RawServer
) -> None:
    access = build_federated_access()
    assert google_cloud.get_access_token(access) == "federated-token"
    for denied in (replace(access, may_use_portal_identity=False), replace(access, base_url=forbidden_server.url)):
        with pytest.raises(AccessDeniedError):
            google_cloud.get_access_token(denied)
    with pytest.raises(AccessDeniedError):
        google_cloud.get_cluster_token(access)
    assert (len(google.requests), forbidden_server.requests) == (1, [])


def test_rejection_does_not_quote_the_portal_token(google: RawServer) -> None:
    google.respond = respond_with(400, {"error": "invalid_grant", "error_description": f"Expired: {PORTAL_TOKEN}"})
    with pytest.raises(AccessDeniedError, match="Expired") as error:
        google_cloud.get_access_token(build_federated_access())
    assert PORTAL_TOKEN not in str(error.value)


@pytest.mark.usefixtures("no_retry_backoff")
@pytest.mark.parametrize("respond", [reset_connection, respond_with(503), respond_with(200, []), respond_with(200, {})])
def test_token_failure_means_that_nothing_was_sent(google: RawServer, respond: object) -> None:
    google.respond = respond
    with pytest.raises(NotSentError):
        google_cloud.get_access_token(build_federated_access())


@settings(derandomize=True, max_examples=100, deadline=None)
@given(st.integers(0, len(KEY_FILE)), st.integers(0, 40), st.text('{}[]:,"\\ a0\0é', max_size=6))
def test_damaged_file_is_parsed_or_rejected(start: int, length: int, noise: str) -> None:
    with suppress(ValueError):
        identity = google_cloud.parse_credentials(KEY_FILE[:start] + noise + KEY_FILE[start + length :])
        assert identity.email.endswith(".gserviceaccount.com")
