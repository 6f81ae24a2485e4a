"""A restored backup has a valid audit log and readable credentials; a corrupt file changes nothing."""

import errno
import io
import os
import tarfile
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from apps.portal.backup.archive import _open_archive
from apps.portal.backup.revocations.report import REVIEW_CHECKLIST
from rollback_portal.instance import restore
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.terminal import LauncherError
from tests.instance.support.compose import read_documented_settings
from tests.instance.support.portal import run_portal

pytestmark = pytest.mark.slow


def test_backup_restores_into_new_data_directory(data_dir: Path, clean_env: dict[str, str], tmp_path: Path) -> None:
    backup_file, target_args = tmp_path / "all.tar", ["--data-dir", str(data_dir / "copy")]
    source_args = ["--data-dir", str(data_dir / "first")]
    data_dir.mkdir(mode=0o711)
    # Back up an instance with one organisation.
    create_result = run_portal(
        clean_env, "organisation", "create", "acme", "--name", "Acme", "--admin", "ada@acme.example", *source_args
    )
    assert create_result.returncode == 0, create_result.stderr
    zoe = ("zoe@acme.example", "--organisation", "acme")
    assert run_portal(clean_env, "person", "create", *zoe, *source_args).returncode == 0
    assert (
        "The file contains the encryption keys"
        in run_portal(clean_env, "backup", str(backup_file), *source_args).stderr
    )
    # No permissions for group or others.
    assert backup_file.stat().st_mode & 0o077 == 0

    # Restore into an empty data directory.
    restore_result = run_portal(clean_env, "restore", str(backup_file), *target_args)
    assert ": 1 organisation, " in restore_result.stdout, restore_result.stderr
    assert "Any users erased after the backup was created have been restored" in restore_result.stdout
    source_keys, restored_keys = (DataDir(data_dir / name).keys.read_text().splitlines() for name in ("first", "copy"))
    assert [line for line in restored_keys if line.startswith("ENCRYPTION")] == [
        line for line in source_keys if line.startswith("ENCRYPTION")
    ]
    assert run_portal(clean_env, "audit", "verify", *target_args).returncode == 0

    # Erase a user, then restore over the existing data. The user must be erased again.
    assert run_portal(clean_env, "person", "erase", *zoe, "--yes", *target_args).returncode == 0
    second_restore = run_portal(clean_env, "restore", str(backup_file), "--yes", *target_args)
    assert "rollbacks are frozen" in second_restore.stdout, second_restore.stderr
    assert "was restored from the backup and erased again" in second_restore.stdout
    assert "Reapplied in acme: deactivate [user " in second_restore.stdout
    assert "zoe@acme.example" not in second_restore.stdout + second_restore.stderr
    assert REVIEW_CHECKLIST not in second_restore.stdout
    instance_query = run_portal(
        clean_env, *target_args, "dbshell", "--", "-Atc", "SELECT instance FROM rollbacks_knownkeys"
    )
    assert instance_query.stdout.strip() == DataDir(data_dir / "copy").instance_id, (
        "the web process cannot start with the source's instance ID"
    )


def test_restore_aside_is_rejected_without_separate_postgres(tmp_path: Path) -> None:
    """In a container `manage.py` is called directly, without the wrapper that creates the separate folder."""
    with pytest.raises(CommandError, match=r"--dry-run requires a temporary Postgres server.* Nothing was changed"):
        call_command("restore", tmp_path / "all.tar", "--dry-run", "--yes")


def test_full_disk_is_not_reported_as_corrupt_backup(tmp_path: Path) -> None:
    with tarfile.open(tmp_path / "whole.tar", "w"):
        pass
    with (
        pytest.raises(CommandError, match=r"Not enough space in .* Nothing was changed"),
        _open_archive(tmp_path / "whole.tar"),
    ):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def test_restoring_invalid_file_creates_nothing(data_dir: Path, clean_env: dict[str, str], tmp_path: Path) -> None:
    file = tmp_path / "broken.tar"
    file.write_bytes(b"half a backup")
    result = run_portal(clean_env, "restore", str(file), "--data-dir", str(data_dir))
    assert result.returncode == 1
    assert "could not read the backup" in result.stderr
    assert not DataDir(data_dir).keys.exists()


def test_trial_restore_inherits_no_setting_of_the_live_instance(monkeypatch: pytest.MonkeyPatch) -> None:
    live_settings = dict.fromkeys([*read_documented_settings(), "PGHOST", "PORTAL_INSTANCE", "FUTURE_SETTING"], "live")
    monkeypatch.setattr(os, "environ", {"PATH": os.environ["PATH"], **live_settings})
    inherited_names: set[str] = set()

    def record_environment(_data_dir: DataDir, _arguments: list[str]) -> int:
        inherited_names.update(os.environ)
        return 0

    assert restore.run_trial_restore(["restore", "all.tar"], record_environment) == 0
    harmless_settings = {"ANCHOR_KEYS", "LOG_LEVEL", "LOG_FORMAT", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE"}
    assert inherited_names == {"PATH", *harmless_settings}


@pytest.fixture
def restore_arguments(tmp_path: Path) -> list[str]:
    """The arguments for restoring a backup that has secrets and anchors, but no database."""
    members = {"about.json": b'{"mode": "up"}', "secrets": b"SECRET_KEY=a\nENCRYPTION_KEYS=b\n", "anchors": b"backup\n"}
    with tarfile.open(tmp_path / "all.tar", "w") as archive:
        for name, content in members.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return ["restore", str(tmp_path / "all.tar")]


@pytest.mark.parametrize(("existing", "expected"), [(None, "backup\n"), ("", "backup\n"), ("newer\n", "newer\n")])
def test_anchors_are_restored_to_anchor_file_unless_it_has_some(
    data_paths: DataDir,
    restore_arguments: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    existing: str | None,
    expected: str,
) -> None:
    anchor_file = tmp_path / "anchors.jsonl"
    if existing is not None:
        anchor_file.write_text(existing)
    monkeypatch.setenv("ANCHOR_FILE", str(anchor_file))
    restore.import_secrets(data_paths, restore_arguments)
    assert anchor_file.read_text() == expected
    assert not (data_paths.root / "anchors" / "record.jsonl").exists()


def test_restore_is_rejected_if_the_anchor_directory_is_missing(
    data_paths: DataDir, restore_arguments: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ANCHOR_FILE", str(tmp_path / "unmounted" / "anchors.jsonl"))
    with pytest.raises(LauncherError, match="ANCHOR_FILE"):
        restore.import_secrets(data_paths, restore_arguments)
    assert not data_paths.keys.exists()
    assert not (tmp_path / "unmounted").exists()
