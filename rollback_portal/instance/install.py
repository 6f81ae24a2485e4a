"""Installs missing packages and bytecode, then runs the command. Run by path, before anything is installed."""

import contextlib
import fcntl
import hashlib
import json
import os
import re
import runpy
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from importlib.util import cache_from_source
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LOCKS_DIR = ROOT / "locks"
VENV_DIR = ROOT / ".venv"
INSTALLED_FILE = VENV_DIR / "installed.json"  # digests of the installed lock files
IN_PROGRESS_MARKER = VENV_DIR / "unfinished"  # a killed pip may leave a partial package
RUNTIME_LOCK, DEVELOPMENT_LOCK = "requirements.lock", "requirements-dev.lock"
LOCK_BY_COMMAND = {
    "demo": RUNTIME_LOCK,
    "up": RUNTIME_LOCK,
    "portal": RUNTIME_LOCK,
    "test": DEVELOPMENT_LOCK,
    "check": DEVELOPMENT_LOCK,
    "docs": DEVELOPMENT_LOCK,
    "test-compose": DEVELOPMENT_LOCK,
}
MODULE_BY_COMMAND = {"test-compose": "tests.compose"}  # the others are in rollback_portal.instance.commands
SOURCE_PACKAGES = ("apps", "rollback_portal")
PIP_ARGUMENTS = ("-m", "pip", "install", "--require-hashes", "--no-deps", "--no-input", "--disable-pip-version-check")
PIP_FETCH_PATTERN = "(?:Collecting|Processing)"  # from an index, or from a directory
PROGRESS_INTERVAL_SECONDS = 5.0  # when stderr is not a terminal
MAX_ERROR_SUMMARY_LENGTH = 600
# Captures the package in each line where pip fetches one or finds it installed.
PIP_PACKAGE_RE = re.compile(
    rf"^(?:{PIP_FETCH_PATTERN}|Requirement already satisfied:) (.+?)(?: \(from .*)?$", re.MULTILINE
)


class InstallError(Exception):
    """Installation failed. The message is one sentence for the user."""


def main(command: str, arguments: list[str]) -> None:
    """Install what `command` needs, then run it. Exits with status 1 and a short message on failure."""
    lock = LOCK_BY_COMMAND[command]
    was_installed = is_satisfied(lock)
    try:
        if not was_installed:
            ensure_installed(lock)
        ensure_compiled()
    except InstallError as error:
        sys.exit(f"bin/{command}: {error}")
    except KeyboardInterrupt:
        sys.exit("\nInstallation interrupted. It will restart on the next run.")
    python = str(VENV_DIR / "bin" / "python")
    os.environ["PORTAL_CALLED_FROM"] = _get_working_directory()
    os.chdir(ROOT)
    # Let Python replace the bytecode of a module that changes. Otherwise every process would compile it again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    module = MODULE_BY_COMMAND.get(command, f"rollback_portal.instance.commands.{command}")
    if command == "portal" and was_installed and _is_running_in_venv():
        # A management command is short, so it gains noticeably from not starting another interpreter.
        sys.path[0] = str(ROOT)  # in place of this script's directory
        sys.argv[1:] = arguments
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    else:
        os.execv(python, [python, "-m", module, *arguments])  # noqa: S606


def ensure_installed(lock: str) -> None:
    """Install the lock file `lock` into .venv unless it is already satisfied. Concurrent starts take turns."""
    if is_satisfied(lock):
        return
    with _hold_install_lock() as lock_fd:
        if is_satisfied(lock):
            return
        was_interrupted = IN_PROGRESS_MARKER.exists()
        if was_interrupted or not _is_venv_usable():
            _create_venv()
        INSTALLED_FILE.unlink(missing_ok=True)
        IN_PROGRESS_MARKER.touch()
        _run_pip(lock, lock_fd)
        IN_PROGRESS_MARKER.unlink()
        _record_installed(lock)


