"""Web Push payload encryption (RFC 8291) and VAPID signatures."""

from __future__ import annotations

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from apps.notifications.people import web_push

# The example of RFC 8291, appendix A.
TEXT = b"When I grow up, I want to be a watermelon"
SENDER_PRIVATE_KEY = "yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw"
RECEIVER_PUBLIC_KEY = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4"
SECRET, SALT = "BTBZMqHH6r4Tts7J_aSIgg", "DGv6ra1nlYgDCS1FRnbzlw"
CIPHERTEXT = (
    "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK6PBru3jl7A_"
    "yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN"
)


def test_encryption_matches_rfc_8291_example() -> None:
    private_key = ec.derive_private_key(
        int.from_bytes(web_push.b64url_decode(SENDER_PRIVATE_KEY), "big"), web_push.CURVE
    )
    ciphertext = web_push.encrypt(
        TEXT, RECEIVER_PUBLIC_KEY, SECRET, sender_key=private_key, salt=web_push.b64url_decode(SALT)
    )
    assert web_push.b64url_encode(ciphertext) == CIPHERTEXT


def test_oversized_payload_is_rejected() -> None:
    assert len(web_push.encrypt(b"x" * web_push.MAX_PLAINTEXT_BYTES, RECEIVER_PUBLIC_KEY, SECRET)) == 4096
    with pytest.raises(ValueError, match="must not exceed"):
        web_push.encrypt(b"x" * (web_push.MAX_PLAINTEXT_BYTES + 1), RECEIVER_PUBLIC_KEY, SECRET)


def test_vapid_signature_names_audience_and_verifies_with_public_key() -> None:
    header = web_push.build_vapid_header(
        "https://push.example/a/b", "secret", contact="mailto:ops@example.com", now=4e9
    )
    token, key = header.removeprefix("vapid t=").split(", k=")
    public_key = ec.EllipticCurvePublicKey.from_encoded_point(web_push.CURVE, web_push.b64url_decode(key))
    claims = jwt.decode(token, public_key, algorithms=["ES256"], audience="https://push.example")
    # The token expires 12 hours (43,200 seconds) after `now`.
    assert claims == {"aud": "https://push.example", "exp": 4_000_043_200, "sub": "mailto:ops@example.com"}
    assert key == web_push.b64url_encode(web_push.get_public_bytes(web_push.derive_signing_key("secret")))


def test_vapid_token_is_reused_per_origin_and_renewed_before_it_expires() -> None:
    def build_header(endpoint: str, hours: float, secret: str = "reused") -> str:
        return web_push.build_vapid_header(endpoint, secret, contact="https://portal.example", now=4e9 + hours * 3600)

    header = build_header("https://push.example/a", 0)
    assert build_header("https://push.example/b", 10) == header
    assert build_header("https://other.example/a", 0) != header
    assert build_header("https://push.example/a", 0, secret="rotated") != header
    assert build_header("https://push.example/a", 11.5) != header
