"""Backups and secrets in a checkout must reach neither the container image nor Git."""

import os
import re
import subprocess
import tomllib
from fnmatch import fnmatchcase
from pathlib import Path, PurePath

import pytest

from rollback_portal.instance.data_dir import ROOT
from tests.conventions.sources import read_document


def in_build_context(path: str) -> bool:
    """Apply .dockerignore: the last matching rule wins. Supports top-level names and `**/NAME` only."""
    parts, included = PurePath(path).parts, True
    for rule in (ROOT / ".dockerignore").read_text().splitlines():
        if not rule or rule.startswith("#"):
            continue
        pattern = rule.removeprefix("!")
        candidates = parts if pattern.startswith("**/") else parts[:1]
        pattern = pattern.removeprefix("**/")
        assert "/" not in pattern, f"unsupported rule: {rule}"
        if any(fnmatchcase(part, pattern) for part in candidates):
            included = rule.startswith("!")
    return included


@pytest.mark.parametrize(
    "path",
    [
        *("portal.tar", "secrets.env", "keys", ".env", "dump.sql", "backups/monday", ".data/keys"),
        *("playbooks/portal.tar", "static/portal.tar.gz", "bin/secrets.env", "apps/.env.copy", "bin/keys"),
    ],
)
def test_stray_files_are_not_in_the_build_context(path: str) -> None:
    assert not in_build_context(path)


def test_build_context_has_every_wheel_file() -> None:
    wheel = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    command = ["git", "ls-files", "--", *wheel["packages"], *wheel["force-include"]]
    paths = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    assert "manage.py" in paths
    assert [path for path in paths if not in_build_context(path)] == []


def test_image_makes_copied_files_readable_before_dropping_root() -> None:
    final_stage = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    assert final_stage.rindex("\nCOPY ") < final_stage.index("chmod -R a+rX /srv/portal") < final_stage.index("\nUSER ")


@pytest.mark.parametrize("path", ["portal.tar", "playbooks/portal-2026-12-24.tar"])
def test_git_ignores_backups(path: str) -> None:
    assert subprocess.run(["git", "check-ignore", "--quiet", path], cwd=ROOT).returncode == 0


def test_documented_backup_is_private_outside_checkout_and_survives_failed_run(
    tmp_path: Path,
) -> None:
    page = read_document("administer/backup-and-restore.md")
    blocks = re.findall(r"^```\w*\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    [snippet] = [block for block in blocks if "docker compose" in block and "manage.py backup" in block]
    checkout, home = tmp_path / "checkout", tmp_path / "home"
    checkout.mkdir()
    home.mkdir()

    def run_snippet(fake_docker: str) -> tuple[int, int]:
        """Return the snippet's exit status and the umask that it leaves in the shell."""
        script = f"docker() {{ {fake_docker}; }}\numask 022\n{snippet}echo $?; umask"
        env = {"PATH": os.environ["PATH"], "HOME": str(home)}
        status, umask = subprocess.check_output(["sh", "-c", script], cwd=checkout, env=env, text=True).split()
        return int(status), int(umask, 8)

    # First a successful backup, then a failed one, which must not overwrite it.
    assert run_snippet("echo complete") == (0, 0o022)
    assert run_snippet("echo partial; return 1") == (1, 0o022)

    assert list(checkout.iterdir()) == []
    [backup] = [path for path in home.rglob("*") if path.is_file()]
    assert backup.read_text() == "complete\n"
    assert backup.stat().st_mode & 0o777 == 0o600
