"""The automatic verdict on a deployment, which `apps.releases.verification` reaches by observing it."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import models
from django.db.models import Q

DEFAULT_VERIFICATION_MINUTES = 30
MAX_VERIFICATION_MINUTES = 24 * 60
PUBLIC_URL_SOURCE = "url"  # other sources of samples are named after their connection role
SINGLE_PAGE_LABEL = "Verified (one page only)"
QUEUED_REASON = "Waiting for the observation to start."


class VerificationState(models.TextChoices):
    """The outcome of observing a deployment. Too little data is inconclusive, never verified."""

    PENDING = "pending"
    VERIFIED = "verified"
    FAILED = "failed"
    INCONCLUSIVE = "inconclusive"


# A pass or a failure stands until another attempt replaces it. `Deployment` has a property for each of these filters.
HAS_PASSED_VERIFICATION = Q(verification_state=VerificationState.VERIFIED) | Q(
    passed_verification=True, verification_state__in=[VerificationState.PENDING, VerificationState.INCONCLUSIVE]
)
HAS_FAILED_VERIFICATION = Q(verification_state=VerificationState.FAILED) | Q(
    failed_previous_attempt=True, passed_verification=False, verification_state=VerificationState.PENDING
)


@dataclass(frozen=True)
class Verification:
    """A deployment's verification state, and a sentence with the figures behind it.

    `coverage` says what a pass rests on, such as "2 pages". It is empty for other states, and if it is unknown.
    A pass `is_single_page` if no other page, live traffic or smoke test supports it.
    """

    state: VerificationState
    reason: str
    coverage: str = ""
    is_single_page: bool = False


def add_coverage(label: str, coverage: str) -> str:
    """Return a label such as "Verified: 1 page and live traffic", or `label` alone if the coverage is unknown."""
    return f"{label}: {coverage}" if coverage else label
