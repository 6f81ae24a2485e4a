"""The scopes and secrets of API tokens. A token is `rb_<prefix>_<secret>`; only the secret's SHA-256 is stored.

The secret has 256 random bits.
"""

import hashlib
import secrets
from typing import NamedTuple

READ, WRITE, APPROVE, ADMIN = "read", "write", "approve", "admin"
SCOPES = (READ, WRITE, APPROVE, ADMIN)


class GeneratedSecret(NamedTuple):
    """A new token. `secret` is shown once; only `prefix` and `secret_hash` are stored."""

    prefix: str
    secret: str
    secret_hash: str


def generate_secret() -> GeneratedSecret:
    prefix = secrets.token_hex(6)
    secret = secrets.token_hex(32)
    return GeneratedSecret(prefix, f"rb_{prefix}_{secret}", hash_secret(secret))


def hash_secret(secret: str) -> str:
    return hashlib.sha256(secret.encode("utf-8", "replace")).hexdigest()
