"""Short API fuzzing run that checks for crashes and undocumented responses; `tests.security.fuzz` is the long one."""

from __future__ import annotations

import os
import time

from tests.security import fuzzing
from tests.security.actors import Actor
from tests.security.world import PERSONAS

SECONDS = float(os.environ.get("FUZZ_SECONDS", "5"))
ROLE = os.environ.get("FUZZ_ROLE", "")
PRIMARY_ROLE = "everything"
MIN_REQUESTS = 80


def test_fuzzed_requests_cause_no_errors_or_undocumented_responses(db: None, token_actors: dict[str, Actor]) -> None:
    other_roles = [persona for persona in PERSONAS if persona not in {PRIMARY_ROLE, "removed"}]
    operations = fuzzing.list_operations()
    fuzz_run = fuzzing.FuzzRun(time.monotonic() + SECONDS, MIN_REQUESTS)
    for round_number in range(1000):
        for index, operation in enumerate(operations):
            # The all-permissions user reaches the most code; the other roles take turns on each operation.
            for role in [ROLE] if ROLE else [PRIMARY_ROLE, other_roles[(index + round_number) % len(other_roles)]]:
                if not fuzz_run.is_over:
                    fuzzing.fuzz_operation(
                        fuzz_run,
                        operation,
                        token_actors[role],
                        examples=5 if round_number else 1,  # the first round covers every operation quickly
                        seed_value=round_number,
                    )
    print(
        f"{sum(fuzz_run.request_counts.values())} requests to {len(fuzz_run.request_counts)} of {len(operations)} "
        "operations"
    )
    print(dict(fuzz_run.status_counts.most_common()))
    assert not fuzz_run.faults, "\n\n".join(fuzz_run.faults.values())
    assert ROLE or len(fuzz_run.actors) > len(other_roles) / 2, "too few roles were exercised"
    assert {200, 404, 422} <= set(fuzz_run.status_counts), "most requests were rejected before reaching a handler"
    # The actors' tokens must stay valid throughout, or the run would only test authentication.
    assert 401 not in fuzz_run.status_counts
