"""The privileges of the runner's user: Linux capabilities that only Compose jobs may use."""

from __future__ import annotations

import ctypes
import os
import pwd
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from enum import IntEnum

from rollback_portal.runner.protocol import JobKind

# From linux/prctl.h, linux/securebits.h and linux/capability.h.
PR_SET_SECUREBITS = 28
PR_CAP_AMBIENT = 47
PR_CAP_AMBIENT_RAISE = 2
SECBIT_NO_SETUID_FIXUP = 1 << 2
CAPABILITY_VERSION_3 = 0x20080522


class FileCapability(IntEnum):
    """The capabilities with which a runner uses Docker, and edits a project's files without taking them over."""

    CAP_CHOWN = 0
    CAP_DAC_OVERRIDE = 1


FILE_CAPABILITY_MASK = sum(1 << capability for capability in FileCapability)


def switch_user(uid: int, gid: int, *, keep_file_access: bool) -> None:
    """Give up root permanently. With `keep_file_access`, this process and its children keep each FileCapability.

    Call it before starting a thread. Raises OSError.
    """
    try:
        groups = os.getgrouplist(pwd.getpwuid(uid).pw_name, gid)
    except KeyError:  # a user without a name, as in many containers
        groups = [gid]
    if keep_file_access:
        _call_prctl(PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP)
    os.setgroups(groups)
    os.setgid(gid)
    os.setuid(uid)
    if keep_file_access:
        _keep_only_file_capabilities()


def limit_file_access(kind: JobKind) -> AbstractContextManager[None]:
    """Suspend the capabilities, unless the work is for a Compose target."""
    return nullcontext() if kind == JobKind.COMPOSE else suspend_file_access()


@contextmanager
def suspend_file_access() -> Iterator[None]:
    """Suspend CAP_CHOWN and CAP_DAC_OVERRIDE, which bypass file permissions, in this thread and its child processes.

    Use it for every change in the state directory, where a job could plant a symlink to a file that it cannot write.
    """
    if not has_only_file_capabilities():  # the runner has none, or is root, or an administrator has changed them
        yield
        return
    _set_capabilities(active_mask=0)  # also clears the ambient set
    try:
        yield
    finally:
        _keep_only_file_capabilities()


def has_only_file_capabilities() -> bool:
    """Return whether this thread's effective Linux capabilities are exactly CAP_CHOWN and CAP_DAC_OVERRIDE."""
    if sys.platform != "linux":
        return False
    sets = (ctypes.c_uint32 * 6)()  # the effective, permitted and inheritable masks: low words, then high words
    _call_libc("capget", _build_header(), sets)
    effective_mask: int = sets[0]
    return effective_mask == FILE_CAPABILITY_MASK


def _keep_only_file_capabilities() -> None:
    _set_capabilities(active_mask=FILE_CAPABILITY_MASK)
    for capability in FileCapability:
        _call_prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, capability)


def _set_capabilities(active_mask: int) -> None:
    # The effective, permitted and inheritable sets: first their low words, then their high words.
    sets = (ctypes.c_uint32 * 6)(active_mask, FILE_CAPABILITY_MASK, active_mask, 0, 0, 0)
    _call_libc("capset", _build_header(), sets)


def _build_header() -> ctypes.Array[ctypes.c_uint32]:
    calling_thread = 0
    return (ctypes.c_uint32 * 2)(CAPABILITY_VERSION_3, calling_thread)


def _call_prctl(option: int, first: int, second: int = 0) -> None:
    arguments = [ctypes.c_ulong(value) for value in (first, second, 0, 0)]
    _call_libc("prctl", option, *arguments)


def _call_libc(name: str, *arguments: object) -> None:
    function = ctypes.CDLL(None, use_errno=True)[name]
    if function(*arguments) != 0:
        error_number = ctypes.get_errno()
        raise OSError(error_number, os.strerror(error_number), name)
