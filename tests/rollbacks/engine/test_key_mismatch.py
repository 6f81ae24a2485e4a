"""A process whose keys differ from those of other processes on the same database gets a helpful error."""

from __future__ import annotations

import socket
from typing import Any

import pytest
from cryptography.fernet import Fernet

from apps.portal.monitoring import doctor
from apps.providers.encryption import decrypt, encrypt
from apps.rollbacks.engine import known_keys, shared_settings, worker
from apps.rollbacks.engine.known_keys import KeyMismatchError
from apps.rollbacks.models import KnownKeys

pytestmark = [pytest.mark.core, pytest.mark.django_db]
OLD_KEY, NEW_KEY, FOREIGN_KEY = (Fernet.generate_key().decode() for _ in range(3))


@pytest.fixture(autouse=True)
def first_machine(settings: Any) -> None:
    """Register the keys of the first machine."""
    settings.SECRET_KEY, settings.ENCRYPTION_KEYS, settings.INSTANCE = "first" * 10, [OLD_KEY], "harbour"
    known_keys.register_keys(check_instance=True)


def test_machine_with_same_keys_joins_and_gets_instance_name(settings: Any) -> None:
    settings.INSTANCE = "another-instance"
    assert known_keys.register_keys() == "harbour"


@pytest.mark.parametrize(
    ("name", "value", "consequence"),
    [
        ("SECRET_KEY", "second" * 9, "signed out"),
        ("ENCRYPTION_KEYS", [FOREIGN_KEY], "could not be decrypted"),
        ("ENCRYPTION_KEYS", [], "could not be decrypted"),
    ],
)
def test_key_mismatch_names_setting_and_consequence(settings: Any, name: str, value: Any, consequence: str) -> None:
    setattr(settings, name, value)
    with pytest.raises(
        KeyMismatchError, match=f"different values for {name}, so .*{consequence}.* Copy `keys`"
    ) as exc_info:
        known_keys.register_keys()
    assert OLD_KEY not in str(exc_info.value)


def test_instance_name_mismatch_reports_expected_name(settings: Any) -> None:
    settings.INSTANCE = "portal"
    with pytest.raises(KeyMismatchError, match="Set PORTAL_INSTANCE=harbour"):
        known_keys.register_keys(check_instance=True)


def test_encryption_key_is_rotated_one_machine_at_a_time(settings: Any) -> None:
    settings.ENCRYPTION_KEYS = [NEW_KEY, OLD_KEY]
    known_keys.register_keys()
    settings.ENCRYPTION_KEYS = [OLD_KEY]  # cannot decrypt what the first machine now encrypts
    with pytest.raises(KeyMismatchError):
        known_keys.register_keys()
    for key_ring in ([OLD_KEY, NEW_KEY], [NEW_KEY, OLD_KEY], [NEW_KEY]):
        settings.ENCRYPTION_KEYS = key_ring
        known_keys.register_keys()


def test_key_without_base64_padding_is_equivalent(settings: Any) -> None:
    settings.ENCRYPTION_KEYS = [OLD_KEY.rstrip("=")]
    known_keys.register_keys()
    assert decrypt(encrypt("secret", "here"), "here") == "secret"


def test_renewed_keys_replace_old_ones(settings: Any) -> None:
    old_secret_key = settings.SECRET_KEY
    settings.SECRET_KEY = "second" * 9
    known_keys.accept_new_keys()
    known_keys.register_keys()
    settings.SECRET_KEY = old_secret_key
    with pytest.raises(KeyMismatchError):
        known_keys.register_keys()


def test_database_stores_no_plaintext_key() -> None:
    stored_row = str(KnownKeys.objects.values().get())
    assert OLD_KEY not in stored_row
    assert "first" not in stored_row


def test_doctor_reports_worker_with_different_base_url(monkeypatch: pytest.MonkeyPatch) -> None:
    worker.write_heartbeat()
    assert not list(doctor.engine.check_worker_settings())
    monkeypatch.setenv("BASE_URL", "https://portal.example")
    shared_settings.get_fingerprints.cache_clear()
    [finding] = doctor.engine.check_worker_settings()
    shared_settings.get_fingerprints.cache_clear()
    assert f"Settings on worker {socket.gethostname()} differ from this machine: BASE_URL" in finding.text
