"""Sign a playback token, so that a stream can be watched whose playback id is not public.

Source: mux.com/docs on signed playback; the private key comes as PEM or, as Mux's libraries take it, that in base64.
"""

from __future__ import annotations

import time

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from rollback_portal.sdk.api_client import credential
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.http_client import NotSent
from rollback_portal.sdk.jwt_signing import rsa_key, sign_jwt

LASTS_SECONDS = 300
VIDEO = "v"  # the audience of a token for the video itself


def token(access: Access, playback_id: str, now: float | None = None) -> str:
    """Return a token to watch `playback_id` for five minutes. Raises NotSent without a usable signing key."""
    name = credential(access, "signing_key_id", "Mux")
    until = int(time.time() if now is None else now) + LASTS_SECONDS
    return sign_jwt(private_key(access), {"sub": playback_id, "aud": VIDEO, "exp": until}, kid=name)


def private_key(access: Access) -> RSAPrivateKey:
    """Return the connection's signing key. Raises NotSent when there is none or it cannot be used."""
    key = rsa_key(credential(access, "signing_key", "Mux"))
    if key is None:
        raise NotSent("Mux's signing key cannot be used. Nothing was sent; enter the private key as Mux gave it.")
    return key
