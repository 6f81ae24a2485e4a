"""Reaches a verdict from an observation's samples and the time. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.deployments.verification import Verification, VerificationState
from apps.detection.verification.assessment import Assessment, SourceSamples, Status
from apps.health.models import PUBLIC_URL_SOURCE, VerificationSample
from apps.health.window import Window
from rollback_portal.sdk.durations import format_duration


@dataclass(frozen=True)
class IncidentContext:
    """The incidents that were open during the window, and what the release replaced.

    A new incident began while the release was live, and an earlier one before that. Neither is named, because not
    everyone who may see the release may see them. `previous_was_failing` is None if nothing is known. The release
    `follows_failed_release` if it is newer than a predecessor that failed verification.
    """

    has_new_incident: bool = False
    has_earlier_incident: bool = False
    previous_was_failing: bool | None = None
    follows_failed_release: bool = False

    @property
    def may_explain_failure(self) -> bool:
        """Whether an incident that began before this release may be why it fails verification."""
        if not self.has_earlier_incident:
            return False
        if self.follows_failed_release:  # a release that replaces a failed one is expected to fix the problem
            return False
        if self.previous_was_failing is None:  # unknown, so the incident cannot be ruled out
            return True
        return self.previous_was_failing

    @property
    def has_unmeasured_incident(self) -> bool:
        """Whether there was an incident that the samples would not show, so healthy ones cannot pass the release."""
        # If the previous release's samples were failing, they did show the earlier incident, and now its recovery.
        is_earlier_incident_unmeasured = self.has_earlier_incident and not self.previous_was_failing
        return self.has_new_incident or is_earlier_incident_unmeasured


@dataclass(frozen=True)
class Evidence:
    """Everything that a verdict depends on. `samples` are in time order and include the baseline."""

    window: Window
    samples: Sequence[VerificationSample]
    threshold_percent: float
    baseline_version: str = ""
    incidents: IncidentContext = IncidentContext()


def decide(evidence: Evidence, now: datetime) -> Verification:
    """Return the release's verdict from the samples up to `now`. It can fail early, but not pass early."""
    window = evidence.window
    incidents = evidence.incidents
    assessments = assess_sources(evidence, now)
    statuses = {assessment.status for assessment in assessments}
    details = " ".join(assessment.text for assessment in assessments)
    elapsed = format_duration(min(now, window.end) - window.start)
    # If another version was serving traffic, the samples can neither fail nor pass this release.
    measured_this_release = Status.OTHER_VERSION not in statuses

    if measured_this_release and Status.FAILED in statuses:
        if incidents.may_explain_failure:
            reason = "An incident began before this release, so the release may not be the cause."
            return Verification(VerificationState.INCONCLUSIVE, f"{reason} {details}")
        return Verification(VerificationState.FAILED, f"Regression found after {elapsed}. {details}")
    if now < window.end:
        return Verification(VerificationState.PENDING, f"Observing for {format_duration(window.length)}.")

    if not assessments:
        reason = f"No samples were taken in {elapsed}. Check that a worker is running."
        return Verification(VerificationState.INCONCLUSIVE, reason)
    # One passing source of samples is enough, unless another casts doubt on the release.
    has_passed = measured_this_release and Status.PASSED in statuses and Status.IN_DOUBT not in statuses
    if not has_passed:
        return Verification(VerificationState.INCONCLUSIVE, f"Not enough evidence after {elapsed}. {details}")
    if incidents.has_unmeasured_incident:  # healthy samples prove nothing about a problem that they do not show
        reason = "An incident was open during the window. Resolve it to observe the release again."
        return Verification(VerificationState.INCONCLUSIVE, f"{reason} {details}")
    return Verification(VerificationState.VERIFIED, f"No regression found in {elapsed}. {details}")


def decide_after_replacement(evidence: Evidence, replaced_at: datetime) -> Verification:
    """Return the verdict on a release that was replaced before its window ended."""
    elapsed = format_duration(max(replaced_at - evidence.window.start, timedelta()))
    measurement_texts = [
        assessment.figures for assessment in assess_sources(evidence, replaced_at) if assessment.figures
    ]
    summary = f"Replaced after {elapsed} of a {format_duration(evidence.window.length)} window."
    return Verification(VerificationState.INCONCLUSIVE, " ".join([summary, *measurement_texts]))


def assess_sources(evidence: Evidence, now: datetime) -> list[Assessment]:
    """Assess the release once per source of health samples, such as the public URL, against that source's baseline."""
    observed = [sample for sample in evidence.samples if not sample.is_baseline and sample.measured_at <= now]
    baseline = [sample for sample in evidence.samples if sample.is_baseline]
    observed_sources = {sample.source for sample in observed}
    sources = sorted(observed_sources, key=lambda source: (source != PUBLIC_URL_SOURCE, source))  # public URL first

    assessments = []
    for source in sources:
        source_samples = SourceSamples(
            source=source,
            samples=[sample for sample in observed if sample.source == source],
            baseline=[sample for sample in baseline if sample.source == source],
            baseline_version=evidence.baseline_version or "the previous release",
            threshold_percent=evidence.threshold_percent,
            window=evidence.window,
            progress=evidence.window.get_progress(now),
        )
        assessments.append(source_samples.assess())
    return assessments
