"""A backup opens elsewhere: its record verifies, its credentials can be read, and a broken file changes nothing."""

import errno
import os
import tarfile
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from rollback_portal.backup import _opened
from rollback_portal.instance.data_dir import Places
from tests.instance.test_portal import run


def test_a_backup_is_restored_into_a_new_folder(data: Path, plain_environment: dict[str, str], tmp_path: Path) -> None:
    file, elsewhere = tmp_path / "all.tar", ["--data-dir", str(data / "copy")]
    here = ["--data-dir", str(data / "first")]
    data.mkdir(mode=0o711)
    made = run(
        plain_environment, "organisation", "create", "acme", "--name", "Acme", "--admin", "ada@acme.example", *here
    )
    assert made.returncode == 0, made.stderr
    zoe = ("zoe@acme.example", "--organisation", "acme")
    assert run(plain_environment, "person", "create", *zoe, *here).returncode == 0
    assert "It holds the keys" in run(plain_environment, "backup", str(file), *here).stderr
    assert file.stat().st_mode & 0o077 == 0

    restored = run(plain_environment, "restore", str(file), *elsewhere)
    assert "1 organisations" in restored.stdout, restored.stderr
    assert "Whoever was erased after that moment is back" in restored.stdout
    first, copy = (Places(data / name).keys.read_text().splitlines() for name in ("first", "copy"))
    assert [one for one in copy if one.startswith("ENCRYPTION")] == [
        one for one in first if one.startswith("ENCRYPTION")
    ]
    assert run(plain_environment, "audit", "verify", *elsewhere).returncode == 0

    assert run(plain_environment, "person", "erase", *zoe, "--yes", *elsewhere).returncode == 0
    again = run(plain_environment, "restore", str(file), "--yes", *elsewhere)  # in the place of what is there
    assert "rollbacks are frozen" in again.stdout, again.stderr
    assert "was in the backup, and is erased again" in again.stdout
    known = run(plain_environment, *elsewhere, "dbshell", "--", "-Atc", "SELECT instance FROM rollbacks_knownkeys")
    assert known.stdout.strip() == Places(data / "copy").instance, "under the name of the first, no web process starts"


def test_a_trial_that_nobody_puts_aside_is_refused_and_not_done_here(tmp_path: Path) -> None:
    """In a container `manage.py` is called directly, without the command that makes the other folder."""
    with pytest.raises(CommandError, match=r"--aside needs a Postgres of its own.* Nothing was changed"):
        call_command("restore", tmp_path / "all.tar", "--aside", "--yes")


def test_a_full_disk_is_not_called_a_broken_backup(tmp_path: Path) -> None:
    with tarfile.open(tmp_path / "whole.tar", "w"):
        pass
    with (
        pytest.raises(CommandError, match=r"has no room to unpack .* Nothing was changed"),
        _opened(tmp_path / "whole.tar"),
    ):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def test_a_file_that_is_no_backup_makes_nothing(data: Path, plain_environment: dict[str, str], tmp_path: Path) -> None:
    file = tmp_path / "broken.tar"
    file.write_bytes(b"half a backup")
    answer = run(plain_environment, "restore", str(file), "--data-dir", str(data))
    assert answer.returncode == 1
    assert "is no backup that can be read" in answer.stderr
    assert not Places(data).keys.exists()
