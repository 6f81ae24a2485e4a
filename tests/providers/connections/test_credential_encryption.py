"""Encrypted credentials decrypt only with the right key and for the row they are bound to."""

import pytest
from cryptography.fernet import Fernet
from pytest_django import Settings

from apps.providers.encryption import DecryptionError, EncryptionKeysError, decrypt, encrypt, rotate

OLD, NEW = Fernet.generate_key().decode(), Fernet.generate_key().decode()


@pytest.fixture(autouse=True)
def _keys(settings: Settings) -> None:
    settings.ENCRYPTION_KEYS = [OLD]


def test_encrypt_decrypt_round_trip() -> None:
    token = encrypt({"token": "sécret"}, "connection:1")
    assert "cret" not in token
    assert decrypt(token, "connection:1") == {"token": "sécret"}


def test_ciphertext_moved_to_another_row_does_not_decrypt() -> None:
    token = encrypt({"token": "secret"}, "connection:1")
    with pytest.raises(DecryptionError, match="a different connection"):
        decrypt(token, "connection:2")


def test_tampered_ciphertext_does_not_decrypt() -> None:
    token = encrypt({"token": "secret"}, "connection:1")
    with pytest.raises(DecryptionError, match="Could not decrypt"):
        decrypt(token[:-4] + "AAA=", "connection:1")


def test_rotated_ciphertext_does_not_need_old_key(settings: Settings) -> None:
    token = encrypt([1, 2], "connection:1")
    settings.ENCRYPTION_KEYS = [NEW, OLD]
    rotated = rotate(token)
    # The setting also accepts a comma-separated string. Only the new key remains.
    settings.ENCRYPTION_KEYS = f"{NEW},"
    assert decrypt(rotated, "connection:1") == [1, 2]
    for operation in (lambda: decrypt(token, "connection:1"), lambda: rotate(token)):
        with pytest.raises(DecryptionError):
            operation()


@pytest.mark.parametrize("keys", [[], "", ["not a key"], ["c2hvcnQ="]])
def test_missing_or_invalid_keys_raise_clear_error(keys: object, settings: Settings) -> None:
    settings.ENCRYPTION_KEYS = keys
    with pytest.raises(EncryptionKeysError, match="ENCRYPTION_KEYS"):
        encrypt({}, "connection:1")
