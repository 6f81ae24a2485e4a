"""Installs missing packages and bytecode, then runs the command. Run by path, before anything is installed."""

import contextlib
import fcntl
import hashlib
import json
import os
import re
import runpy
import shutil
import subprocess
import sys
import sysconfig
import time
from collections.abc import Callable, Iterator
from importlib.util import cache_from_source
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
LOCKS_DIR = ROOT / "locks"
VENV_DIR = ROOT / ".venv"
VENV_PYTHON = str(VENV_DIR / "bin" / "python")
LOG_FILE = VENV_DIR / "install.log"
INSTALLED_FILE = VENV_DIR / "installed.json"  # digests of the installed lock files
IN_PROGRESS_MARKER = VENV_DIR / "unfinished"  # a killed installer may leave a partial package
RUNTIME_LOCK, DEVELOPMENT_LOCK = "requirements.lock", "requirements-dev.lock"
INSTALLER_LOCK = "requirements-installer.lock"
LOCK_BY_COMMAND = {
    "demo": RUNTIME_LOCK,
    "up": RUNTIME_LOCK,
    "portal": RUNTIME_LOCK,
    "test": DEVELOPMENT_LOCK,
    "check": DEVELOPMENT_LOCK,
    "docs": DEVELOPMENT_LOCK,
    "test-compose": DEVELOPMENT_LOCK,
    "test-arm64": DEVELOPMENT_LOCK,
}
# The other commands are in rollback_portal.instance.commands.
MODULE_BY_COMMAND = {"test-compose": "tests.compose", "test-arm64": "tests.arm64"}
SOURCE_PACKAGES = ("apps", "rollback_portal")
# An installation may later run as a user who cannot write bytecode. The other commands compile packages on import.
PRECOMPILING_COMMANDS = ("up", "portal")
LOCK_OPTIONS = ("--require-hashes", "--no-deps")
PIP_ARGUMENTS = (
    "-m",
    "pip",
    "install",
    *LOCK_OPTIONS,
    "--no-input",
    "--disable-pip-version-check",
    "--progress-bar=off",
)
# Like pip, look for the pinned version in every index. The hashes rule out dependency confusion.
UV_ARGUMENTS = ("pip", "install", *LOCK_OPTIONS, "--no-config", "--system-certs", "--index-strategy=unsafe-best-match")
# Only pip's parser knows the precedence of its files and variables. If this private API changes, pip installs.
PIP_SETTINGS_SCRIPT = """
import json, os, sys
from pip._internal.commands import create_command
options, _ = create_command("install").parse_args([])
options.cert = options.cert or os.getenv("REQUESTS_CA_BUNDLE") or os.getenv("CURL_CA_BUNDLE")
options.no_binary, options.only_binary = options.format_control.no_binary, options.format_control.only_binary
print(json.dumps({name: getattr(options, name) for name in sys.argv[1:]}, default=list))
"""
PIP_LAUNCHER = '#!/bin/sh\nexec "$(dirname "$0")/python" -m pip "$@"\n'
URL_RE = re.compile(r"(https?://)(?:\S*@)?([^/?\s]*)\S*")  # captures the scheme and the host
PIP_FETCH_PATTERN = "(?:Collecting|Processing)"  # from an index, or from a directory
PROGRESS_INTERVAL_SECONDS = 5.0  # when stderr is not a terminal
MAX_ERROR_SUMMARY_LENGTH = 600
# Captures the package in each line where pip fetches one or finds it installed.
PIP_PACKAGE_RE = re.compile(
    rf"^(?:{PIP_FETCH_PATTERN}|Requirement already satisfied:) (.+?)(?: \(from .*)?$", re.MULTILINE
)


class InstallError(Exception):
    """Installation failed. The message is one sentence for the user."""


class PipSettings(NamedTuple):
    """The user's pip options that decide where packages come from. URLs may contain credentials."""

    index_url: str
    extra_index_urls: list[str]
    no_index: bool
    find_links: list[str]
    trusted_hosts: list[str]
    cert: str | None
    client_cert: str | None
    proxy: str | None
    timeout: float
    cache_dir: str | bool
    no_binary: list[str]
    only_binary: list[str]


def main(command: str, arguments: list[str]) -> None:
    """Install what `command` needs, then run it. Exits with status 1 and a short message on failure."""
    lock = LOCK_BY_COMMAND[command]
    was_installed = is_satisfied(lock)
    try:
        with _compiling_source():
            if not was_installed:
                ensure_installed(lock, precompile=command in PRECOMPILING_COMMANDS)
    except InstallError as error:
        sys.exit(f"bin/{command}: {error}")
    except KeyboardInterrupt:
        sys.exit("\nInstallation interrupted. It will restart on the next run.")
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
        os.execv(VENV_PYTHON, [VENV_PYTHON, "-m", module, *arguments])  # noqa: S606


