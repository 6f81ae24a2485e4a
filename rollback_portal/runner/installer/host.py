"""The server's paths and programs, and the manifest of what `install` has created on it."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import pwd
import shutil
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

from rollback_portal.runner.compose.project import DOCKER_CONFIG_DIRECTORY
from rollback_portal.runner.config.tables import BASE_ENVIRONMENT
from rollback_portal.runner.system.state import IDENTITY_FILE
from rollback_portal.stored_json import parse_stored

USER = "rollback-runner"
SERVICE = "rollback-portal-runner"
SEARCH_PATH = BASE_ENVIRONMENT["PATH"] + ":/usr/sbin:/sbin"


class InstallError(Exception):
    """An installation cannot continue. The message says what to do next."""


class Host:
    """The server. `root` is the prefix of every installed path."""

    def __init__(self, root: Path = Path("/")) -> None:
        self.root = root
        self.executable = root / "usr/local/bin/runner.pyz"
        self.config_directory = root / "etc/rollback-portal"
        self.config = self.config_directory / "runner.toml"
        self.environment_file = self.config_directory / "runner.env"
        self.docker_config = root / DOCKER_CONFIG_DIRECTORY.removeprefix("/") / "config.json"
        self.manifest = self.config_directory / "runner-install.json"
        self.state_directory = root / "var/lib" / SERVICE
        self.unit = root / f"etc/systemd/system/{SERVICE}.service"
        self.drop_in = root / f"etc/systemd/system/{SERVICE}.service.d/10-install.conf"
        self.runtime_directory = root / "run"
        self.runtime_units = root / "run/systemd/system"

    @property
    def is_root(self) -> bool:
        return os.geteuid() == 0

    @property
    def is_enrolled(self) -> bool:
        return os.path.lexists(self.state_directory / IDENTITY_FILE)

    def require_root_and_systemd(self, advice_without_systemd: str) -> None:
        """Raise InstallError unless this process can manage system services."""
        if not self.runtime_units.is_dir():
            raise InstallError(f"This machine is not running systemd. Nothing was changed. {advice_without_systemd}")
        if not self.is_root:
            raise InstallError("This command needs root. Run it again with sudo.")

    @contextmanager
    def lock(self) -> Iterator[None]:
        """Exclude other installers. Raises InstallError."""
        descriptor = os.open(self.runtime_directory / f"{SERVICE}-install.lock", os.O_RDWR | os.O_CREAT, 0o600)
        with open(descriptor) as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise InstallError("Another installation is in progress. Wait for it to finish.") from None
            yield

    def find_user(self) -> pwd.struct_passwd | None:
        """Return the runner's account, if it exists."""
        try:
            return pwd.getpwnam(USER)
        except KeyError:
            return None

    def find_program(self, name: str) -> str | None:
        """Return the path of a system program, ignoring the caller's PATH."""
        return shutil.which(name, path=SEARCH_PATH)

    def run(self, program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run a system program and capture its output. Raises InstallError if it is not installed."""
        executable = self.find_program(program)
        if executable is None:
            raise InstallError(f"{program} is not installed in {SEARCH_PATH}.")
        return subprocess.run(
            [executable, *arguments],
            cwd="/",
            env={**BASE_ENVIRONMENT, "PATH": SEARCH_PATH},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
        )

    def run_checked(self, program: str, *arguments: str) -> str:
        """Run a system program and return its output. Raises InstallError if it fails."""
        result = self.run(program, *arguments)
        if result.returncode != 0:
            command = " ".join([program, *arguments])
            raise InstallError(f"“{command}” exited with code {result.returncode}. {result.stderr.strip()}")
        return result.stdout


@dataclass
class Manifest:
    """What `install` created, and therefore what `uninstall` removes, with the options that later runs keep."""

    created_user: bool = False
    created_state_directory: bool = False
    created_directories: list[str] = field(default_factory=list)
    file_hashes: dict[str, str] = field(default_factory=dict)
    used_token_hash: str = ""
    portal_hash: str = ""
    writable_paths: list[str] = field(default_factory=list)
    allows_sudo: bool = False

    @classmethod
    def load(cls, host: Host) -> Manifest:
        """Return the stored manifest, or an empty one. Raises InstallError."""
        try:
            return parse_stored(cls, json.loads(host.manifest.read_bytes()))
        except FileNotFoundError:
            return cls()
        except (ValueError, TypeError):
            raise InstallError(f"{host.manifest} is damaged, or was written by a newer runner.") from None

    def save(self, host: Host) -> None:
        self.create_directory(host.config_directory)
        replace_file(host.manifest, json.dumps(asdict(self), indent=2).encode(), 0o600)

    def create_directory(self, directory: Path) -> None:
        """Create and record the directory and its missing parents."""
        if directory.exists():
            return
        self.create_directory(directory.parent)
        directory.mkdir()
        directory.chmod(0o755)  # whatever root's umask is
        self.created_directories.append(str(directory))

    def owns(self, path: Path) -> bool:
        """Return whether the file is absent or exactly as `install` wrote it, so that no edit can be lost."""
        return not path.exists() or self.file_hashes.get(str(path)) == compute_hash(path.read_bytes())


def compute_hash(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def read_regular_file(path: Path) -> bytes:
    """Read a file that may be in a directory to which the runner can write. Raises InstallError or OSError."""
    if not stat.S_ISREG(path.lstat().st_mode):
        raise InstallError(f"{path} must be a regular file, not a link or a directory.")
    with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        return file.read()


def replace_file(path: Path, content: bytes, mode: int, group_id: int = -1) -> None:
    """Write a file atomically. A link at `path` is replaced, not followed."""
    with tempfile.TemporaryDirectory(dir=path.parent) as directory:
        staged = Path(directory) / path.name
        with staged.open("xb") as file:
            file.write(content)
            file.flush()
            os.fchown(file.fileno(), -1, group_id)
            os.fchmod(file.fileno(), mode)
            os.fsync(file.fileno())
        staged.replace(path)
