"""Makes the demo's shared password cheap to check. It is stored in plain text, so a slow hash protects nothing."""

from django.contrib.auth.hashers import PBKDF2PasswordHasher, get_hasher, make_password

SHARED_PASSWORD_ITERATIONS = 1000


class DemoPasswordHasher(PBKDF2PasswordHasher):
    """Hashes the passwords that users choose at full strength, and does not upgrade the shared one at sign-in."""

    def must_update(self, encoded: str) -> bool:
        return self.decode(encoded)["iterations"] != SHARED_PASSWORD_ITERATIONS and super().must_update(encoded)


def hash_shared_password(password: str) -> str:
    """Return a cheap hash in demo mode. Any other hasher would replace it at the first sign-in."""
    hasher = get_hasher()
    if isinstance(hasher, DemoPasswordHasher):
        return hasher.encode(password, hasher.salt(), SHARED_PASSWORD_ITERATIONS)
    return make_password(password)
