"""Sign a short token (JWT, RS256) with a private key that a connection holds, as several vendors ask for."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping
from typing import Any

import jwt
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key


def rsa_key(text: str) -> RSAPrivateKey | None:
    """Return the key of a PEM text, also where that is wrapped in base64; None for a text that holds no usable one."""
    try:
        pem = text.encode() if text.startswith("-----") else base64.b64decode(text, validate=True)
        key = load_pem_private_key(pem, password=None)
    except (binascii.Error, ValueError, TypeError, UnsupportedAlgorithm):
        return None  # what is wrong with it would tell about the key
    return key if isinstance(key, RSAPrivateKey) else None


def sign_jwt(key: RSAPrivateKey, claims: Mapping[str, Any], **headers: str) -> str:
    """Return an RS256 JWT. `headers` adds JOSE header fields such as `kid`."""
    return jwt.encode(dict(claims), key, algorithm="RS256", headers=headers)
