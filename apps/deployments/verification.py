"""The automatic verdict on a deployment, which `apps.detection.verification` reaches by observing it."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import models

DEFAULT_VERIFICATION_MINUTES = 30
MAX_VERIFICATION_MINUTES = 24 * 60
PUBLIC_URL_SOURCE = "url"  # other sources of samples are named after their connection role
QUEUED_REASON = "Waiting for the observation to start."


class VerificationState(models.TextChoices):
    """The outcome of observing a deployment. Too little data is inconclusive, never verified."""

    PENDING = "pending"
    VERIFIED = "verified"
    FAILED = "failed"
    INCONCLUSIVE = "inconclusive"


@dataclass(frozen=True)
class Verification:
    """A deployment's verification state, and a sentence with the figures behind it.

    `coverage` says what a pass rests on, such as "home page only". It is empty for other states, and if it is unknown.
    """

    state: VerificationState
    reason: str
    coverage: str = ""
