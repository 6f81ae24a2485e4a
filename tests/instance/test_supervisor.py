"""Children are kept running, are ended in order, and never outlive us."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.instance import processes
from rollback_portal.instance.children import Child
from rollback_portal.instance.data_dir import Places
from rollback_portal.instance.logs import PUT_ASIDE_AT
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import Trouble, telling_shortages
from tests.instance.watching import Driven, eventually, gone, pid_of

NAMES = ("postgres", "valkey", "simulators", "web", "worker")


def up(places: Places, name: str) -> bool:
    log = places.log / f"{name}.log"
    return log.exists() and "up" in log.read_text()


def test_children_end_in_order_and_none_is_left(data: Path, plain_environment: dict[str, str]) -> None:
    with Driven("small", data, plain_environment) as driven:
        for name in NAMES:
            eventually(lambda name=name: up(driven.places, name))
        pids = [pid_of(driven.places, name) for name in NAMES]
        driven.stop(signal.SIGINT)
    ended = (data / "ended").read_text().split()
    assert set(ended[:2]) == {"worker", "web"}
    assert ended[2:] == ["simulators", "valkey", "postgres"]
    assert all(gone(pid) for pid in pids)
    assert list(driven.places.run.glob("*.pid")) == []


def test_children_that_do_not_listen_are_killed_in_time(data: Path, plain_environment: dict[str, str]) -> None:
    with Driven("deaf", data, plain_environment) as driven:
        for name in ("web", "worker", "simulators"):
            eventually(lambda name=name: up(driven.places, name))
        pids = [pid_of(driven.places, name) for name in ("web", "worker", "simulators")]
        driven.stop()
        assert all(gone(pid) for pid in pids)


def test_a_dead_child_is_started_again(data: Path, plain_environment: dict[str, str]) -> None:
    with Driven("small", data, plain_environment) as driven:
        before = pid_of(driven.places, "web")
        os.kill(before, signal.SIGKILL)
        eventually(lambda: pid_of(driven.places, "web") != before)
        assert not gone(pid_of(driven.places, "web"))
        assert "web was killed by SIGKILL; it is started again" in driven.errors.read_text()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a disk that is always full")
def test_a_child_that_dies_while_the_disk_is_full_is_started_when_there_is_room(
    data: Path, plain_environment: dict[str, str]
) -> None:
    with Driven("small", data, plain_environment) as driven:
        before, log = pid_of(driven.places, "web"), driven.places.log / "web.log"
        log.unlink()
        log.symlink_to("/dev/full")
        os.kill(before, signal.SIGKILL)
        eventually(lambda: "web cannot be started now (No space left on device)" in driven.errors.read_text())
        log.unlink()
        eventually(lambda: pid_of(driven.places, "web") != before)


def test_a_terminal_that_is_gone_stops_nothing(plain_environment: dict[str, str]) -> None:
    story = "from rollback_portal.instance.terminal import say, step\nsay('One')\nwith step('Two'): print('goes on')"
    listener, voice = os.pipe()
    os.close(listener)
    done = subprocess.run(
        [sys.executable, "-c", story], stdout=subprocess.PIPE, stderr=voice, env=plain_environment, text=True
    )
    os.close(voice)
    assert (done.stdout, done.returncode) == ("goes on\n", 0)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells children of their parent's death")
def test_children_do_not_outlive_a_killed_supervisor(data: Path, plain_environment: dict[str, str]) -> None:
    with Driven("small", data, plain_environment) as driven:
        for name in NAMES:
            eventually(lambda name=name: up(driven.places, name))
        pids = [pid_of(driven.places, name) for name in NAMES]
        driven.kill()
        for pid in pids:
            eventually(lambda pid=pid: gone(pid), what=f"end of {pid}")


def test_the_next_start_ends_what_a_killed_one_left(data: Path, plain_environment: dict[str, str]) -> None:
    places = Places(data)
    places.make()
    with subprocess.Popen(["/bin/sleep", "1000"], start_new_session=True) as orphan:
        processes.remember(places.run, "web", orphan.pid, (signal.SIGTERM, signal.SIGKILL))
        with Driven("small", data, plain_environment) as driven:
            assert driven.said["orphans"] == "web"
            assert orphan.wait(5) == -signal.SIGTERM


def test_a_number_that_another_process_has_by_now_is_left_alone(places: Places) -> None:
    with subprocess.Popen(["/bin/sleep", "1000"]) as stranger:
        processes.remember(places.run, "web", stranger.pid, (signal.SIGKILL,))
        note = places.run / "web.pid"
        note.write_text(note.read_text().replace('"birth": "', '"birth": "another '))
        assert processes.end_orphans(places.run) == []
        assert stranger.poll() is None
        stranger.kill()


def test_what_fails_at_the_start_is_told_with_the_end_of_its_log(places: Places) -> None:
    bad = Child("web", ("/bin/sh", "-c", "echo 'no such settings' >&2; exit 3"), {})
    with Supervisor(places) as supervisor:
        supervisor.start(bad)
        with pytest.raises(Trouble) as told:
            supervisor.wait_for("web", lambda: False, within=60, needs=("web",))
    assert "web ended with exit code 3. Everything was stopped." in str(told.value)
    assert "no such settings" in str(told.value)


def test_a_command_that_refuses_is_quoted_and_nothing_else(places: Places) -> None:
    refusing = Child("prepare", ("/bin/sh", "-c", "echo 'CommandError: Not with these keys.' >&2; exit 1"), {})
    with Supervisor(places) as supervisor, pytest.raises(Trouble, match=r"^Not with these keys\.$"):
        supervisor.run_once(refusing)


def test_a_command_that_finds_the_disk_full_is_told_in_one_sentence(places: Places) -> None:
    full = Child("prepare", ("/bin/sh", "-c", "echo 'OSError: [Errno 28] No space left on device'; exit 1"), {})
    with (
        Supervisor(places) as supervisor,
        pytest.raises(Trouble, match=r"has no room for this now.* is lost\. Make room"),
        telling_shortages(places.data),
    ):
        supervisor.run_once(full)


def test_what_never_gets_ready_is_given_up(places: Places) -> None:
    slow = Child("web", ("/bin/sh", "-c", "echo still loading; exec sleep 1000"), {"PATH": "/usr/bin:/bin"})
    with Supervisor(places) as supervisor:
        supervisor.start(slow)
        with pytest.raises(Trouble, match="web did not get ready within 0 s"):
            supervisor.wait_for("web", lambda: False, within=0.3, needs=("web",))


def test_a_child_that_runs_once_is_waited_for(places: Places) -> None:
    once = Child("prepare", ("/bin/sh", "-c", "echo done"), {}, output=places.run / "said.txt")
    with Supervisor(places) as supervisor:
        supervisor.run_once(once)
    assert (places.run / "said.txt").read_text() == "done\n"


def test_a_log_that_has_grown_is_put_aside_at_the_next_start(places: Places) -> None:
    (places.log / "prepare.log").write_bytes(b"x" * (PUT_ASIDE_AT + 1))
    with Supervisor(places) as supervisor:
        supervisor.run_once(Child("prepare", ("/bin/sh", "-c", "exit 0"), {}))
    assert (places.log / "prepare.log").stat().st_size < 1000
    assert (places.log / "prepare.log.1").stat().st_size > PUT_ASIDE_AT


def test_a_log_that_grows_is_put_aside_while_its_process_writes_on(
    data: Path, plain_environment: dict[str, str]
) -> None:
    with Driven("small", data, plain_environment) as driven:
        web = driven.places.log / "web.log"
        eventually(lambda: up(driven.places, "web"))
        before = pid_of(driven.places, "web")
        with web.open("ab") as log:
            log.write(b"x" * (PUT_ASIDE_AT + 1))
            log.flush()
            os.kill(pid_of(driven.places, "worker"), signal.SIGKILL)  # so that the supervisor looks around now
            eventually(lambda: web.stat().st_size == 0)
            log.write(b"more\n")
        assert web.read_text() == "more\n"
        assert web.with_suffix(".log.1").stat().st_size > PUT_ASIDE_AT
        assert pid_of(driven.places, "web") == before