def ensure_installed(lock: str, *, precompile: bool) -> None:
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
        started_at = time.monotonic()
        progress = Progress(_count_locked_packages(lock))
        LOG_FILE.unlink(missing_ok=True)
        if not _install_with_uv(lock, lock_fd, progress, precompile=precompile):
            print("  uv could not be used. Installing with pip, which is slower …", file=sys.stderr, flush=True)
            _install_with_pip(lock, lock_fd, progress)
        print(f"Installed in {time.monotonic() - started_at:.0f}s.", file=sys.stderr, flush=True)
        IN_PROGRESS_MARKER.unlink()
        _record_installed(lock)


@contextlib.contextmanager
def _compiling_source() -> Iterator[None]:
    """Compile the source while the block runs, on the first run in a writable checkout."""
    own_bytecode = Path(cache_from_source(__file__))  # Python does not write this when it runs the file as a script
    nearest_dir = next(directory for directory in own_bytecode.parents if directory.exists())
    if own_bytecode.exists() or not os.access(nearest_dir, os.W_OK):
        yield
        return
    # The result is ignored: a module that could not be compiled here is compiled, or reported, when it is imported.
    command = [sys.executable, "-m", "compileall", "-qq", *SOURCE_PACKAGES]
    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.DEVNULL):
        yield


def is_satisfied(lock: str) -> bool:
    """Return True if .venv satisfies `lock`. The development lock is a superset of the runtime lock."""
    try:
        installed_digests = json.loads(INSTALLED_FILE.read_text())
    except OSError, ValueError:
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
    version_check = "import sys; sys.exit(sys.version_info < (3, 14))"
    try:
        process = subprocess.run([VENV_PYTHON, "-c", version_check], env=_build_clean_env(), capture_output=True)
    except OSError:
        return False
    return process.returncode == 0


@contextlib.contextmanager
def _hold_install_lock() -> Iterator[int]:
    """Hold an exclusive lock on the checkout and yield its file descriptor.

    The directory itself is locked, so no lock file is left behind. The installer inherits the descriptor, so if this
    process is killed the lock is held until the installer exits.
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
    pip_wheel = _find_bundled_pip()
    process = subprocess.run(
        [base_python, "-m", "venv", "--clear", *(["--without-pip"] if pip_wheel else []), str(VENV_DIR)],
        env=_build_clean_env(),
        capture_output=True,
        text=True,
    )
    if process.returncode:
        output_lines = (process.stdout + process.stderr).strip().splitlines()
        last_line = output_lines[-1] if output_lines else "no error output"
        raise InstallError(f"could not create a virtual environment in {VENV_DIR}: {last_line}")
    if pip_wheel:  # ensurepip takes longer than uv needs for all other packages
        shutil.unpack_archive(pip_wheel, next(VENV_DIR.glob("lib/python*/site-packages")), "zip")
        for name in ("pip", "pip3"):
            (VENV_DIR / "bin" / name).touch(mode=0o777)
            (VENV_DIR / "bin" / name).write_text(PIP_LAUNCHER)


def _find_bundled_pip() -> Path | None:
    """Return the wheel that ensurepip would install. Linux distributions keep it outside the standard library."""
    directory = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    return max(Path(directory).glob("pip-*.whl"), default=None)


def _install_with_uv(lock: str, lock_fd: int, progress: "Progress", *, precompile: bool) -> bool:
    """Install uv with pip, then the lock file with uv. Return False if pip has to take over."""
    settings = _read_pip_settings()
    if settings is None or settings.no_binary:  # source builds may depend on more of pip's settings
        return False
    command = [VENV_PYTHON, *PIP_ARGUMENTS, "--quiet", "--only-binary=uv", "-r", str(LOCKS_DIR / INSTALLER_LOCK)]
    if _run_installer(command, _build_clean_env(), lock_fd, progress).returncode:
        return False
    command = [VENV_PYTHON, "-m", "uv", *UV_ARGUMENTS, "--python", VENV_PYTHON, "-r", str(LOCKS_DIR / lock)]
    command += [f"--only-binary={name}" for name in settings.only_binary]
    if settings.no_index:
        command.append("--no-index")
    if precompile:
        command.append("--compile-bytecode")
    packages_before = _list_installed_packages()
    if _run_installer(command, _build_uv_env(settings), lock_fd, progress).returncode == 0:
        return True
    for metadata_dir in _list_installed_packages() - packages_before:
        shutil.rmtree(metadata_dir)  # uv does not undo a partial installation, which pip would take to be complete
    return False


def _read_pip_settings() -> PipSettings | None:
    """Return pip's effective settings, or None if they cannot be read. pip reports invalid ones when it installs."""
    command = [VENV_PYTHON, "-P", "-c", PIP_SETTINGS_SCRIPT, *PipSettings._fields]
    process = subprocess.run(command, env=_build_clean_env(), capture_output=True, text=True)
    return None if process.returncode else PipSettings(**json.loads(process.stdout.splitlines()[-1]))