def ensure_compiled() -> None:
    """Compile the source on the first run in a writable checkout, as pip does for the packages that it installs."""
    own_bytecode = Path(cache_from_source(__file__))  # Python does not write this when it runs the file as a script
    if own_bytecode.exists():
        return
    nearest_dir = next(directory for directory in own_bytecode.parents if directory.exists())
    if not os.access(nearest_dir, os.W_OK):
        return
    # The result is ignored: a module that could not be compiled here is compiled, or reported, when it is imported.
    subprocess.run([sys.executable, "-m", "compileall", "-qq", "-j0", *SOURCE_PACKAGES], cwd=ROOT, capture_output=True)


def is_satisfied(lock: str) -> bool:
    """Return True if .venv satisfies `lock`. The development lock is a superset of the runtime lock."""
    try:
        installed_digests = json.loads(INSTALLED_FILE.read_text())
    except (OSError, ValueError):
        return False
    sufficient_locks = {lock, DEVELOPMENT_LOCK}
    is_installed = any(installed_digests.get(name) == _hash_lock_file(name) for name in sufficient_locks)
    return is_installed and _is_venv_usable()


def _hash_lock_file(lock: str) -> str:
    return hashlib.sha256((LOCKS_DIR / lock).read_bytes()).hexdigest()


def _record_installed(lock: str) -> None:
    temp_path = INSTALLED_FILE.with_suffix(".new")
    temp_path.write_text(json.dumps({lock: _hash_lock_file(lock)}) + "\n")
    temp_path.replace(INSTALLED_FILE)


def _is_running_in_venv() -> bool:
    return Path(sys.prefix).resolve() == VENV_DIR.resolve()


def _is_venv_usable() -> bool:
    """Return True if .venv has a working, recent enough Python. Removing the base interpreter breaks it."""
    if _is_running_in_venv():
        return True
    version_check = "import sys; sys.exit(sys.version_info < (3, 11))"
    try:
        process = subprocess.run(
            [VENV_DIR / "bin" / "python", "-c", version_check], env=_build_clean_env(), capture_output=True
        )
    except OSError:
        return False
    return process.returncode == 0


