"""The simulated GitHub App's private key, in the format that GitHub issues."""

from functools import cache

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from rollback_portal.simulators.server.world import State


def get_app_key(state: State) -> str:
    """Return the world's app key, creating it on first use so that older saved worlds get one too."""
    return state.setdefault("app_key", _generate_key())


@cache
def _generate_key() -> str:
    """Generate one key per process, because RSA key generation is slow."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    return key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()).decode()
