"""Signs and verifies anchors with Ed25519 (RFC 8032) keys that are never stored in the database."""

from __future__ import annotations

import base64
import binascii
import hashlib
import os
import secrets
from dataclasses import dataclass
from pathlib import Path

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.conf import settings


class SigningKeyError(Exception):
    """No usable signing key is available. The message is shown to the operator."""


@dataclass(frozen=True)
class SigningKey:
    """A signing key. `public` is its 32-byte public key in base64; `name` is a short ID derived from it."""

    private: Ed25519PrivateKey
    public: str
    name: str

    def sign(self, message: bytes) -> str:
        """Return the signature in base64."""
        return base64.b64encode(self.private.sign(message)).decode()

    def verify(self, message: bytes, signature: str) -> bool:
        try:
            self.private.public_key().verify(base64.b64decode(signature, validate=True), message)
        except InvalidSignature, binascii.Error:
            return False
        return True


def load_keys() -> list[SigningKey]:
    """Return the installation's keys, latest first, from ANCHOR_KEYS or else the key file. May be empty.

    Raises `SigningKeyError` if a key is malformed or unreadable.
    """
    encoded_keys = settings.ANCHOR_KEYS or _read_key_file(settings.ANCHOR_KEY_FILE)
    return [_parse_key(encoded_key) for encoded_key in encoded_keys]


def get_active_key() -> SigningKey:
    """Return the current signing key, creating the key file (mode 0600) if needed. Raises `SigningKeyError`."""
    if existing_keys := load_keys():
        return existing_keys[0]
    # Even if a key was lost, because a restore is detected by recent anchors. Self-monitoring reports the loss.
    _create_key_file(settings.ANCHOR_KEY_FILE)
    return load_keys()[0]


def _read_key_file(path: Path) -> list[str]:
    try:
        encoded_keys = path.read_text().split()
    except FileNotFoundError:
        return []
    except (OSError, UnicodeDecodeError) as error:
        raise SigningKeyError(f"Could not read the anchor signing key from {path} ({error}).") from None
    if not encoded_keys:
        raise SigningKeyError(f"{path} is empty. Restore it from a backup, or delete it to get a new signing key.")
    return encoded_keys


def _parse_key(encoded_key: str) -> SigningKey:
    try:
        private = Ed25519PrivateKey.from_private_bytes(base64.b64decode(encoded_key, validate=True))
    except ValueError, binascii.Error:
        raise SigningKeyError(
            "Invalid anchor signing key: expected 32 bytes encoded as base64. Correct ANCHOR_KEYS, or "
            f"restore {settings.ANCHOR_KEY_FILE} from a backup."
        ) from None
    public_bytes = private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
    key_id = hashlib.sha256(public_bytes).hexdigest()[:16]
    return SigningKey(private, public=base64.b64encode(public_bytes).decode(), name=key_id)


def _create_key_file(path: Path) -> None:
    """Write a new key atomically. If two processes race, the first one's key is used."""
    temp_path = path.with_name(f"{path.name}.{secrets.token_hex(4)}")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with os.fdopen(os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(base64.b64encode(secrets.token_bytes(32)).decode() + "\n")
            file.flush()
            os.fsync(file.fileno())
        if not path.exists():
            os.link(temp_path, path)  # unlike a rename, this fails instead of replacing an existing key
    except FileExistsError:
        return  # another worker created the key first
    except OSError as error:
        raise SigningKeyError(f"Could not write the anchor signing key to {path} ({error.strerror}).") from None
    finally:
        temp_path.unlink(missing_ok=True)
