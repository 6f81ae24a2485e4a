"""Reaches a verdict from an observation's samples and the time. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.deployments.verification import Verification, VerificationState
from apps.detection.verification.assessment import Assessment, SourceSamples, Status
from apps.detection.verification.models import PUBLIC_URL_SOURCE, VerificationSample
from apps.detection.verification.window import Window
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
        """Whether a failure may come from an incident that began before the release.

        This is ruled out if the previous release is known to have been healthy, or itself failed verification.
        """
        if not self.has_earlier_incident or self.follows_failed_release:
            return False
        return self.previous_was_failing is None or self.previous_was_failing

    @property
    def has_unmeasured_incident(self) -> bool:
        """Whether healthy samples say nothing about an incident. They do show the recovery from a failing release."""
        return self.has_new_incident or (self.has_earlier_incident and not self.previous_was_failing)


@dataclass(frozen=True)
class Evidence:
    """Everything that a verdict depends on. `samples` are in time order and include the baseline."""

    window: Window
    samples: Sequence[VerificationSample]
    threshold_percent: float
    baseline_version: str = ""
    incidents: IncidentContext = IncidentContext()


def decide(evidence: Evidence, now: datetime) -> Verification:
    """Return the verdict at `now`, ignoring later samples. Before the window ends, only a clear failure is final."""
    window = evidence.window
    incidents = evidence.incidents
    assessments = assess_sources(evidence, now)
    statuses = {assessment.status for assessment in assessments}
    figures = " ".join(assessment.text for assessment in assessments)
    elapsed = format_duration(min(now, window.end) - window.start)
    measured_other_release = Status.OTHER_VERSION in statuses

    if Status.FAILED in statuses and not measured_other_release:
        if incidents.may_explain_failure:
            cause = "An incident began before this release, so the release may not be the cause."
            return Verification(VerificationState.INCONCLUSIVE, f"{cause} {figures}")
        return Verification(VerificationState.FAILED, f"Regression found after {elapsed}. {figures}")
    if now < window.end:
        return Verification(VerificationState.PENDING, f"Observing for {format_duration(window.length)}.")

    if not assessments:
        reason = f"No samples were taken in {elapsed}. Check that a worker is running."
        return Verification(VerificationState.INCONCLUSIVE, reason)
    is_in_doubt = Status.IN_DOUBT in statuses or measured_other_release
    if Status.PASSED not in statuses or is_in_doubt:
        return Verification(VerificationState.INCONCLUSIVE, f"Not enough evidence after {elapsed}. {figures}")
    if incidents.has_unmeasured_incident:  # the samples may not reflect the problem behind the incident
        cause = "An incident was open during the window. Resolve it to observe the release again."
        return Verification(VerificationState.INCONCLUSIVE, f"{cause} {figures}")
    return Verification(VerificationState.VERIFIED, f"No regression found in {elapsed}. {figures}")


def decide_after_replacement(evidence: Evidence, replaced_at: datetime) -> Verification:
    """Return the verdict on a release that was replaced before its window ended."""
    elapsed = format_duration(max(replaced_at - evidence.window.start, timedelta()))
    figures = [assessment.figures for assessment in assess_sources(evidence, replaced_at)]
    summary = f"Replaced after {elapsed} of a {format_duration(evidence.window.length)} window."
    return Verification(VerificationState.INCONCLUSIVE, " ".join(filter(None, [summary, *figures])))


def assess_sources(evidence: Evidence, now: datetime) -> list[Assessment]:
    """Assess each source that has samples, the public URL first."""
    observed = [sample for sample in evidence.samples if not sample.is_baseline and sample.measured_at <= now]
    baseline = [sample for sample in evidence.samples if sample.is_baseline]
    sources = sorted({sample.source for sample in observed})
    sources.sort(key=lambda source: source != PUBLIC_URL_SOURCE)  # move the public URL to the front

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
