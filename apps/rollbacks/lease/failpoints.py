"""Failpoints: named locations where a test can kill the process, to simulate a crash between engine steps.

`FAILPOINT=intent_committed:2` kills the process on the second hit of that failpoint. Without the variable they do
nothing.
"""

from __future__ import annotations

import os
from collections import Counter

RUN_FAILPOINTS = (
    "leased",
    "observed",
    "before_intent_commit",
    "intent_committed",
    "before_send",
    "answered",
    "before_outcome_commit",
    "outcome_committed",
    "reconciled",
    "verified",
    "finished",
    "released",
)
GROUP_FAILPOINTS = ("reserved", "before_stage_commit", "coordinated")
FAILPOINT_NAMES = RUN_FAILPOINTS + GROUP_FAILPOINTS
_hit_counts: Counter[str] = Counter()


def failpoint(name: str) -> None:
    """Simulate a crash for tests. With `FAILPOINT=name:N`, exit without cleanup on the Nth call (by default, first)."""
    #: FAILPOINT [test]: Terminates the process at a named point in the engine, such as `intent_committed:2`.
    setting = os.environ.get("FAILPOINT", "")
    if not setting:
        return
    target_name, _, target_hit = setting.partition(":")
    if target_name == name:
        _hit_counts[name] += 1
        if _hit_counts[name] == int(target_hit or 1):
            os._exit(137)  # the exit status of SIGKILL
