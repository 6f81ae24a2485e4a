"""Mux adapter: playback is checked down to the playlists, and each stream response is classified."""

import base64
import json
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, generate_private_key
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from apps.providers import registry
from rollback_portal.adapters.mux import client, playback_token
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with

MUX = registry.get_provider("mux")
READY_PLAYBACK_ID = "MOTIONMAReadyPlay"
SIGNED_PLAYBACK_ID = "MOTIONMASignedPlay"
TOKEN = {"token_id": "id-0123456789", "token_secret": "secret-0123456789"}


def playback_call(playback_id: str = READY_PLAYBACK_ID, **parameters: Any) -> ActionCall:
    return ActionCall("playback", {"playback_id": playback_id, **parameters})


@pytest.fixture(scope="module")
def key() -> RSAPrivateKey:
    """A signing key."""
    return generate_private_key(public_exponent=65537, key_size=2048)


@pytest.fixture
def pem(key: RSAPrivateKey) -> str:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def test_playback_check_does_not_send_api_token(connect: Connect, serve: Serve) -> None:
    manifest = respond_with(200, b"#EXTM3U\n#EXT-X-STREAM-INF:BANDWIDTH=1\nabc/rendition.m3u8?x=1\n")
    routes = {"GET /abc.m3u8": manifest, "GET /abc/rendition.m3u8": respond_with(200, b"#EXTM3U\n")}
    server = serve(respond_by_route(routes))
    result = MUX.run_check(ConnectionConfig(server.url, {}, TOKEN), playback_call("abc"))
    assert result.passed is True
    assert [request.target for request in server.requests] == ["/abc.m3u8", "/abc/rendition.m3u8?x=1"]
    assert not any("authorization" in request.headers for request in server.requests)
    assert [mark for mark, _ in result.readings] == ["done", "done", "done"]


@pytest.mark.parametrize(
    ("status", "message"),
    [
        (400, "malformed"),
        (403, "playback restriction"),
        (404, "check that it is not an asset ID"),
        (410, "currently unavailable"),
        (502, "currently unavailable"),
    ],
)
def test_manifest_error_status_fails_check_with_reason(
    status: int, message: str, connect: Connect, simulators: Simulators
) -> None:
    simulators.update_settings("mux", stream_status=status)
    result = MUX.run_check(connect("mux"), playback_call())
    assert result.passed is False
    assert f"returned {status}" in result.message
    assert message in result.message


def test_asset_id_used_as_playback_id_is_reported(connect: Connect) -> None:
    assert "check that it is not an asset ID" in MUX.run_check(connect("mux"), playback_call("MOTIONMAReady")).message


def test_unavailable_playlist_fails_check(connect: Connect, simulators: Simulators) -> None:
    simulators.update_settings("mux", rendition_status=503)
    result = MUX.run_check(connect("mux"), playback_call())
    assert (result.passed, "its first playlist did not" in result.message) == (False, True)


def test_preparing_asset_fails_checks_until_ready(connect: Connect, simulators: Simulators) -> None:
    playback_check, asset_check = (
        playback_call("MOTIONMAPreparingPlay"),
        ActionCall("asset", {"asset_id": "MOTIONMAPreparing"}),
    )
    simulators.advance(60)  # 10% of the 600s that the seeded asset takes to process
    result = MUX.run_check(connect("mux"), playback_check)
    assert (result.passed, "is not ready for playback" in result.message) == (False, True)
    asset_result = MUX.run_check(connect("mux"), asset_check)
    assert asset_result.passed is False
    assert "still processing, 10" in asset_result.message
    simulators.advance(600)
    assert MUX.run_check(connect("mux"), asset_check).passed is True
    assert MUX.run_check(connect("mux"), playback_check).passed is True


def test_idle_live_stream_gives_unknown_result(connect: Connect) -> None:
    result = MUX.run_check(connect("mux"), playback_call("MOTIONMALivePlay"))
    assert (result.passed, "is idle" in result.message) == (None, True)


def test_errored_asset_reports_reason(connect: Connect) -> None:
    result = MUX.run_check(connect("mux"), ActionCall("asset", {"asset_id": "MOTIONMAErrored"}))
    assert result.passed is False
    assert result.message == "Asset processing failed: The input file could not be read."


def test_asset_of_other_environment_gives_unknown_result(connect: Connect) -> None:
    result = MUX.run_check(connect("mux"), ActionCall("asset", {"asset_id": "PARTPULSReady"}))
    assert result.passed is None
    assert "token belongs to the right Mux environment" in result.message


def test_signed_stream_is_checked_with_playback_token(connect: Connect, pem: str) -> None:
    secrets = {"signing_key_id": "muxkeyMOTIONMA", "signing_key": base64.b64encode(pem.encode()).decode()}
    access = connect("mux", credentials=secrets)
    assert MUX.run_check(access, playback_call(SIGNED_PLAYBACK_ID)).passed is False
    assert MUX.run_check(access, playback_call(SIGNED_PLAYBACK_ID, signed=True)).passed is True
    assert ("ok", "signing") in [(finding.level, finding.code) for finding in MUX.check_connection(access)]


