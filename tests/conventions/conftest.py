"""Account fixtures for the project-wide convention tests."""

from tests.accounts.conftest import _fast_password_hashing, ada, mallory, rae, sam, team

__all__ = ["_fast_password_hashing", "ada", "mallory", "rae", "sam", "team"]
