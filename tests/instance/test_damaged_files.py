"""Every file in the data directory is classified in the manual, and damage to it has the documented effect."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from fnmatch import fnmatch
from pathlib import Path

import pytest

from rollback_portal.instance import essential_files, processes
from rollback_portal.instance.data_dir import ROOT, DataDir, DataDirInUseError
from rollback_portal.instance.databases import postgres
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.terminal import LauncherError
from tests.acceptance.instance import START_TIMEOUT_SECONDS, PortalInstance, running_portal
from tests.instance.support.metrics import TOKEN
from tests.simulators.fixtures import send_request
from tests.support.waiting import wait_until

DAMAGE_KINDS = ("missing", "empty", "zeros")
# A new installation has not written these yet.
LATER_FILES = {
    "last-backup": b"2026-01-01T00:00:00Z\n",
    "last-backup-path": b"/backups/portal.tar",
    "spool/00000000-0000-0000-0000-000000000000.json": b'{"outcome": "succeeded", "message": ""}',
    "was-set-up": b"",
    "keys.new": b"SECRET_KEY=",
}


def load_classes() -> dict[str, str]:
    """Return the class of each path pattern, in the manual's order."""
    manual = (ROOT / "docs/administer/troubleshooting.md").read_text()
    rows = re.findall(r"^\| (.+?) \| (Disposable|Essential) \|", manual, re.MULTILINE)
    return {pattern: file_class for cell, file_class in rows for pattern in re.findall("`(.+?)`", cell)}


def read_disposable_files(root: Path) -> dict[str, bytes]:
    classes, contents = load_classes(), {}
    for path in root.rglob("*"):
        if path.is_file():
            name = str(path.relative_to(root))
            matches = [file_class for pattern, file_class in classes.items() if fnmatch(name, pattern)]
            assert matches, f"Classify {name} in docs/administer/troubleshooting.md."
            if matches[0] == "Disposable":
                with suppress(FileNotFoundError):  # a temporary file of the running portal
                    contents[name] = path.read_bytes()
    return contents


def damage(path: Path, content: bytes, kind: str) -> None:
    if kind == "missing":
        path.unlink(missing_ok=True)
        return
    path.write_bytes(b"" if kind == "empty" else content[:-10] + bytes(512))
    os.chown(path, path.parent.stat().st_uid, -1)  # under root, the cluster belongs to another user


@contextmanager
def damaged(path: Path, kind: str) -> Iterator[None]:
    """Damage a file in the block, and assert that the block leaves it as it is."""
    original = path.read_bytes()
    damage(path, original, kind)
    before = path.exists() and path.read_bytes()
    yield
    assert (path.exists() and path.read_bytes()) == before
    path.write_bytes(original)
    os.chown(path, path.parent.stat().st_uid, -1)


def assert_start_is_refused(portal: PortalInstance, path: Path) -> None:
    command = [ROOT / "bin/up", "--port", str(portal.port)]
    process = subprocess.run(command, env=portal.env, capture_output=True, text=True, timeout=START_TIMEOUT_SECONDS)
    assert process.returncode == 1
    assert str(path) in process.stderr
    assert "restore FILE" in process.stderr


def test_portal_starts_without_disposable_files_and_never_replaces_essential_ones() -> None:
    """One installation serves every case, because creating it takes longer than starting it."""
    with running_portal(0, METRICS_TOKEN=TOKEN) as portal:
        root = portal.data_dir
        cluster = root / "databases/postgres"
        wait_until(lambda: all((root / name).exists() for name in ("anchor-key", "spool")))
        keys = [(root / name).read_bytes() for name in ("keys", "anchor-key")]
        disposable = read_disposable_files(root) | LATER_FILES
        portal.stop()
        disposable |= read_disposable_files(root)
        assert {"databases/postgres/postmaster.pid", "run/worker.pid", "instance.env"} < disposable.keys()

        for kind in DAMAGE_KINDS:
            for path in (root / "keys", cluster / "PG_VERSION", cluster / "global/pg_control"):
                if (path.name, kind) != ("pg_control", "zeros"):  # it is padded with zeros
                    with damaged(path, kind):
                        assert_start_is_refused(portal, path)
            for name, content in disposable.items():
                damage(root / name, content, kind)
            portal.start()
            assert send_request(f"{portal.url}/metrics", headers={"Authorization": f"Bearer {TOKEN}"}).status == 200
            wait_until(lambda: not list(root.glob("spool/*.json")))
            portal.stop()
        assert [(root / name).read_bytes() for name in ("keys", "anchor-key")] == keys

        cluster.rename(root.parent / "unmounted")
        assert_start_is_refused(portal, cluster)
        assert not cluster.exists()


