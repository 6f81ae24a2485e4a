"""A backup or restore without a needed key is refused, and a damaged secret is only named."""

import os
import tarfile
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from allauth.mfa.totp.internal.auth import TOTP
from cryptography.fernet import Fernet
from django.core.management import call_command

from apps.portal.backup import archive
from apps.portal.backup.dump import DumpSecrets, StoredSecret
from apps.portal.backup.key_check import KeyFault, MissingKeyError, check_existing_backup, check_keys
from apps.portal.monitoring.doctor import ERROR, OK, WARNING, backups
from apps.providers.connections import key_rotation
from apps.providers.encryption import encrypt, list_key_fingerprints
from apps.providers.models import Connection
from apps.rollbacks.engine import known_keys
from apps.rollbacks.models import KnownKeys
from rollback_portal.instance import binaries, restore
from rollback_portal.instance.data_dir import DataDir
from tests.accounts.factories import UserFactory
from tests.instance.support.portal import run_portal
from tests.providers.factories import ConnectionFactory

OLD, NEW, OTHER = (Fernet.generate_key().decode() for _ in range(3))


def build_dump(encrypted_with: list[str], configured: list[str], registered: list[str]) -> DumpSecrets:
    secrets = [StoredSecret("secret", [Fernet(key).encrypt(b"{}").decode()]) for key in encrypted_with]
    return DumpSecrets(secrets, list_key_fingerprints(configured), list_key_fingerprints(registered), "")


@pytest.mark.parametrize(
    ("encrypted_with", "configured", "keys", "fault"),
    [
        pytest.param([], [NEW], [NEW], None, id="no secret"),
        pytest.param([], [NEW], [OTHER], KeyFault.MISSING, id="no secret, wrong key"),
        pytest.param([NEW], [NEW], [OTHER], KeyFault.MISSING, id="one secret, wrong key"),
        pytest.param([NEW], [NEW], [NEW.rstrip("=")], None, id="unpadded key"),
        pytest.param([NEW], [NEW], [NEW, "typo"], KeyFault.INVALID, id="invalid key"),
        pytest.param([OTHER], [NEW], [NEW], None, id="only secret is damaged"),
        pytest.param([NEW, NEW, OTHER, OTHER], [NEW], [NEW], None, id="some secrets are damaged"),
        pytest.param([NEW, OLD, OLD], [NEW], [NEW], KeyFault.PROBABLY_MISSING, id="portal lacks the key too"),
        pytest.param([NEW, OLD], [NEW, OLD], [OLD, NEW], None, id="rotating, both keys"),
        pytest.param([NEW, NEW, OLD], [NEW, OLD], [NEW], KeyFault.MISSING, id="rotating, new key"),
        pytest.param([OLD], [NEW, OLD], [OLD], KeyFault.MISSING, id="rotating, old key"),
        pytest.param([NEW], [OTHER], [NEW], None, id="portal was last started with a wrong key"),
        pytest.param([NEW], [NEW, OLD], [NEW], None, id="re-encrypted"),
    ],
)
def test_missing_key_is_told_from_damaged_secret(encrypted_with, configured, keys, fault) -> None:
    assert check_keys(build_dump(encrypted_with, configured, [NEW, OLD]), keys).fault == fault


@pytest.mark.parametrize(
    ("encrypted_with", "registered", "is_refused"),
    [
        pytest.param([OTHER], [NEW], True, id="wrong key was registered"),
        pytest.param([NEW], [OTHER], False, id="right key is supplied later"),
        pytest.param([NEW, OTHER], [NEW], False, id="one damaged secret"),
        pytest.param([NEW, OTHER], [OTHER, NEW], True, id="active key is missing"),
        pytest.param([NEW, NEW, OLD, OLD], [NEW], True, id="rotating"),
    ],
)
def test_older_dump_is_judged_by_its_secrets(encrypted_with, registered, is_refused) -> None:
    assert bool(check_keys(build_dump(encrypted_with, [], registered), [NEW]).fault) == is_refused


def test_restore_needs_archived_key_that_decrypts_one_more_secret() -> None:
    dump = build_dump([NEW, OLD], [], [NEW, OLD])
    assert check_existing_backup(dump, [NEW], other_keys=[NEW, OLD]).fault == KeyFault.MISSING
    assert check_existing_backup(dump, [NEW], other_keys=[NEW, OTHER]).fault is None


@pytest.mark.django_db
def test_command_with_other_keys_does_not_replace_those_of_the_portal(settings: Any) -> None:
    settings.ENCRYPTION_KEYS = [NEW, OLD]
    known_keys.register_keys()
    for keys in ([NEW], [OTHER]):
        settings.ENCRYPTION_KEYS = keys
        known_keys.accept_new_keys()
        assert KnownKeys.objects.get().configured_keys == list_key_fingerprints([NEW, OLD])
    known_keys.register_keys()
    assert KnownKeys.objects.get().configured_keys == list_key_fingerprints([OTHER])


