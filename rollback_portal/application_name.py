"""The `application_name` of this process's database sessions, by which `migrate` recognises other versions."""

import hashlib
import os
import socket
from functools import cache

from rollback_portal.distribution import PACKAGE, VERSION

PREFIX = "rollback-portal/"
MAX_NAME_LENGTH = 63  # Postgres truncates a longer one


@cache
def get_build_prefix() -> str:
    """Return what the names of this version's sessions start with. Commits with other migrations get another prefix."""
    paths = PACKAGE.parent.glob("apps/*/migrations/[0-9]*.py")
    migrations = sorted(f"{path.parents[1].name}.{path.stem}" for path in paths)
    digest = hashlib.sha256(" ".join(migrations).encode()).hexdigest()
    return f"{PREFIX}{VERSION}+{digest[:6]} "


def build_application_name(configured_name: str) -> str:
    """Return the prefix, followed by the operator's name for the sessions, or else by this process's PID and host."""
    #: PGAPPNAME [database]: Replaces the process ID and host in the names of the portal's Postgres sessions.
    process_name = configured_name or os.environ.get("PGAPPNAME") or f"{os.getpid()}@{socket.gethostname()}"
    return f"{get_build_prefix()}{process_name}"[:MAX_NAME_LENGTH]
