"""A copy of a data directory knows what the original runs, and leaves it alone; a moved one is still its own."""

import json
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import redis

from rollback_portal.instance import processes
from rollback_portal.instance.data_dir import ROOT, Places
from rollback_portal.instance.databases import servers
from tests.instance.watching import Driven, eventually, pid_of


@pytest.fixture
def sleeper() -> Iterator["subprocess.Popen[bytes]"]:
    """A process that an instance may have started."""
    with subprocess.Popen(["/bin/sleep", "1000"], start_new_session=True) as process:
        yield process
        process.kill()


def run_in(places: Places, process: "subprocess.Popen[bytes]") -> Path:
    """Write down that the instance runs the process, and a folder of sockets, which is returned."""
    processes.remember(places.run, "web", process.pid, (signal.SIGTERM, signal.SIGKILL))
    places.environment.write_text(f"PORTAL_DATA_DIR={places.data}\n")
    sockets = places.data.parent / "portal-sockets"
    sockets.mkdir()
    (places.run / "sockets").write_text(str(sockets))
    return sockets


def as_the_first_release_wrote(places: Places) -> None:
    note = places.run / "web.pid"
    told = json.loads(note.read_text())
    del told["written_in"]
    note.write_text(json.dumps(told))


def copy_of(places: Places) -> Places:
    copied = places.data.parent / "copy"
    subprocess.run(["cp", "-a", str(places.data), str(copied)], check=True)
    return Places(copied)


@pytest.mark.parametrize("first_release", [False, True])
def test_a_copy_ends_nothing_of_the_original(
    places: Places, sleeper: "subprocess.Popen[bytes]", first_release: bool
) -> None:
    sockets = run_in(places, sleeper)
    if first_release:
        as_the_first_release_wrote(places)
    copy = copy_of(places)
    assert processes.end_orphans(copy.run) == []
    servers.remove_sockets(copy)
    assert sleeper.poll() is None
    assert sockets.exists()
    assert [*copy.run.iterdir()] == [], "the next command has nothing to wonder about"


@pytest.mark.parametrize("first_release", [False, True])
def test_a_moved_directory_ends_what_is_its_own(
    places: Places, sleeper: "subprocess.Popen[bytes]", first_release: bool
) -> None:
    sockets = run_in(places, sleeper)
    if first_release:
        as_the_first_release_wrote(places)
    moved = Places(places.data.rename(places.data.parent / "moved"))
    servers.remove_sockets(moved)
    assert processes.end_orphans(moved.run) == ["web"]
    assert sleeper.wait(5) == -signal.SIGTERM
    assert not sockets.exists()


def test_a_note_of_the_first_release_that_nobody_can_place_is_not_acted_on(
    places: Places, sleeper: "subprocess.Popen[bytes]"
) -> None:
    run_in(places, sleeper)
    as_the_first_release_wrote(places)
    places.environment.unlink()
    assert processes.end_orphans(places.run) == []
    assert sleeper.poll() is None


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="copies a live directory as GNU cp does")
def test_a_command_on_a_copy_of_a_live_directory_leaves_the_original_alone(
    data: Path, plain_environment: dict[str, str]
) -> None:
    with Driven("databases", data, plain_environment) as original:
        pids = {name: pid_of(original.places, name) for name in ("postgres", "valkey")}
        copy = copy_of(original.places)
        try:
            command = [str(ROOT / "bin" / "portal"), "--data-dir", str(copy.data), "showmigrations", "auth"]
            done = subprocess.run(command, env=plain_environment, capture_output=True, text=True)
            assert done.returncode == 0, done.stdout + done.stderr
            assert {name: pid_of(original.places, name) for name in pids} == pids
            with psycopg.connect(original.said["DATABASE_URL"]) as line:
                assert line.execute("select 1").fetchone() == (1,)
            assert redis.Redis.from_url(original.said["REDIS_URL"]).ping()
        finally:
            copy.empty()


def test_a_postgres_whose_folder_of_sockets_was_tidied_away_comes_back(
    data: Path, plain_environment: dict[str, str]
) -> None:
    with Driven("databases", data, plain_environment) as driven:
        before = pid_of(driven.places, "postgres")
        shutil.rmtree((driven.places.run / "sockets").read_text().splitlines()[0])
        processes.send(before, signal.SIGKILL)

        def answers() -> bool:
            try:
                with psycopg.connect(driven.said["DATABASE_URL"]) as line:
                    return line.execute("select 1").fetchone() == (1,)
            except psycopg.OperationalError:
                return False

        eventually(answers, within=30, what="an answer")
