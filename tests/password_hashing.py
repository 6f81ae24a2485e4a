"""Fails a test in which the product hashes or checks a password inside one of its own transactions.

On a busy machine, the production hasher can outlast Postgres's `idle_in_transaction_session_timeout`.
"""

import sys

import pytest
from django.contrib.auth.hashers import MD5PasswordHasher
from django.db import connection
from django.db.transaction import Atomic


def pytest_configure() -> None:
    enter, encode = Atomic.__enter__, MD5PasswordHasher.encode

    def enter_and_record_module(block: Atomic) -> None:
        caller = sys._getframe(1)
        block.opened_by = caller.f_globals.get("__name__")
        if block.opened_by == "contextlib" and "func" in caller.f_locals:  # used as a decorator
            block.opened_by = getattr(caller.f_locals["func"], "__module__", None)
        enter(block)

    def encode_outside_transaction(hasher: MD5PasswordHasher, password: str, salt: str) -> str:
        for block in connection.atomic_blocks:
            if str(block.opened_by).startswith(("apps.", "allauth.")):
                pytest.fail(f"A password was hashed inside a transaction that {block.opened_by} opened.")
        return encode(hasher, password, salt)

    Atomic.__enter__ = enter_and_record_module
    MD5PasswordHasher.encode = encode_outside_transaction  # `verify` calls it too
