"""RS256 JWT signing with a connection's private key, which several providers require."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping

import jwt
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key


def load_rsa_key(text: str) -> RSAPrivateKey | None:
    """Load an RSA private key from PEM or base64-encoded PEM. Return None if there is no usable key."""
    try:
        pem = text.encode() if text.startswith("-----") else base64.b64decode(text, validate=True)
        key = load_pem_private_key(pem, password=None)
    except binascii.Error, ValueError, TypeError, UnsupportedAlgorithm:
        return None  # error details could leak key material
    return key if isinstance(key, RSAPrivateKey) else None


def sign_jwt(key: RSAPrivateKey, claims: Mapping[str, object], **headers: str) -> str:
    """Return an RS256 JWT. `headers` adds JOSE header fields such as `kid`."""
    return jwt.encode(dict(claims), key, algorithm="RS256", headers=headers)
