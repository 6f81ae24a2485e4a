"""The private key of the GitHub App, as GitHub hands it out."""

from functools import cache
from typing import Any

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat


def key_of(state: dict[str, Any]) -> str:
    """The key of this world; made when it is first asked for, so that a world from before there was one gets it too."""
    key: str = state.setdefault("app_key", _new_key())
    return key


@cache
def _new_key() -> str:
    """One for a process, since making one takes a moment."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    return key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()).decode()
