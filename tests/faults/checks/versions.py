"""Schema epochs: only code that supports the current epoch leases a run."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from tests.faults.evidence import Evidence, Violation


def v16_only_current_code(evidence: Evidence) -> Iterator[Violation]:
    """V16: after a migration raises the schema epoch, older code acquires no new lease."""
    for rollback, snapshots in evidence.sightings_of.items():
        for before, after in pairwise(snapshots):
            # A higher fence means a new lease; `code` is the schema epoch of the lease holder's code.
            if before.database_epoch is not None and after.fence > before.fence and after.code < before.database_epoch:
                message = (
                    f"Code at epoch {after.code} leased the run after the database reached epoch "
                    f"{before.database_epoch}."
                )
                yield Violation("V16", rollback, message)
