"""Only the demo's shared password has a cheap hash."""

from typing import Any

from django.contrib.auth.hashers import PBKDF2PasswordHasher

from apps.demo.hashers import SHARED_PASSWORD_ITERATIONS, DemoPasswordHasher, hash_shared_password


def test_only_the_shared_password_keeps_a_cheap_hash(settings: Any) -> None:
    settings.PASSWORD_HASHERS = ["apps.demo.hashers.DemoPasswordHasher"]
    hasher = DemoPasswordHasher()
    shared_hash = hash_shared_password("amber")
    assert hasher.decode(shared_hash)["iterations"] == SHARED_PASSWORD_ITERATIONS
    assert hasher.verify("amber", shared_hash)
    assert not hasher.verify("birch", shared_hash)
    assert not hasher.must_update(shared_hash)
    assert hasher.must_update(hasher.encode("chosen", hasher.salt(), 2000))
    assert hasher.iterations == PBKDF2PasswordHasher.iterations
