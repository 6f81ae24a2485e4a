"""Sign playback tokens for streams with a signed playback policy.

Source: mux.com/docs on signed playback. The private key is PEM, or base64-encoded PEM as Mux's libraries accept it.
"""

from __future__ import annotations

import time

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from rollback_portal.sdk.api_client import require_credential
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.jwt_signing import load_rsa_key, sign_jwt

TOKEN_LIFETIME_SECONDS = 300
VIDEO_AUDIENCE = "v"


def create_playback_token(access: ConnectionConfig, playback_id: str, now: float | None = None) -> str:
    """Return a JWT for `playback_id`, valid for five minutes. Raises NotSentError without a usable signing key."""
    key_id = require_credential(access, "signing_key_id", "Mux")
    expires_at = int(time.time() if now is None else now) + TOKEN_LIFETIME_SECONDS
    return sign_jwt(
        load_signing_key(access), {"sub": playback_id, "aud": VIDEO_AUDIENCE, "exp": expires_at}, kid=key_id
    )


def load_signing_key(access: ConnectionConfig) -> RSAPrivateKey:
    """Return the connection's signing key. Raises NotSentError if it is missing or invalid."""
    key = load_rsa_key(require_credential(access, "signing_key", "Mux"))
    if key is None:
        raise NotSentError(
            "Invalid Mux signing key. Nothing was sent. Enter the private key exactly as Mux provided it."
        )
    return key