def test_every_path_that_the_code_names_is_classified() -> None:
    sources = [path.read_text() for package in ("apps", "rollback_portal") for path in (ROOT / package).rglob("*.py")]
    names = set(re.findall(r'DATA_DIR\)? / "(.+?)"', "".join(sources)))
    assert "spool" in names
    names |= {path.parts[0] for path in vars(DataDir(Path())).values() if path.parts}
    assert names <= {pattern.partition("/")[0] for pattern in load_classes()}


@pytest.mark.parametrize("kind", DAMAGE_KINDS)
def test_damaged_lock_file_admits_no_second_instance(data_paths: DataDir, kind: str) -> None:
    with data_paths.locked("up"):
        damage(data_paths.lock, data_paths.lock.read_bytes(), kind)
        with pytest.raises(DataDirInUseError):
            data_paths.locked("up").__enter__()


@pytest.mark.skipif(not processes.IS_LINUX, reason="needs /proc")
@pytest.mark.parametrize("kind", ["empty", "zeros"])
@pytest.mark.parametrize("program", ["postgres", "shell"])
def test_damaged_postgres_lock_is_kept_only_for_a_live_server(tmp_path: Path, program: str, kind: str) -> None:
    (tmp_path / program).symlink_to("/bin/sh")
    lock = tmp_path / "postmaster.pid"
    with subprocess.Popen([tmp_path / program], cwd=tmp_path, stdin=subprocess.PIPE) as process:
        wait_until(lambda: processes.get_name(process.pid) == program)
        damage(lock, f"{process.pid}\n{tmp_path}\n".encode(), kind)
        postgres.clear_stale_lock(tmp_path)
        assert (lock.exists(), process.poll()) == (program == "postgres", None)


def test_repair_keeps_an_operators_postgres_settings(tmp_path: Path) -> None:
    (tmp_path / "postgresql.conf").write_bytes(b"archive_mode = on\nwork_m\0\0")
    (tmp_path / "pg_hba.conf").write_text("local all reader peer")
    postgres.repair_configuration(tmp_path, DatabaseUser())
    assert (tmp_path / "postgresql.conf").read_text() == "archive_mode = on\n"
    assert (tmp_path / "pg_hba.conf").read_text() == "local all reader peer"


@pytest.mark.parametrize("kind", DAMAGE_KINDS)
def test_demo_password_is_not_replaced(data_paths: DataDir, kind: str) -> None:
    for path in (data_paths.sign_ins, data_paths.demo_password, data_paths.simulators / "simulators.sqlite3"):
        path.write_text("content\n")
    essential_files.require_demo_files(data_paths)
    with damaged(data_paths.demo_password, kind), pytest.raises(LauncherError, match="demo-password"):
        essential_files.require_demo_files(data_paths)


def test_lost_anchors_are_reported(data_paths: DataDir, capsys: pytest.CaptureFixture[str]) -> None:
    essential_files.warn_of_lost_anchors(data_paths)
    assert not any(capsys.readouterr())
    data_paths.anchor_key.touch()
    essential_files.warn_of_lost_anchors(data_paths)
    assert str(data_paths.anchors) in "".join(capsys.readouterr())
