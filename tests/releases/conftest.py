"""These tests use the organisation and the users of the deployment tests."""

from tests.deployments.conftest import (
    _allow_loopback,
    _fast_password_hasher,
    ada,
    ivo,
    mallory,
    mavericks,
    production,
    sam,
)

__all__ = ["_allow_loopback", "_fast_password_hasher", "ada", "ivo", "mallory", "mavericks", "production", "sam"]
