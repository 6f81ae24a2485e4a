"""Key rotation: an old key can be removed once all its secrets are re-encrypted with a newer key."""

from __future__ import annotations

from typing import Any

import pytest
from allauth.mfa.models import Authenticator
from allauth.mfa.recovery_codes.internal.auth import RecoveryCodes
from allauth.mfa.totp.internal.auth import TOTP
from cryptography.fernet import Fernet
from django.core.management import call_command

from apps.accounts.models import User
from apps.portal.monitoring import doctor
from apps.providers.connections import credentials, key_rotation
from apps.providers.encryption import NEWEST_KEY, encrypt, get_key_status
from apps.providers.models import Connection
from apps.timeline.models import Event
from tests.accounts.factories import UserFactory
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.django_db
OLD, NEW = Fernet.generate_key().decode(), Fernet.generate_key().decode()


def create_encrypted_secrets(key: str, settings: Any) -> tuple[Connection, User]:
    """Return a connection and a user with TOTP and recovery codes, all encrypted with `key`."""
    settings.ENCRYPTION_KEYS = [key]
    connection, user = ConnectionFactory(), UserFactory()
    TOTP.activate(user, "JBSWY3DPEHPK3PXP")
    RecoveryCodes.activate(user)
    return connection, user


def list_key_findings() -> list[tuple[str, str]]:
    """Return the doctor's findings about ENCRYPTION_KEYS as (level, text) pairs."""
    return [(finding.level, finding.text) for finding in doctor.run_checks() if "ENCRYPTION_KEYS" in finding.text]


def test_old_key_can_be_removed_after_reencryption(settings: Any, capsys: pytest.CaptureFixture[str]) -> None:
    connection, user = create_encrypted_secrets(OLD, settings)
    plaintext = credentials.load_config(connection).credentials
    codes = RecoveryCodes(Authenticator.objects.get(user=user, type="recovery_codes")).get_unused_codes()
    settings.ENCRYPTION_KEYS = [NEW, OLD]
    assert list_key_findings()[0][0] == doctor.WARNING
    # The connection's credentials, the TOTP secret and the recovery codes.
    assert "3 stored secrets are still encrypted with an old key" in list_key_findings()[0][1]

    for count in (3, 0):  # idempotent
        with pytest.raises(SystemExit) as exc_info:
            call_command("reencrypt")
        assert exc_info.value.code == 0
        assert f"Re-encrypted {count} credentials; 3 now use the newest key" in capsys.readouterr().out
    assert "can be removed" in list_key_findings()[0][1]
    assert Event.objects.get(kind="connection.credentials_resealed").organisation_id == connection.organisation_id

    settings.ENCRYPTION_KEYS = [NEW]
    reloaded = Connection.objects.get(pk=connection.pk)
    assert credentials.load_config(reloaded).credentials == plaintext
    assert reloaded.version == connection.version
    assert RecoveryCodes(Authenticator.objects.get(user=user, type="recovery_codes")).get_unused_codes() == codes
    totp = Authenticator.objects.get(user=user, type="totp")
    assert get_key_status(totp.data["secret"]) == NEWEST_KEY
    assert list_key_findings() == []


def test_interrupted_reencryption_resumes(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    create_encrypted_secrets(OLD, settings)
    settings.ENCRYPTION_KEYS = [NEW, OLD]
    # Crash at the first authenticator, after the connection has been re-encrypted.
    monkeypatch.setattr(key_rotation, "_reencrypt_authenticator", lambda _: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        key_rotation.reencrypt_all()
    monkeypatch.undo()
    # The connection was re-encrypted; the two authenticators remain.
    assert key_rotation.get_key_usage().outdated_count == 2
    assert key_rotation.reencrypt_all() == 2


def test_undecryptable_secret_is_reported_and_left_unchanged(settings: Any, capsys: pytest.CaptureFixture[str]) -> None:
    connection, _ = create_encrypted_secrets(OLD, settings)
    settings.ENCRYPTION_KEYS = [NEW]
    with pytest.raises(SystemExit) as exc_info:
        call_command("reencrypt")
    assert exc_info.value.code == 1
    assert f"Could not decrypt connection “{connection.name}”" in capsys.readouterr().err
    assert Connection.objects.get(pk=connection.pk).encrypted_credentials == connection.encrypted_credentials
    levels, texts = zip(*list_key_findings(), strict=True)
    assert set(levels) == {doctor.ERROR}
    assert (
        f"3 of 3 stored secrets cannot be decrypted with ENCRYPTION_KEYS: connection “{connection.name}”" in texts[-1]
    )


def test_credentials_of_another_connection_count_as_undecryptable(settings: Any) -> None:
    connection, _ = create_encrypted_secrets(OLD, settings)
    # Ciphertexts are bound to their connection, so one copied from another cannot be used.
    Connection.objects.filter(pk=connection.pk).update(encrypted_credentials=encrypt({}, "connection:another"))
    assert len(key_rotation.get_key_usage().lost) == 1