def _build_uv_env(settings: PipSettings) -> dict[str, str]:
    """Translate pip's settings to variables, because arguments would show credentials in the process list.

    The caller's uv settings are dropped, so that both installers use the same sources.
    """
    env = {
        name: value
        for name, value in _build_clean_env().items()
        if not name.startswith("UV_") or name == "UV_CACHE_DIR"
    }
    translated = {
        "UV_DEFAULT_INDEX": settings.index_url,
        "UV_INDEX": " ".join(settings.extra_index_urls),
        "UV_FIND_LINKS": ",".join(map(os.path.expanduser, settings.find_links)),
        "UV_INSECURE_HOST": " ".join(settings.trusted_hosts),
        "UV_HTTP_TIMEOUT": str(round(settings.timeout)),
        "UV_NO_CACHE": None if settings.cache_dir else "1",
        "SSL_CERT_FILE": settings.cert,
        "SSL_CLIENT_CERT": settings.client_cert,
        **dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), settings.proxy),
    }
    return env | {name: value for name, value in translated.items() if value}


def _install_with_pip(lock: str, lock_fd: int, progress: "Progress") -> None:
    """Install the lock file. Raises InstallError if pip fails."""
    command = [VENV_PYTHON, *PIP_ARGUMENTS, "-r", str(LOCKS_DIR / lock)]
    pip = _run_installer(command, _build_clean_env(), lock_fd, progress)
    if pip.returncode:
        IN_PROGRESS_MARKER.unlink()  # pip has undone its own changes, so .venv need not be recreated
        raise InstallError(_describe_failure(pip.stdout, LOG_FILE))


def _run_installer(
    command: list[str], env: dict[str, str], lock_fd: int, progress: "Progress"
) -> subprocess.CompletedProcess[str]:
    """Run pip or uv, showing progress and appending its output to the log. It inherits `lock_fd`."""
    LOG_FILE.touch(mode=0o600)  # the installers mask passwords, but not a token in a URL's path
    output = ""
    with LOG_FILE.open("a") as log, LOG_FILE.open(errors="replace") as reader:
        reader.seek(0, os.SEEK_END)
        process = subprocess.Popen(command, env=env, stdout=log, stderr=subprocess.STDOUT, pass_fds=(lock_fd,))
        try:
            while process.returncode is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(0.5)
                output += reader.read()
                progress.show(output, len(_list_installed_packages()))
        finally:
            if process.poll() is None:
                process.terminate()
                process.wait()
    progress.clear()
    return subprocess.CompletedProcess(command, process.returncode, output)


def _count_locked_packages(lock: str) -> int:
    return len(re.findall(r"^[\w.-]+==", (LOCKS_DIR / lock).read_text(), re.MULTILINE))


def _list_installed_packages() -> set[Path]:
    return set(VENV_DIR.glob("lib/python*/site-packages/*.dist-info"))


def _describe_failure(log: str, path: Path) -> str:
    """Return a message with pip's ERROR lines or, if there are none, the last three lines of its log."""
    log = URL_RE.sub(r"\1\2", log)  # any other part of a URL may be a credential
    errors = [line for line in log.splitlines() if line.startswith("ERROR")]
    if not errors:
        errors = log.strip().splitlines()[-3:]
    summary = " ".join(errors)[:MAX_ERROR_SUMMARY_LENGTH] or "pip produced no error output"
    return f"package installation failed and will be retried on the next run. See {path} for the full log.\n{summary}"


def _build_clean_env() -> dict[str, str]:
    """Return the caller's environment, including pip's settings, without variables that redirect the install."""
    excluded = {"PYTHONPATH", "PYTHONHOME", "PIP_TARGET", "PIP_PREFIX", "__PYVENV_LAUNCHER__"}
    excluded.add("PYTHONDONTWRITEBYTECODE")  # pip itself is compiled on import
    inherited = {name: value for name, value in os.environ.items() if name not in excluded}
    return {**inherited, "PIP_USER": "0", "PYTHONUNBUFFERED": "1"}


class Progress:
    """Shows progress: one updating line on a terminal, otherwise a new line every few seconds."""

    def __init__(self, total: int, now: Callable[[], float] = time.monotonic) -> None:
        self._total = total
        self._now = now
        self._started_at = self._printed_at = now()
        self._initial_count = len(_list_installed_packages())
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
        else:  # uv reports no counts until it has finished
            self._print_status("installing")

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
