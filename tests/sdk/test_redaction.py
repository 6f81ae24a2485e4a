"""Secrets are redacted in every encoding in which a provider could echo them."""

import base64
import json
from urllib.parse import quote, quote_plus

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rollback_portal.sdk.redaction import MASK, extract_secrets, redact

SECRET = 'p4ss/w+ord="§'


@pytest.mark.parametrize(
    "text",
    [
        SECRET,
        quote(SECRET),
        quote(SECRET, safe=""),
        quote_plus(SECRET),
        json.dumps({"t": SECRET}),
        SECRET.encode().hex(),
        base64.b64encode(SECRET.encode()).decode(),
        base64.urlsafe_b64encode(SECRET.encode()).decode(),
        base64.b64encode(f"user:{SECRET}".encode()).decode(),
        base64.b64encode(f"u:{SECRET} and more".encode()).decode(),
    ],
)
def test_secret_is_redacted_in_every_encoding(text: str) -> None:
    masked = redact(f"before {text} after", [SECRET])
    assert MASK in masked
    assert SECRET not in masked
    assert masked.startswith("before ")
    assert masked.endswith(" after")


@given(
    st.text(alphabet=st.characters(max_codepoint=126, min_codepoint=33), min_size=12, max_size=40),
    st.text(max_size=9),
)
def test_base64_secret_is_redacted_at_any_offset(secret: str, prefix: str) -> None:
    encoded = base64.b64encode(f"{prefix}{secret}".encode()).decode()
    # Skip the encoded prefix (4 characters per 3 bytes) and the characters that it shares with the secret.
    start = len(prefix.encode()) * 4 // 3 + 2
    assert encoded[start : start + 8] not in redact(encoded, [secret])


def test_secrets_are_found_at_any_depth() -> None:
    secrets = extract_secrets({"headers": {"Authorization": "Bearer abcdefgh"}, "list": ["ijklmnop"], "port": 1})
    assert {"Bearer abcdefgh", "abcdefgh", "ijklmnop"} <= set(secrets)


def test_short_values_are_not_redacted() -> None:
    assert redact("a rollback of web", extract_secrets({"a": "web", "b": ""})) == "a rollback of web"
