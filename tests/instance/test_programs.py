"""Programs that come from conda-forge: what is fetched is what the lock file names, or nothing."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.instance import privileges, programs
from rollback_portal.instance.data_dir import Places
from rollback_portal.instance.databases import postgres
from rollback_portal.instance.privileges import Runner
from rollback_portal.instance.terminal import Trouble

UNREACHED = Path("/nowhere")
FAILING_INSTALLER = (sys.executable, "-c", "raise SystemExit(1)")


def version(program: Path) -> str:
    return subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout


@pytest.fixture
def elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An installation that has fetched nothing yet."""
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    return tmp_path


@pytest.fixture
def lock(elsewhere: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A lock file of its own, still empty."""
    made = elsewhere / "programs.lock"
    made.touch()
    monkeypatch.setattr(programs, "RUNTIME", made)
    return made


def test_the_servers_are_those_of_the_lock_and_are_fetched_once(elsewhere: Path) -> None:
    named = dict(re.findall(r"/([\w-]+)-([\d.]+)-\w+\.conda ", programs.RUNTIME.read_text()))
    found = programs.databases(UNREACHED, Runner())
    assert named["postgresql"] in version(found / "postgres")
    assert named["valkey-server"] in version(found / "valkey-server")
    made = found.stat().st_ctime_ns
    assert programs.databases(UNREACHED, Runner()) == found
    assert found.stat().st_ctime_ns == made
    assert [path.name for path in (elsewhere / "programs").iterdir()] == [found.parent.name], "no draft is left"


def test_other_bytes_than_the_lock_names_are_refused(
    lock: Path, elsewhere: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lock.write_text(re.sub(r"\w{64}", "0" * 64, programs.ROOT.joinpath(lock.name).read_text()))
    monkeypatch.setenv("RATTLER_CACHE_DIR", str(elsewhere / "cache"))
    with pytest.raises(Trouble, match=r"could not be fetched from conda-forge\. Nothing was started\.") as refused:
        programs.databases(UNREACHED, Runner())
    assert "hash mismatch" in str(refused.value)
    assert "DATABASE_URL" in str(refused.value)
    assert not any((elsewhere / "programs").iterdir())


def test_a_platform_that_the_lock_leaves_out_gets_the_newest_that_fit(lock: Path) -> None:
    assert " 18." in version(programs.databases(UNREACHED, Runner()) / "postgres")


@pytest.mark.parametrize("location", ["virtualenv", "data directory"])
def test_postgres_runs_after_its_installation_was_copied_and_the_original_deleted(
    location: str, places: Places, monkeypatch: pytest.MonkeyPatch
) -> None:
    runner = privileges.runner(places.databases)
    original, copy = places.data / "original", places.data / "copy"

    def binaries_in(directory: Path) -> Path:
        monkeypatch.setattr(sys, "prefix", str(directory if location == "virtualenv" else UNREACHED))
        return programs.databases(directory, runner)

    original.mkdir()
    original.chmod(0o755)
    binaries_in(original)
    subprocess.run(["cp", "-a", original, copy], check=True)
    binaries = binaries_in(copy)
    shutil.rmtree(original)

    cluster = places.data / "postgres"
    postgres.make_cluster(binaries, cluster, runner, {"DATABASE_OWNER_PASSWORD": "a", "DATABASE_PASSWORD": "b"})
    assert (cluster / "PG_VERSION").exists()
    assert list((copy / "programs").iterdir()) == [binaries.parent]

    monkeypatch.setattr(programs, "INSTALL", FAILING_INSTALLER)
    assert binaries_in(copy) == binaries, "it is reinstalled only once"


def test_a_moved_installation_is_kept_when_reinstalling_fails(elsewhere: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    installation = programs.databases(UNREACHED, Runner()).parent
    link, moved = elsewhere / "link", elsewhere / "moved"
    monkeypatch.setattr(programs, "INSTALL", FAILING_INSTALLER)

    link.symlink_to(elsewhere)
    monkeypatch.setattr(sys, "prefix", str(link))
    assert programs.databases(UNREACHED, Runner()).parent.samefile(installation), "a symlink is not a move"

    moved.mkdir()
    installation.parent.rename(moved / "programs")
    monkeypatch.setattr(sys, "prefix", str(moved))
    with pytest.raises(Trouble):
        programs.databases(UNREACHED, Runner())
    assert (moved / "programs" / installation.name / "bin" / "postgres").exists()