@pytest.fixture
def backup_file(transactional_db: None, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An unused path for the backup of a portal that has one connection and runs with the key NEW."""
    monkeypatch.setenv("PATH", str(binaries.find_client_binaries()), prepend=os.pathsep)
    # In the test database, the application role owns the tables and row-level security is forced on it.
    monkeypatch.setitem(settings.DATABASES, "owner", settings.DATABASES["default"])
    run_tool = archive._run_postgres_tool
    monkeypatch.setattr(archive, "_run_postgres_tool", lambda command: run_tool([*command, "--enable-row-security"]))
    monkeypatch.setenv("PGOPTIONS", settings.DATABASES["default"]["OPTIONS"]["options"])
    monkeypatch.setenv("PORTAL_CALLED_FROM", str(tmp_path))
    monkeypatch.setattr(backups, "DOCUMENTED_DIRECTORIES", ())
    settings.LAST_BACKUP_FILE = tmp_path / "last-backup"
    settings.LAST_BACKUP_PATH_FILE = tmp_path / "last-backup-path"
    settings.ENCRYPTION_KEYS = [NEW]
    known_keys.register_keys()
    ConnectionFactory()
    (tmp_path / "nightly").mkdir()
    return tmp_path / "nightly" / "portal.tar"


def test_wrong_key_is_refused_by_backup_and_restore_and_reported_by_doctor(
    backup_file: Path, settings: Any, data_paths: DataDir, clean_env: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.ENCRYPTION_KEYS = [OTHER]
    with pytest.raises(MissingKeyError):
        call_command("backup", backup_file)
    assert not list(backup_file.parent.iterdir())
    assert not settings.LAST_BACKUP_FILE.exists()

    call_command("backup", backup_file, "--ignore-missing-keys")
    with pytest.raises(MissingKeyError):
        call_command("restore", backup_file, "--yes")
    assert archive.check_restore_keys(backup_file, ignore_missing_keys=True).fault == KeyFault.MISSING
    result = run_portal(clean_env, "restore", str(backup_file), "--data-dir", str(data_paths.root))
    assert result.returncode == 1
    assert "--ignore-missing-keys" in result.stderr
    assert restore.is_new(data_paths)

    settings.ENCRYPTION_KEYS = [NEW]
    backup_file.with_name("unrelated.tar").write_text("not a backup")
    assert [finding.level for finding in backups.check_recent_backups()] == [WARNING]
    assert backups.check_backup(backup_file).level == ERROR
    assert archive.check_restore_keys(backup_file).unreadable == []
    monkeypatch.setenv("ENCRYPTION_KEYS", NEW)
    restore.import_secrets(data_paths, ["restore", str(backup_file)])
    assert f"ENCRYPTION_KEYS={NEW}" in data_paths.keys.read_text().splitlines()


def test_damaged_secret_and_changed_secret_key_only_warn(backup_file: Path, settings: Any) -> None:
    Connection.objects.update(name="alerts \\ Zürich", encrypted_credentials=encrypt({}, "connection:another"))
    TOTP.activate(UserFactory(), "JBSWY3DPEHPK3PXP")
    settings.SECRET_KEY = "second" * 9
    stderr = StringIO()
    call_command("backup", backup_file, stderr=stderr)
    [label] = key_rotation.get_key_usage().lost
    assert label in stderr.getvalue()
    assert "SECRET_KEY" in stderr.getvalue()
    key_check = archive.check_restore_keys(backup_file)
    assert (key_check.unreadable, key_check.secret_count) == ([label], 2)


def test_archive_without_keys_needs_them_supplied(backup_file: Path, settings: Any) -> None:
    archive.create(backup_file)
    stripped_file = backup_file.with_name("stripped.tar")
    with tarfile.open(backup_file) as source, tarfile.open(stripped_file, "w") as target:
        for name in (archive.MANIFEST_MEMBER, archive.DUMP_MEMBER):
            target.addfile(source.getmember(name), source.extractfile(name))
    assert [backups.check_backup(path).level for path in (backup_file, stripped_file)] == [OK, ERROR]
    assert archive.check_restore_keys(stripped_file).unreadable == []
    settings.ENCRYPTION_KEYS = []
    with pytest.raises(MissingKeyError):
        archive.check_restore_keys(stripped_file)


def test_right_key_alone_restores_backup_of_portal_that_ran_with_wrong_key(backup_file: Path, settings: Any) -> None:
    settings.ENCRYPTION_KEYS = [OTHER]
    known_keys.accept_new_keys()
    known_keys.register_keys()
    archive.create(backup_file, ignore_missing_keys=True)
    settings.ENCRYPTION_KEYS = [NEW]
    assert archive.check_restore_keys(backup_file).fault is None
    assert backups.check_backup(backup_file).level == ERROR
