"""The supervisor restarts its children, stops them in order, and is never outlived by them."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.instance import processes
from rollback_portal.instance.children import ChildSpec
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.logs import MAX_LOG_BYTES
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import LauncherError, translate_resource_errors
from tests.instance.watching import SupervisorProcess, has_exited, wait_for_pid
from tests.support.waiting import wait_until

CHILD_NAMES = ("postgres", "valkey", "simulators", "web", "worker")
GATED_SCRIPT = """
import pathlib, sys
from rollback_portal.instance import start_gate
print("up", flush=True)
start_gate.wait_for_release()
pathlib.Path(sys.argv[1]).touch()
"""


def has_started(data_paths: DataDir, name: str) -> bool:
    """Return True once the stub child has logged "up", which it does after installing its signal handlers."""
    log = data_paths.log / f"{name}.log"
    return log.exists() and "up" in log.read_text()


def test_children_stop_in_order_and_none_remain(data_dir: Path, clean_env: dict[str, str]) -> None:
    """The "small" scenario runs stubs that append their name to the file "ended" when signalled."""
    with SupervisorProcess("small", data_dir, clean_env) as supervisor:
        for name in CHILD_NAMES:
            wait_until(lambda name=name: has_started(supervisor.data_dir, name))
        pids = [wait_for_pid(supervisor.data_dir, name) for name in CHILD_NAMES]
        supervisor.stop(signal.SIGINT)
    stop_order = (data_dir / "ended").read_text().split()
    assert set(stop_order[:2]) == {"worker", "web"}
    assert stop_order[2:] == ["simulators", "valkey", "postgres"]
    assert all(has_exited(pid) for pid in pids)
    assert list(supervisor.data_dir.run.glob("*.pid")) == []


def test_children_ignoring_sigterm_are_killed(data_dir: Path, clean_env: dict[str, str]) -> None:
    """The "deaf" scenario runs stubs that ignore SIGTERM."""
    with SupervisorProcess("deaf", data_dir, clean_env) as supervisor:
        for name in ("web", "worker", "simulators"):
            wait_until(lambda name=name: has_started(supervisor.data_dir, name))
        pids = [wait_for_pid(supervisor.data_dir, name) for name in ("web", "worker", "simulators")]
        supervisor.stop()
        assert all(has_exited(pid) for pid in pids)


def test_dead_child_is_restarted(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("small", data_dir, clean_env) as supervisor:
        old_pid = wait_for_pid(supervisor.data_dir, "web")
        os.kill(old_pid, signal.SIGKILL)
        wait_until(lambda: wait_for_pid(supervisor.data_dir, "web") != old_pid)
        assert not has_exited(wait_for_pid(supervisor.data_dir, "web"))
        assert "web was killed by SIGKILL. Restarting." in supervisor.stderr_path.read_text()


@pytest.mark.skipif(sys.platform != "linux", reason="/dev/full exists only on Linux")
def test_restart_is_retried_until_disk_has_space(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("small", data_dir, clean_env) as supervisor:
        old_pid, log = wait_for_pid(supervisor.data_dir, "web"), supervisor.data_dir.log / "web.log"
        log.unlink()
        # Every write to /dev/full fails with ENOSPC.
        log.symlink_to("/dev/full")
        os.kill(old_pid, signal.SIGKILL)
        wait_until(lambda: "Could not start web (No space left on device)" in supervisor.stderr_path.read_text())
        log.unlink()
        wait_until(lambda: wait_for_pid(supervisor.data_dir, "web") != old_pid)


def test_closed_terminal_does_not_stop_process(clean_env: dict[str, str]) -> None:
    script = (
        "from rollback_portal.instance.terminal import print_message, timed_step\n"
        "print_message('One')\nwith timed_step('Two'): print('still running')"
    )
    # Writing to a pipe with no reader fails, like writing to a closed terminal.
    read_fd, write_fd = os.pipe()
    os.close(read_fd)
    result = subprocess.run(
        [sys.executable, "-c", script], stdout=subprocess.PIPE, stderr=write_fd, env=clean_env, text=True
    )
    os.close(write_fd)
    assert (result.stdout, result.returncode) == ("still running\n", 0)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux signals children when their parent dies")
def test_children_do_not_outlive_a_killed_supervisor(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("small", data_dir, clean_env) as supervisor:
        for name in CHILD_NAMES:
            wait_until(lambda name=name: has_started(supervisor.data_dir, name))
        pids = [wait_for_pid(supervisor.data_dir, name) for name in CHILD_NAMES]
        supervisor.kill()
        for pid in pids:
            wait_until(lambda pid=pid: has_exited(pid), description=f"process {pid} to exit")


def test_next_start_kills_orphans(data_dir: Path, clean_env: dict[str, str]) -> None:
    data_paths = DataDir(data_dir)
    data_paths.create()
    with subprocess.Popen(["/bin/sleep", "1000"], start_new_session=True) as orphan:
        processes.write_pid_file(data_paths.run, "web", orphan.pid, (signal.SIGTERM, signal.SIGKILL))
        with SupervisorProcess("small", data_dir, clean_env) as supervisor:
            assert supervisor.startup_info["orphans"] == "web"
            assert orphan.wait(5) == -signal.SIGTERM


def test_reused_pid_is_not_killed(data_paths: DataDir) -> None:
    with subprocess.Popen(["/bin/sleep", "1000"]) as unrelated_process:
        processes.write_pid_file(data_paths.run, "web", unrelated_process.pid, (signal.SIGKILL,))
        pid_file = data_paths.run / "web.pid"
        # "birth" identifies when the process started; a different value means that the PID was reused.
        pid_file.write_text(pid_file.read_text().replace('"birth": "', '"birth": "another '))
        assert processes.kill_orphans(data_paths.run) == []
        assert unrelated_process.poll() is None
        unrelated_process.kill()


def test_startup_failure_includes_log_tail(data_paths: DataDir) -> None:
    failing_child = ChildSpec("web", ("/bin/sh", "-c", "echo 'no such settings' >&2; exit 3"), {})
    with Supervisor(data_paths) as supervisor:
        supervisor.start(failing_child)
        with pytest.raises(LauncherError) as exc_info:
            supervisor.wait_for("web", lambda: False, timeout=60, required_children=("web",))
    assert "web exited with code 3. All processes were stopped." in str(exc_info.value)
    assert "no such settings" in str(exc_info.value)


def test_command_error_is_reported_verbatim(data_paths: DataDir) -> None:
    failing_child = ChildSpec("prepare", ("/bin/sh", "-c", "echo 'CommandError: Not with these keys.' >&2; exit 1"), {})
    with Supervisor(data_paths) as supervisor, pytest.raises(LauncherError, match=r"^Not with these keys\.$"):
        supervisor.run_once(failing_child)


def test_full_disk_gives_clear_error(data_paths: DataDir) -> None:
    failing_child = ChildSpec(
        "prepare", ("/bin/sh", "-c", "echo 'OSError: [Errno 28] No space left on device'; exit 1"), {}
    )
    with (
        Supervisor(data_paths) as supervisor,
        pytest.raises(LauncherError, match=r"insufficient system resources.* was lost\. Free up resources"),
        translate_resource_errors(data_paths.root),
    ):
        supervisor.run_once(failing_child)


def test_readiness_wait_times_out(data_paths: DataDir) -> None:
    slow_child = ChildSpec("web", ("/bin/sh", "-c", "echo still loading; exec sleep 1000"), {"PATH": "/usr/bin:/bin"})
    with Supervisor(data_paths) as supervisor:
        supervisor.start(slow_child)
        with pytest.raises(LauncherError, match="timed out after 0s waiting for web"):
            supervisor.wait_for("web", lambda: False, timeout=0.3, required_children=("web",))


def test_readiness_wait_is_scaled_and_its_error_suggests_a_larger_scale(data_paths, monkeypatch):
    monkeypatch.setenv("PORTAL_TIMEOUT_SCALE", "5")
    with Supervisor(data_paths) as supervisor, pytest.raises(LauncherError, match=r"after 1s .*TIMEOUT_SCALE=15 "):
        supervisor.wait_for("web", lambda: False, timeout=0.2, required_children=())


def test_launcher_refuses_an_invalid_timeout_scale(data_paths, monkeypatch):
    monkeypatch.setenv("PORTAL_TIMEOUT_SCALE", "slow")
    with pytest.raises(LauncherError, match="PORTAL_TIMEOUT_SCALE"):
        Supervisor(data_paths)


def test_failure_after_an_early_return_is_reported_by_the_next_wait(data_paths: DataDir) -> None:
    with Supervisor(data_paths) as supervisor:
        supervisor.start(ChildSpec("prepare", ("/bin/sh", "-c", "read line; exit 3"), {}), held=True)
        supervisor.wait_for_exit("prepare", or_until=lambda: True)
        supervisor.release_held()
        with pytest.raises(LauncherError, match="code 3"):
            supervisor.wait_for_exit("prepare")


def test_run_once_waits_for_child(data_paths: DataDir) -> None:
    child = ChildSpec("prepare", ("/bin/sh", "-c", "echo done"), {}, output=data_paths.run / "output.txt")
    with Supervisor(data_paths) as supervisor:
        supervisor.run_once(child)
    assert (data_paths.run / "output.txt").read_text() == "done\n"


def test_large_log_is_rotated_at_start(data_paths: DataDir) -> None:
    (data_paths.log / "prepare.log").write_bytes(b"x" * (MAX_LOG_BYTES + 1))
    with Supervisor(data_paths) as supervisor:
        supervisor.run_once(ChildSpec("prepare", ("/bin/sh", "-c", "exit 0"), {}))
    assert (data_paths.log / "prepare.log").stat().st_size < 1000
    assert (data_paths.log / "prepare.log.1").stat().st_size > MAX_LOG_BYTES


def test_large_log_is_rotated_while_process_runs(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("small", data_dir, clean_env) as supervisor:
        web_log = supervisor.data_dir.log / "web.log"
        wait_until(lambda: has_started(supervisor.data_dir, "web"))
        old_pid = wait_for_pid(supervisor.data_dir, "web")
        with web_log.open("ab") as log:
            log.write(b"x" * (MAX_LOG_BYTES + 1))
            log.flush()
            os.kill(wait_for_pid(supervisor.data_dir, "worker"), signal.SIGKILL)  # wakes the supervisor
            wait_until(lambda: web_log.stat().st_size == 0)
            # The log was truncated in place, so an open file handle keeps working without a restart.
            log.write(b"more\n")
        assert web_log.read_text() == "more\n"
        assert web_log.with_suffix(".log.1").stat().st_size > MAX_LOG_BYTES
        assert wait_for_pid(supervisor.data_dir, "web") == old_pid


def build_gated_child(marker: Path, env: dict[str, str]) -> ChildSpec:
    """Return a child that creates `marker` once it has passed its start gate."""
    return ChildSpec("web", (sys.executable, "-c", GATED_SCRIPT, str(marker)), env)


def test_held_child_continues_only_when_released(data_paths: DataDir, clean_env: dict[str, str]) -> None:
    marker = data_paths.root / "passed"
    with Supervisor(data_paths) as supervisor:
        supervisor.start(build_gated_child(marker, clean_env), held=True)
        wait_until(lambda: has_started(data_paths, "web"))
        assert not marker.exists()
        supervisor.release_held()
        wait_until(marker.exists)


def test_held_child_is_stopped_without_passing_its_gate(data_paths: DataDir, clean_env: dict[str, str]) -> None:
    marker = data_paths.root / "passed"
    with Supervisor(data_paths) as supervisor:
        supervisor.start(build_gated_child(marker, clean_env), held=True)
        pid = wait_for_pid(data_paths, "web")
        wait_until(lambda: has_started(data_paths, "web"))
    assert has_exited(pid)
    assert not marker.exists()


def test_held_child_exits_if_the_launcher_dies(tmp_path: Path, clean_env: dict[str, str]) -> None:
    child = build_gated_child(tmp_path / "passed", {**clean_env, "PORTAL_START_HELD": "1"})
    result = subprocess.run(child.command, env=child.env, input=b"", capture_output=True)  # the pipe is closed
    assert result.returncode == 1
    assert not (tmp_path / "passed").exists()


def test_exit_of_held_child_is_reported_after_the_release(data_paths: DataDir) -> None:
    with Supervisor(data_paths) as supervisor:
        supervisor.start(ChildSpec("web", ("/bin/sh", "-c", "exit 3"), {}), held=True)
        wait_until(lambda: has_exited(wait_for_pid(data_paths, "web")))
        supervisor.release_held()
        with pytest.raises(LauncherError, match="web exited with code 3"):
            supervisor.wait_for("the portal", lambda: False, timeout=60, required_children=("web",))