def test_playback_token_is_not_logged(connect: Connect, pem: str, log: list[str]) -> None:
    access = connect("mux", credentials={"signing_key_id": "muxkeyMOTIONMA", "signing_key": pem})
    MUX.run_check(access, playback_call(SIGNED_PLAYBACK_ID, signed=True))
    assert f"→ GET /{SIGNED_PLAYBACK_ID}.m3u8" in log
    assert "eyJ" not in "".join(log)  # every JWT starts with "eyJ"


def test_playback_token_has_expected_jwt_header_claims_and_signature(key: RSAPrivateKey, pem: str) -> None:
    access = ConnectionConfig("", {}, {"signing_key_id": "kid-1", "signing_key": pem})
    head, claims, signature = playback_token.create_playback_token(access, "abc", now=1_700_000_000).split(".")

    def decode_segment(part: str) -> bytes:
        return base64.urlsafe_b64decode(part + "=" * (-len(part) % 4))

    assert json.loads(decode_segment(head)) == {"alg": "RS256", "typ": "JWT", "kid": "kid-1"}
    # The audience "v" means video playback, and the token expires after five minutes.
    assert json.loads(decode_segment(claims)) == {"sub": "abc", "aud": "v", "exp": 1_700_000_300}
    key.public_key().verify(decode_segment(signature), f"{head}.{claims}".encode(), PKCS1v15(), SHA256())


@pytest.mark.parametrize(
    "invalid_key", ["not a key", "LS0tLS1CRUdJTg==", "-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----"]
)
def test_invalid_signing_key_is_reported_without_leaking_it(invalid_key: str, connect: Connect) -> None:
    access = connect("mux", credentials={"signing_key_id": "kid-1", "signing_key": invalid_key})
    result = MUX.run_check(access, playback_call(SIGNED_PLAYBACK_ID, signed=True))
    # The result is unknown (None), and the key does not appear in it.
    assert (result.passed, invalid_key in repr(result)) == (None, False)
    assert ("error", "signing") in [(finding.level, finding.code) for finding in MUX.check_connection(access)]


def test_signing_key_id_without_key_is_an_error(connect: Connect) -> None:
    access = connect("mux", credentials={"signing_key_id": "kid-1"})
    assert ("error", "signing") in [(finding.level, finding.code) for finding in MUX.check_connection(access)]


@pytest.mark.parametrize(
    ("base", "line", "expected"),
    [
        ("", "rendition.m3u8", ("https://stream.mux.com", "/rendition.m3u8")),
        (
            "",
            "https://manifest-gce-us.edge.mux.com/a.m3u8?t=1",
            ("https://manifest-gce-us.edge.mux.com", "/a.m3u8?t=1"),
        ),
        ("", "https://mux.com.evil.example/a.m3u8", None),
        ("", "http://manifest.mux.com/a.m3u8", None),
        ("", "https://user@169.254.169.254/a.m3u8", None),
        ("https://own.example/mux", "https://own.example/mux/a.m3u8", ("https://own.example/mux", "/a.m3u8")),
        ("https://own.example/mux", "https://manifest.mux.com/a.m3u8", None),
        ("https://own.example/mux", "https://own.example.evil.example/a.m3u8", None),
    ],
)
def test_playlist_url_is_followed_only_on_trusted_hosts(base: str, line: str, expected: tuple[str, str] | None) -> None:
    """`expected` is the (base URL, path) to request for a manifest line, or None if it must not be followed."""
    assert client.resolve_playlist_url(ConnectionConfig(base, {}, {}), line) == expected


def test_external_playlist_is_reported_and_not_requested(serve: Serve) -> None:
    manifest = respond_with(200, b"#EXTM3U\nhttp://169.254.169.254/latest.m3u8\n")
    server = serve(respond_by_route({"GET /abc.m3u8": manifest}))
    result = MUX.run_check(ConnectionConfig(server.url, {}, TOKEN), playback_call("abc"))
    assert (result.passed, len(server.requests)) == (True, 1)
    assert ("unknown", "The playlist is on an external host and was not checked.") in result.readings


def test_empty_manifest_fails_check(serve: Serve) -> None:
    server = serve(respond_with(200, b"#EXTM3U\n#EXT-X-VERSION:5\n"))
    assert MUX.run_check(ConnectionConfig(server.url, {}, TOKEN), playback_call("abc")).passed is False


@pytest.mark.parametrize("playback_id", ["../video/v1/assets", "a/b", "a?b", ""])
def test_playback_id_with_path_characters_is_rejected(playback_id: str, connect: Connect, log: list[str]) -> None:
    # The result is unknown (None), and no request was logged.
    assert (MUX.run_check(connect("mux"), playback_call(playback_id)).passed, log) == (None, [])


def test_preflight_warns_if_token_sees_no_assets(serve: Serve) -> None:
    server = serve(respond_with(200, {"data": []}, {"X-RateLimit-Limit": "50"}))
    levels = {finding.code: finding.level for finding in MUX.check_connection(ConnectionConfig(server.url, {}, TOKEN))}
    assert levels == {"sign-in": "ok", "environment": "warning", "limits": "ok"}


def test_preflight_fails_for_invalid_token(connect: Connect) -> None:
    findings = MUX.check_connection(connect("mux", credentials={"token_secret": "nobody-knows-it"}))
    assert [(finding.level, finding.code) for finding in findings] == [("error", "sign-in")]
    assert "Unauthorized request" in findings[0].message
