"""Builds and installs the wheel, and runs the installed command. Shared with bin/test-arm64."""

import contextlib
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from hatchling.builders.wheel import WheelBuilder

from rollback_portal.instance import install
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.processes import build_parent_death_hook
from rollback_portal.instance.terminal import LauncherError
from tests.compose.shell import run

LAST_STARTUP_LINE = "Press Ctrl-C to stop."


def build_wheel(directory: Path) -> Path:
    (wheel,) = WheelBuilder(str(ROOT)).build(directory=str(directory), versions=["standard"])
    return Path(wheel)


def install_wheel(wheel: Path, *uv_options: str | Path) -> None:
    """Install the wheel and its dependencies, without compiling any, from the index that pip is configured to use."""
    pip_settings = install._read_pip_settings()
    env = install._build_uv_env(pip_settings) if pip_settings else None
    uv_install = [sys.executable, "-m", "uv", "pip", "install", "--no-config", "--system-certs"]
    # Like pip, look for each version in every index. uv verifies the lock file's hashes.
    uv_install += ["--index-strategy=unsafe-best-match", f"--constraint={ROOT / 'locks/requirements.lock'}"]
    run([*uv_install, "--only-binary=:all:", "--reinstall-package=rollback-portal", *uv_options, wheel], env=env)


@contextlib.contextmanager
def running_launcher(command: Sequence[str | Path], env: dict[str, str], *, timeout: float) -> Iterator[str]:
    """Run `rollback-portal up` or `demo`, echo its output, and yield that output once the portal has started.

    Raises LauncherError if it exits first, takes more than `timeout` seconds to start, or fails to stop.
    """
    with subprocess.Popen(
        command,
        env=env,
        cwd="/",  # not the checkout, from which Python could import the source
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        preexec_fn=build_parent_death_hook(signal.SIGTERM),
    ) as process:
        timer = threading.Timer(timeout, process.terminate)
        timer.start()
        try:
            output = _read_startup_output(process)
            timer.cancel()
            yield output
        finally:
            timer.cancel()
            process.terminate()
            print(process.stdout.read(), end="", flush=True)
    if process.returncode:
        raise LauncherError(f"the portal exited with {process.returncode} when it was stopped.")


def _read_startup_output(process: subprocess.Popen[str]) -> str:
    output = ""
    for line in process.stdout:
        output += line
        if not line.startswith("Password") and "/set-up/" not in line:  # these sign a user in
            print(line, end="", flush=True)
        if line.startswith(LAST_STARTUP_LINE):
            return output
    raise LauncherError("the portal failed or took too long to start. See its output above.")
