"""Web Push message encryption (RFC 8291) and VAPID authentication (RFC 8292)."""

from __future__ import annotations

import os
from base64 import urlsafe_b64decode, urlsafe_b64encode
from functools import lru_cache
from urllib.parse import urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

RECORD_SIZE = 4096  # push services need not accept more bytes
SALT_BYTES = 16
LAST_RECORD_DELIMITER = b"\x02"
MAX_PLAINTEXT_BYTES = RECORD_SIZE - 86 - 17  # minus header (salt, size, key), delimiter and tag
TOKEN_TTL_SECONDS = 12 * 3600  # services reject more than a day
TOKEN_REUSE_SECONDS = TOKEN_TTL_SECONDS - 3600  # leaves a margin for clock skew
CURVE = ec.SECP256R1()
CURVE_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
_token_cache: dict[tuple[str, str, str], tuple[str, float]] = {}  # (origin, key, contact) -> (token, issue time)


def encrypt(
    plaintext: bytes,
    public_key: str,
    secret: str,
    *,
    sender_key: ec.EllipticCurvePrivateKey | None = None,
    salt: bytes = b"",
) -> bytes:
    """Encrypt a payload for the browser's key and auth secret. `sender_key` and `salt` default to fresh values."""
    if len(plaintext) > MAX_PLAINTEXT_BYTES:
        raise ValueError(f"Push payload must not exceed {MAX_PLAINTEXT_BYTES} bytes.")
    sender_key = sender_key or ec.generate_private_key(CURVE)
    salt = salt or os.urandom(SALT_BYTES)
    receiver_public = b64url_decode(public_key)
    sender_public = get_public_bytes(sender_key)

    # The labels and lengths of the key derivation are fixed by RFC 8291.
    receiver_key = ec.EllipticCurvePublicKey.from_encoded_point(CURVE, receiver_public)
    shared_secret = sender_key.exchange(ec.ECDH(), receiver_key)
    key_info = b"WebPush: info\0" + receiver_public + sender_public
    key_material = _hkdf(shared_secret, b64url_decode(secret), key_info, length=32)
    content_key = _hkdf(key_material, salt, b"Content-Encoding: aes128gcm\0", length=16)
    nonce = _hkdf(key_material, salt, b"Content-Encoding: nonce\0", length=12)

    header = salt + RECORD_SIZE.to_bytes(4, "big") + bytes([len(sender_public)]) + sender_public
    ciphertext = AESGCM(content_key).encrypt(nonce, plaintext + LAST_RECORD_DELIMITER, None)
    return header + ciphertext


def build_vapid_header(endpoint: str, secret: str, *, contact: str, now: float) -> str:
    """Return the VAPID Authorization header, which identifies the sender and a contact for problems.

    Each process reuses its header for a push service, because Apple allows at most one new token per hour.
    """
    url_parts = urlsplit(endpoint)
    origin = f"{url_parts.scheme}://{url_parts.netloc}"
    signing_key = derive_signing_key(secret)
    public_key = b64url_encode(get_public_bytes(signing_key))

    cache_key = (origin, public_key, contact)
    token, issued_at = _token_cache.get(cache_key, ("", 0.0))
    token_age = now - issued_at  # negative if the clock was set back
    is_reusable = bool(token) and 0 <= token_age < TOKEN_REUSE_SECONDS
    if not is_reusable:
        claims = {"aud": origin, "exp": int(now) + TOKEN_TTL_SECONDS, "sub": contact}
        token = jwt.encode(claims, signing_key, algorithm="ES256")
        _token_cache[cache_key] = (token, now)
    return f"vapid t={token}, k={public_key}"


@lru_cache(maxsize=4)
def derive_signing_key(secret: str) -> ec.EllipticCurvePrivateKey:
    """Derive the installation's VAPID key from `secret`, so that all processes share it without storing it.

    Changing `secret` changes the key, and all devices must then be registered again.
    """
    seed = _hkdf(secret.encode(), salt=b"", info=b"rollback-portal web push", length=48)
    private_value = int.from_bytes(seed, "big") % (CURVE_ORDER - 1) + 1  # must be from 1 to CURVE_ORDER - 1
    return ec.derive_private_key(private_value, CURVE)


def get_public_bytes(key: ec.EllipticCurvePrivateKey) -> bytes:
    """Return the public key as a 65-byte uncompressed point, the format that browsers use."""
    return key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def b64url_decode(text: str) -> bytes:
    """Decode URL-safe base64, with or without padding. Raises ValueError."""
    return urlsafe_b64decode(text + "=" * (-len(text) % 4))


def b64url_encode(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _hkdf(key_material: bytes, salt: bytes, info: bytes, length: int) -> bytes:
    return HKDF(SHA256(), length, salt, info).derive(key_material)
