"""The data directory: its layout, its marker file and the lock that limits it to one instance at a time."""

import contextlib
import errno
import fcntl
import hashlib
import json
import os
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from rollback_portal import distribution
from rollback_portal.instance.privileges import is_copied_link
from rollback_portal.instance.terminal import LauncherError

ROOT = distribution.ROOT
MARKER_FILE = ".rollback-portal"
LOCK_WAIT_SECONDS = 30.0  # for a management command on the same directory


class DataDirInUseError(LauncherError):
    """Another command, described by `holder`, has locked the data directory."""

    def __init__(self, message: str, holder: str) -> None:
        super().__init__(message)
        self.holder = holder


class DataDir:
    """The paths inside one data directory."""

    def __init__(self, data: Path) -> None:
        """Define the path of each file and subdirectory, without creating any."""
        self.root = data
        self.lock = data / "lock"
        self.keys = data / "keys"
        self.anchor_key = data / "anchor-key"
        self.anchors = data / "anchors" / "record.jsonl"  # unless ANCHOR_FILE is set
        self.environment = data / "instance.env"
        self.prepared = data / "prepared.json"  # fingerprint of the last `prepare` run
        self.sign_ins = data / "demo-sign-ins.txt"
        self.demo_password = data / "demo-password"
        self.was_set_up = data / "was-set-up"  # marks that the first administrator exists
        self.listen_address = data / "door.json"  # the web server's host and port
        self.databases = data / "databases"
        self.simulators = data / "simulators"
        self.runner = data / "runner"  # the demo runner's configuration and state
        self.log = data / "log"
        self.run = data / "run"

    @property
    def instance_id(self) -> str:
        """A short id derived from the path, used in cookie and process names."""
        return hashlib.sha256(str(self.root).encode()).hexdigest()[:8]

    @property
    def location_description(self) -> str:
        """The directories that a backup must include, formatted for display."""
        return f"{self.root} and {self.databases.resolve()}" if self.databases.is_symlink() else str(self.root)

    @property
    def is_initialised(self) -> bool:
        """Whether this is a data directory, by its marker or else its layout. No other is ever emptied or adopted."""
        layout = (self.keys, self.simulators, self.log, self.run)
        return (self.root / MARKER_FILE).exists() or all(path.exists() for path in layout)

    def create(self) -> None:
        """Create the directory and its subdirectories. Raises LauncherError if it is unwritable or not ours."""
        try:
            self._claim()
            for directory in (self.simulators, self.log, self.run):
                directory.mkdir(mode=0o700, exist_ok=True)
            tempfile.TemporaryFile(dir=self.root).close()  # unnamed, because other commands may be probing too
        except OSError as error:
            raise LauncherError(
                f"cannot write to the data directory {self.root} ({error.strerror}). Nothing was started. Fix "
                "its permissions or choose another with --data-dir."
            ) from None

    def _claim(self) -> None:
        """Create the directory and its marker file. Raises LauncherError if it already holds unrelated files."""
        if not self.root.exists():
            self.root.mkdir(parents=True, exist_ok=True)
            # Under root the databases run as another user, who needs to traverse the directory but not list it.
            self.root.chmod(0o711 if os.geteuid() == 0 else 0o700)
        if (self.root / MARKER_FILE).exists():
            return
        # The keys file is allowed, because an operator may copy it from another machine before the first start.
        has_other_files = any(entry != self.keys for entry in self.root.iterdir())
        if has_other_files and not self.is_initialised:  # another command may have just claimed it
            raise LauncherError(
                f"{self.root} is not empty and is not a Rollback Portal data directory. Nothing was started. "
                "Specify a new or empty directory with --data-dir."
            )
        (self.root / MARKER_FILE).write_text(
            "Rollback Portal data directory. Stop the portal before copying or deleting it.\n"
        )

    def delete_contents(self) -> None:
        """Delete everything except the lock file and the marker file."""
        for entry in self.root.iterdir():
            if entry.name in (MARKER_FILE, self.lock.name):
                continue
            if entry.is_symlink():
                # In a copy of a data directory, the link still points to the original's files, which must stay.
                if not is_copied_link(entry):
                    shutil.rmtree(entry.resolve(), ignore_errors=True)
                entry.unlink()
            elif entry.is_dir():
                shutil.rmtree(entry)
            else:
                entry.unlink()

    @contextlib.contextmanager
    def locked(self, command: str) -> Iterator[None]:
        """Lock the directory for `command`. Raises DataDirInUseError if another command holds the lock.

        Waits for a management command to finish, but not for a server or a test run. The kernel releases the lock when
        its holder exits, so a killed process leaves no stale lock.
        """
        with self.lock.open("a+") as lock_file, contextlib.ExitStack() as cleanup:
            # The directory's lock survives the deletion of the file, which is all that earlier versions lock.
            directory_fd = os.open(self.root, os.O_RDONLY)
            cleanup.callback(os.close, directory_fd)
            deadline = time.monotonic() + LOCK_WAIT_SECONDS
            while not (_try_lock(lock_file.fileno()) and _try_lock(directory_fd)):
                is_management_command = self._read_lock_field("command") == "portal"
                if not is_management_command or time.monotonic() > deadline:
                    raise self._build_in_use_error()
                time.sleep(0.05)  # flock has no timeout
            lock_file.truncate(0)
            holder = json.dumps({"command": command, "pid": os.getpid()})
            with contextlib.suppress(OSError):  # on a full disk the holder is not recorded, but the lock still works
                os.write(lock_file.fileno(), holder.encode())
            try:
                yield
            finally:
                lock_file.truncate(0)

    def _build_in_use_error(self) -> DataDirInUseError:
        holder = self.describe_lock_holder()
        return DataDirInUseError(
            f"the data directory {self.root} is in use by {holder}. Nothing was started. Stop that process, "
            "or use a different --data-dir and --port.",
            holder,
        )

    def describe_lock_holder(self) -> str:
        command = self._read_lock_field("command")
        pid = self._read_lock_field("pid")
        return f"{distribution.format_command(command)} (process {pid})" if command else "another command"

    def _read_lock_field(self, field_name: str) -> str:
        """Return the lock holder's `command` or `pid`, or an empty string if it was not recorded."""
        try:
            return str(json.loads(self.lock.read_text())[field_name])
        except OSError, ValueError, KeyError:
            return ""


def _try_lock(fd: int) -> bool:
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    except OSError as error:
        if error.errno != errno.EBADF:  # NFS locks only what is open for writing, which a directory cannot be
            raise
    return True
