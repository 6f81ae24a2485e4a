"""The launcher's terminal output: error messages and one progress line per step."""

import contextlib
import errno
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

from rollback_portal.distribution import format_command


def describe_restore() -> str:
    """Return the remedy for a lost essential file."""
    return f"To recover from a backup, run `{format_command('portal restore FILE')}` with a new --data-dir."


class LauncherError(Exception):
    """An error that the user can act on. Only the message is shown, without a traceback."""


class StopRequestedError(Exception):
    """A stop signal arrived during startup."""


RESOURCE_ERRNOS = {
    *(errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO),  # disk
    *(errno.ENOMEM, errno.EAGAIN, errno.EMFILE, errno.ENFILE),  # memory, processes, file descriptors
}


@contextlib.contextmanager
def translate_resource_errors(data_path: Path) -> Iterator[None]:
    """Convert an OSError caused by resource exhaustion into a LauncherError that names `data_path`."""
    try:
        yield
    except OSError as error:
        if error.errno not in RESOURCE_ERRNOS:
            raise
        raise LauncherError(
            f"insufficient system resources ({error.strerror}). All processes were stopped, and no data in "
            f"{data_path} was lost. Free up resources and try again."
        ) from None


def exit_with_error(command: str, error: LauncherError) -> NoReturn:
    """Print the error and exit with status 1."""
    print_message(f"{format_command(command)}: {error}")
    raise SystemExit(1)


def print_message(text: str = "", end: str = "\n") -> None:
    """Print a line to stderr; stdout is reserved for machine-readable output.

    Write errors (a closed terminal, a dead `| tee`) are ignored, so the instance keeps running.
    """
    with contextlib.suppress(OSError):
        print(text, end=end, file=sys.stderr, flush=True)


@contextlib.contextmanager
def timed_step(description: str) -> Iterator[None]:
    """Print what the block does, then how many seconds it took."""
    started_at = time.monotonic()
    print_message(f"  {description} …", end="")
    try:
        yield
    except BaseException:
        print_message()
        raise
    print_message(f" {time.monotonic() - started_at:.1f}s")
