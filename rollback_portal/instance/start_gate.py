"""Lets a process load its code while the launcher is still starting or preparing the database.

The launcher holds such a process by giving it a pipe as stdin, and releases it by writing to that pipe.
"""

import os
import sys


def wait_for_release() -> None:
    """Block until the launcher releases this process, if it holds it. Exits if the launcher has died instead."""
    #: PORTAL_START_HELD [internal]: Makes a process load its code, then wait until the database is prepared.
    is_held = os.environ.get("PORTAL_START_HELD")
    if is_held and not os.read(sys.stdin.fileno(), 1):
        sys.exit("The launcher exited before the database was prepared.")
