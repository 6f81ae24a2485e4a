"""The secrets of an instance."""

import pytest
from cryptography.fernet import Fernet

from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.keys import load_or_create
from rollback_portal.instance.terminal import LauncherError


def test_keys_are_generated_once_with_owner_only_permissions(data_paths: DataDir) -> None:
    generated_keys = load_or_create(data_paths.keys, databases=data_paths.databases)
    assert load_or_create(data_paths.keys, databases=data_paths.databases) == generated_keys
    assert data_paths.keys.stat().st_mode & 0o777 == 0o600
    # Each of the four secrets has a different value.
    assert len(set(generated_keys.values())) == 4


def test_encryption_key_is_valid_fernet_key(data_paths: DataDir) -> None:
    """Fernet() raises ValueError for a malformed key."""
    Fernet(load_or_create(data_paths.keys, databases=data_paths.databases)["ENCRYPTION_KEYS"])


def test_missing_keys_are_not_regenerated_while_database_exists(data_paths: DataDir) -> None:
    (data_paths.databases / "postgres").mkdir(parents=True)
    with pytest.raises(LauncherError, match="restore FILE"):
        load_or_create(data_paths.keys, databases=data_paths.databases)
    assert not data_paths.keys.exists()


def test_incomplete_key_file_error_lists_missing_keys(data_paths: DataDir) -> None:
    data_paths.keys.write_text("SECRET_KEY=abc\n")
    with pytest.raises(LauncherError, match="is missing ENCRYPTION_KEYS, DATABASE_PASSWORD, DATABASE_OWNER_PASSWORD"):
        load_or_create(data_paths.keys, databases=data_paths.databases)