@contextlib.contextmanager
def _hold_install_lock() -> Iterator[int]:
    """Hold an exclusive lock on the checkout and yield its file descriptor.

    The directory itself is locked, so no lock file is left behind. pip inherits the descriptor, so if this process is
    killed the lock is held until pip exits.
    """
    if not os.access(ROOT, os.W_OK):
        raise InstallError(f"cannot create .venv: {ROOT} is not writable. Nothing was changed.")
    directory_fd = os.open(ROOT, os.O_RDONLY)
    try:
        try:
            fcntl.flock(directory_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print("Waiting for another process to finish installing into .venv …", file=sys.stderr, flush=True)
            fcntl.flock(directory_fd, fcntl.LOCK_EX)
        yield directory_fd
    finally:
        os.close(directory_fd)


def _create_venv() -> None:
    python_version = sys.version.split()[0]
    print(f"Creating .venv with Python {python_version} …", file=sys.stderr, flush=True)
    base_python = getattr(sys, "_base_executable", sys.executable)  # not the one in .venv, which is cleared
    process = subprocess.run(
        [base_python, "-m", "venv", "--clear", str(VENV_DIR)],
        env=_build_clean_env(),
        capture_output=True,
        text=True,
    )
    if process.returncode:
        output_lines = (process.stdout + process.stderr).strip().splitlines()
        last_line = output_lines[-1] if output_lines else "no error output"
        raise InstallError(f"could not create a virtual environment in {VENV_DIR}: {last_line}")


def _run_pip(requirements_file: str, lock_fd: int) -> None:
    """Install the requirements, showing progress. Raises InstallError if pip fails.

    pip inherits `lock_fd`, so that concurrent installs stay locked out until it exits.
    """
    python = str(VENV_DIR / "bin" / "python")
    command = [python, *PIP_ARGUMENTS, "--progress-bar", "off", "-r", str(LOCKS_DIR / requirements_file)]
    log_path = VENV_DIR / "install.log"
    started_at = time.monotonic()
    progress = Progress(_count_locked_packages(requirements_file))
    with log_path.open("w+") as log:
        pip = subprocess.Popen(
            command, env=_build_clean_env(), stdout=log, stderr=subprocess.STDOUT, pass_fds=(lock_fd,)
        )
        try:
            while pip.poll() is None:
                progress.show(log_path.read_text(errors="replace"), _count_installed_packages())
                with contextlib.suppress(subprocess.TimeoutExpired):
                    pip.wait(0.5)
        finally:
            if pip.poll() is None:
                pip.terminate()
                pip.wait()
    progress.clear()
    if pip.returncode:
        IN_PROGRESS_MARKER.unlink()  # pip has undone its own changes, so .venv need not be recreated
        raise InstallError(_describe_failure(log_path.read_text(errors="replace"), log_path))
    print(f"Installed in {time.monotonic() - started_at:.0f}s.", file=sys.stderr, flush=True)


def _count_locked_packages(lock: str) -> int:
    return len(re.findall(r"^[\w.-]+==", (LOCKS_DIR / lock).read_text(), re.MULTILINE))


def _count_installed_packages() -> int:
    return sum(1 for _ in VENV_DIR.glob("lib/python*/site-packages/*.dist-info"))


def _describe_failure(log: str, path: Path) -> str:
    """Return a message with pip's ERROR lines or, if there are none, the last three lines of its log."""
    errors = [line for line in log.splitlines() if line.startswith("ERROR")]
    if not errors:
        errors = log.strip().splitlines()[-3:]
    summary = " ".join(errors)[:MAX_ERROR_SUMMARY_LENGTH] or "pip produced no error output"
    return (
        f"package installation failed and will be retried on the next run. See {path} for the full pip log.\n{summary}"
    )


def _build_clean_env() -> dict[str, str]:
    """Return the caller's environment, including pip's settings, without variables that redirect the install."""
    excluded = {"PYTHONPATH", "PYTHONHOME", "PIP_TARGET", "PIP_PREFIX", "__PYVENV_LAUNCHER__"}
    inherited = {name: value for name, value in os.environ.items() if name not in excluded}
    return {**inherited, "PIP_USER": "0", "PYTHONUNBUFFERED": "1"}


class Progress:
    """Shows pip's progress: one updating line on a terminal, otherwise a new line every few seconds."""

    def __init__(self, total: int, now: Callable[[], float] = time.monotonic) -> None:
        self._total = total
        self._now = now
        self._started_at = self._printed_at = now()
        self._initial_count = _count_installed_packages()
        print(f"Installing dependencies into .venv ({total} packages) …", file=sys.stderr, flush=True)

    def show(self, log: str, installed_count: int) -> None:
        """Print the progress, derived from pip's output and the number of packages in .venv."""
        packages = PIP_PACKAGE_RE.findall(log)
        if "Installing collected packages" in log:
            fetched_count = len(re.findall(rf"^{PIP_FETCH_PATTERN} ", log, re.MULTILINE))
            added_count = max(installed_count - self._initial_count, 0)
            unpacked_count = min(added_count, fetched_count)
            self._print_status(f"unpacking {unpacked_count} of {fetched_count}")
        elif packages:
            ignored_count = len(re.findall(r"^Ignoring ", log, re.MULTILINE))  # packages for other platforms
            total = self._total - ignored_count
            current_package = Path(packages[-1]).name
            self._print_status(f"fetching {len(packages)} of {total} ({current_package})")

    def _print_status(self, status: str) -> None:
        elapsed_seconds = self._now() - self._started_at
        line = f"  {status}, {elapsed_seconds:.0f}s"
        if sys.stderr.isatty():
            print(f"\r\033[K{line}", end="", file=sys.stderr, flush=True)  # overwrites the current line
        elif self._now() - self._printed_at >= PROGRESS_INTERVAL_SECONDS:
            self._printed_at = self._now()
            print(line, file=sys.stderr, flush=True)

    def clear(self) -> None:
        """Clear the progress line on a terminal."""
        if sys.stderr.isatty():
            print("\r\033[K", end="", file=sys.stderr, flush=True)


def _get_working_directory() -> str:
    try:
        return os.getcwd()
    except FileNotFoundError:
        return str(ROOT)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
