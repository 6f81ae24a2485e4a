"""An old key can be taken away once everything that it sealed is sealed with a newer one."""

from __future__ import annotations

from typing import Any

import pytest
from allauth.mfa.models import Authenticator
from allauth.mfa.recovery_codes.internal.auth import RecoveryCodes
from allauth.mfa.totp.internal.auth import TOTP
from cryptography.fernet import Fernet
from django.core.management import call_command

from apps.accounts.models import User
from apps.providers.connections import credentials, key_rotation
from apps.providers.models import Connection
from apps.timeline.models import Event
from rollback_portal import doctor
from tests.accounts.factories import UserFactory
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.django_db
OLD, NEW = Fernet.generate_key().decode(), Fernet.generate_key().decode()


def sealed_with(key: str, settings: Any) -> tuple[Connection, User]:
    """Return a connection and an account with an authenticator app and recovery codes, sealed with this key."""
    settings.ENCRYPTION_KEYS = [key]
    connection, user = ConnectionFactory(), UserFactory()
    TOTP.activate(user, "JBSWY3DPEHPK3PXP")
    RecoveryCodes.activate(user)
    return connection, user


def said() -> list[tuple[str, str]]:
    return [(finding.level, finding.text) for finding in doctor.examine() if "ENCRYPTION_KEYS" in finding.text]


def test_an_old_key_can_be_taken_away_after_resealing(settings: Any, capsys: pytest.CaptureFixture[str]) -> None:
    connection, user = sealed_with(OLD, settings)
    opened = credentials.access(connection).credentials
    codes = RecoveryCodes(Authenticator.objects.get(user=user, type="recovery_codes")).get_unused_codes()
    settings.ENCRYPTION_KEYS = [NEW, OLD]
    assert said()[0][0] == doctor.WARNING
    assert "3 stored secrets still need an older key" in said()[0][1]

    for done in (3, 0):  # once more changes nothing
        with pytest.raises(SystemExit) as ended:
            call_command("reseal")
        assert ended.value.code == 0
        assert f"Sealed {done} with the newest key; 3 are" in capsys.readouterr().out
    assert "can be taken away" in said()[0][1]
    assert Event.objects.get(kind="connection.credentials_resealed").organisation_id == connection.organisation_id

    settings.ENCRYPTION_KEYS = [NEW]
    fresh = Connection.objects.get(pk=connection.pk)
    assert credentials.access(fresh).credentials == opened
    assert fresh.version == connection.version
    assert RecoveryCodes(Authenticator.objects.get(user=user, type="recovery_codes")).get_unused_codes() == codes
    app = Authenticator.objects.get(user=user, type="totp")
    assert credentials.key_of(app.data["secret"]) == credentials.NEWEST
    assert said() == []


def test_what_is_interrupted_goes_on_with_the_rest(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    sealed_with(OLD, settings)
    settings.ENCRYPTION_KEYS = [NEW, OLD]
    monkeypatch.setattr(key_rotation, "_reseal_factor", lambda _: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        key_rotation.reseal()
    monkeypatch.undo()
    assert key_rotation.standing().older == 2
    assert key_rotation.reseal() == 2


def test_what_no_key_opens_is_named_and_left(settings: Any, capsys: pytest.CaptureFixture[str]) -> None:
    connection, _ = sealed_with(OLD, settings)
    settings.ENCRYPTION_KEYS = [NEW]
    with pytest.raises(SystemExit) as ended:
        call_command("reseal")
    assert ended.value.code == 1
    assert f"No key opens the connection “{connection.name}”" in capsys.readouterr().err
    assert Connection.objects.get(pk=connection.pk).sealed_credentials == connection.sealed_credentials
    levels, texts = zip(*said(), strict=True)
    assert set(levels) == {doctor.ERROR}
    assert (
        f"3 of 3 stored secrets cannot be opened with ENCRYPTION_KEYS: the connection “{connection.name}”" in texts[-1]
    )


def test_credentials_that_belong_to_another_connection_are_not_called_sound(settings: Any) -> None:
    connection, _ = sealed_with(OLD, settings)
    Connection.objects.filter(pk=connection.pk).update(sealed_credentials=credentials.seal({}, "connection:another"))
    assert len(key_rotation.standing().lost) == 1
