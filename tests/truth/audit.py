"""Counts claims, false claims and how long each stayed wrong after a change at the provider."""

from __future__ import annotations

from dataclasses import dataclass, field

from tests.truth.claims import Claim

MAX_STALE_SECONDS = 30.0  # the portal must detect a provider change within this time


@dataclass
class Audit:
    """Claim totals. `changed_at` is the time of the last provider change, on the clock passed to `record`."""

    changed_at: float = 0.0
    claim_count: int = 0
    unknown_count: int = 0
    stale_ages: list[float] = field(default_factory=list)
    false_claims: list[str] = field(default_factory=list)

    def record(self, claim: Claim, now: float) -> None:
        """Record a claim. A wrong claim is stale for `MAX_STALE_SECONDS` after a change, and false after that."""
        self.claim_count += 1
        if claim.is_correct is None:
            self.unknown_count += 1
        elif not claim.is_correct:
            age = now - self.changed_at
            self.stale_ages.append(age)
            if age > MAX_STALE_SECONDS:
                self.false_claims.append(
                    f"{claim.source} reports {claim.subject}: {claim.reported}, {age:.0f}s after the last change"
                )

    def __str__(self) -> str:
        return (
            f"{self.claim_count} claims, {len(self.false_claims)} false, {len(self.stale_ages)} stale for at "
            f"most {max(self.stale_ages, default=0):.1f}s, {self.unknown_count} reported as unknown"
        )
