"""Reaches a verdict from an observation's samples and the time. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from statistics import median_high

from apps.deployments.models import PUBLIC_URL_SOURCE, Verification, VerificationState
from apps.health.assets import ASSETS_SOURCE
from apps.health.edge_outages import drop_outage_readings, get_outage_causes
from apps.health.learned_pages import PAGES_SOURCE
from apps.health.models import HOST_SOURCE, SampleProblem, VerificationSample
from apps.health.page_changes import list_fingerprints
from apps.health.page_comparison import Variants, deduplicate
from apps.health.samples import SeriesKey, group_by_series
from apps.health.symptoms import Symptom, SymptomKind
from apps.health.window import Window
from apps.releases.verification.assessment import Series
from apps.releases.verification.asset_assessment import assess_assets, list_asset_samples
from apps.releases.verification.coverage import measure_coverage
from apps.releases.verification.findings import Assessment, Status
from apps.releases.verification.host_assessment import assess_host
from apps.releases.verification.interruptions import find_interruptions
from apps.releases.verification.page_assessment import assess_pages, list_page_checks
from rollback_portal.runner.network.edge_failures import POSSIBLE_EDGE_OUTAGES
from rollback_portal.sdk.durations import format_duration

SOURCE_LABELS = {
    PUBLIC_URL_SOURCE: "Public URL",
    HOST_SOURCE: "Host",
    ASSETS_SOURCE: "Assets",
    PAGES_SOURCE: "Learned page",
}
SERIOUSNESS = {Status.FAILED: 3, Status.OTHER_VERSION: 2, Status.IN_DOUBT: 1}
MAX_URGENT_SAMPLING = timedelta(minutes=1)


@dataclass(frozen=True)
class IncidentContext:
    """The incidents that were open during the window, and what the release replaced.

    An earlier incident began before the release went live. None is named, because not everyone who may see the release
    may see them. `previous_was_failing` is None if nothing is known. The release `follows_failed_release` if it is
    newer than a predecessor that failed verification.
    """

    prevents_pass: bool = False  # healthy samples would not show that an incident is over
    has_earlier_incident: bool = False
    previous_was_failing: bool | None = None
    follows_failed_release: bool = False
    previously_passing_paths: frozenset[str] = frozenset()  # on the previous release, despite an earlier incident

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


@dataclass(frozen=True)
class DependencyContext:
    """The dependencies that were failing during the window. `description` is empty if none was.

    The release `may_be_cause` if a data store began to fail while it was live, as it would under too much load.
    `is_repeat` means that an earlier observation was inconclusive because of a dependency too.
    """

    description: str = ""
    may_be_cause: bool = False
    is_repeat: bool = False


@dataclass(frozen=True)
class Evidence:
    """Everything that a verdict depends on. `samples` are in time order and include the baseline.

    `host_problem` is the fault that the hosting provider reports when the window ends.
    """

    window: Window
    samples: Sequence[VerificationSample]
    threshold_percent: float
    baseline_version: str = ""
    incidents: IncidentContext = IncidentContext()
    host_problem: str = ""
    dependencies: DependencyContext = DependencyContext()
    known_pages: Mapping[str, Variants] | None = None  # by path; by default, those in the baseline
    standing_cause: str = ""  # an EdgeFailure that predates the release
    has_passed_smoke_test: bool = False  # for the coverage; `smoke_assessment` handles the other results
    has_workers: bool = False  # for the coverage


@dataclass(frozen=True)
class Verdict(Verification):
    """A verification result, and what else was found. See `Finding`."""

    looks_faulty: bool = False
    may_have_other_cause: bool = False
    may_resolve: bool = False
    found_regression: bool = False
    had_failing_dependency: bool = False
    symptoms: tuple[Symptom, ...] = ()
    passed_series: frozenset[SeriesKey] = frozenset()
    has_only_errors: bool = False  # on some path, so the next sample is urgent


def decide(evidence: Evidence, now: datetime) -> Verdict:
    """Return the release's verdict from the samples up to `now`. It can fail early, but not pass early."""
    assessments = _assess(evidence, now)
    verdict = _combine(evidence, assessments, now)
    adverse_status = Status.FAILED if verdict.found_regression else Status.IN_DOUBT
    return replace(
        verdict,
        symptoms=tuple(assessment.symptom for assessment in assessments if assessment.status is adverse_status),
        passed_series=frozenset(assessment.key for assessment in assessments if assessment.status is Status.PASSED),
        has_only_errors=now < evidence.window.first_sample_at + MAX_URGENT_SAMPLING and _has_only_errors(evidence),
    )


def _has_only_errors(evidence: Evidence) -> bool:
    series = group_by_series(sample for sample in evidence.samples if sample.path and not sample.is_baseline)
    return any(all(0 < sample.failures == sample.requests for sample in samples) for samples in series.values())


def _combine(evidence: Evidence, assessments: Sequence[Assessment], now: datetime) -> Verdict:
    window = evidence.window
    incidents = evidence.incidents
    statuses = {assessment.status for assessment in assessments}
    elapsed = format_duration(max(min(now, window.end) - window.start, timedelta()))
    # If another version was serving traffic, the samples can neither fail nor pass this release.
    measured_this_release = Status.OTHER_VERSION not in statuses

    found_regression = measured_this_release and Status.FAILED in statuses
    is_clean = Status.PASSED in statuses and not _looks_faulty(assessments)
    is_disturbed = evidence.dependencies.may_be_cause if is_clean else bool(evidence.dependencies.description)
    if is_disturbed and (found_regression or now >= window.end):
        return _build_dependency_verdict(evidence.dependencies, assessments, found_regression=found_regression)
    if found_regression:
        details = _describe(assessments, explained={Status.FAILED})
        if incidents.may_explain_failure:
            reason = f"{_describe_earlier_incident(incidents, assessments)} {details}"
            return Verdict(
                VerificationState.INCONCLUSIVE,
                reason,
                looks_faulty=True,
                may_have_other_cause=not _has_broken_assets(assessments),
                found_regression=True,
            )
        return Verdict(VerificationState.FAILED, f"Regression found after {elapsed}. {details}", found_regression=True)
    if now < window.end:
        return Verdict(
            VerificationState.PENDING, f"{_describe_progress(window, now)} {_describe_unsent(evidence)}".strip()
        )

    if not assessments:
        reason = f"No samples were taken in {elapsed}."
        return Verdict(VerificationState.INCONCLUSIVE, reason)
    details = _describe(assessments, explained=set(Status))
    # One passing source of samples is enough, unless another casts doubt on the release.
    if not measured_this_release or Status.PASSED not in statuses or Status.IN_DOUBT in statuses:
        return Verdict(
            VerificationState.INCONCLUSIVE,
            f"Not enough evidence after {elapsed}. {details}",
            looks_faulty=_looks_faulty(assessments),
            may_have_other_cause=incidents.may_explain_failure and not _has_changed_page(assessments),
            may_resolve=measured_this_release and _may_resolve(assessments) and not incidents.prevents_pass,
        )
    if incidents.prevents_pass:  # healthy samples prove nothing about a problem that they do not show
        reason = (
            "An incident was open during the window, and the checks could not show that it was over. "
            "Resolve it to observe the release again."
        )
        return Verdict(VerificationState.INCONCLUSIVE, f"{reason} {details}")
    coverage = measure_coverage(assessments, evidence.samples)
    coverage = replace(coverage, has_smoke_test=evidence.has_passed_smoke_test, has_workers=evidence.has_workers)
    reason = f"No regression found in {elapsed}. {coverage.description} {details}"
    # Another source is no substitute for a path that only needs more requests.
    paths = [assessment for assessment in assessments if assessment.key.source == PUBLIC_URL_SOURCE]
    return Verdict(
        VerificationState.VERIFIED, reason, coverage.label, coverage.is_single_page, may_resolve=_may_resolve(paths)
    )


def _describe_earlier_incident(incidents: IncidentContext, assessments: Sequence[Assessment]) -> str:
    symptoms = [assessment.symptom for assessment in assessments if assessment.status is Status.FAILED]
    failing = {symptom.path for symptom in symptoms if symptom.path and symptom.kind is SymptomKind.ERRORS}
    if broken := sorted(failing & incidents.previously_passing_paths):
        return f"An incident was already open, but {', '.join(broken)} worked until this release went live."
    return "An incident began before this release."


def _build_dependency_verdict(
    dependencies: DependencyContext, assessments: Sequence[Assessment], *, found_regression: bool
) -> Verdict:
    """Return an inconclusive verdict. It counts against the release only if a data store has failed under it twice."""
    is_suspect = dependencies.may_be_cause and dependencies.is_repeat
    repeat = " This happened in an earlier observation too." if is_suspect else ""
    return Verdict(
        VerificationState.INCONCLUSIVE,
        f"{dependencies.description}{repeat} {_describe(assessments, explained={Status.FAILED})}".strip(),
        looks_faulty=is_suspect or _looks_faulty(assessments),
        may_have_other_cause=not is_suspect,
        found_regression=found_regression,
        had_failing_dependency=True,
    )


def decide_after_replacement(evidence: Evidence, replaced_at: datetime) -> Verdict:
    """Return the verdict on a release that was replaced before its window ended."""
    summary = "Replaced before its latest verification had finished."
    assessments = _assess(evidence, replaced_at)
    details = _describe(assessments, explained={Status.FAILED})
    return Verdict(
        VerificationState.INCONCLUSIVE,
        f"{summary} {details}".strip(),
        looks_faulty=_looks_faulty(assessments),
        may_have_other_cause=(evidence.incidents.may_explain_failure and not _has_changed_page(assessments))
        or bool(evidence.dependencies.description),
    )


def is_awaiting_data(evidence: Evidence, now: datetime) -> bool:
    """Return True if a connection's data for the end of the window may still arrive."""
    return any(series.is_awaiting_data(now) for series in list_series(evidence, now) if not series.is_url)


def _assess(evidence: Evidence, now: datetime) -> list[Assessment]:
    assessments = [series.assess() for series in list_series(evidence, now)]
    if asset_samples := list_asset_samples(sample for sample in evidence.samples if sample.measured_at <= now):
        finding = assess_assets(asset_samples, is_final=now >= evidence.window.end)
        assessments.append(Assessment(SeriesKey(ASSETS_SOURCE), finding))
    if page_checks := list_page_checks(sample for sample in evidence.samples if sample.measured_at <= now):
        assessments += assess_pages(page_checks, is_final=now >= evidence.window.end)
    host_samples = [sample for sample in evidence.samples if sample.source == HOST_SOURCE]
    if host_samples or evidence.host_problem:
        assessments.append(Assessment(SeriesKey(HOST_SOURCE), assess_host(host_samples, evidence.host_problem)))
    return assessments


def list_series(evidence: Evidence, now: datetime) -> list[Series]:
    """Return a series for each path of the public URL, and then for each connection."""
    observed = [
        sample
        for sample in evidence.samples
        if not sample.is_baseline and sample.source != HOST_SOURCE and sample.measured_at <= now
    ]
    baselines = group_by_series(sample for sample in evidence.samples if sample.is_baseline)
    interruptions = find_interruptions(observed, evidence.window)
    known_pages = evidence.known_pages
    if known_pages is None:
        known_pages = {key.path: deduplicate(list_fingerprints(series)) for key, series in baselines.items()}
    cpu_loads = [sample.cpu_load for sample in observed if sample.source == PUBLIC_URL_SOURCE]
    new_causes = POSSIBLE_EDGE_OUTAGES - {evidence.standing_cause}
    blocked_times = frozenset(sample.measured_at for sample in observed if sample.edge_failure in new_causes)
    usable = drop_outage_readings(observed, evidence.window, get_outage_causes(evidence.standing_cause))
    samples_by_key = group_by_series(usable)
    # A window that was open during an upgrade begins with samples that have no path. The first path continues them.
    if first_path := next((key for key in samples_by_key if key.path), None):
        samples_by_key[first_path] += samples_by_key.pop(SeriesKey(PUBLIC_URL_SOURCE), [])
        samples_by_key[first_path].sort(key=lambda sample: sample.measured_at)
    return [
        Series(
            key=key,
            samples=[sample for sample in samples_by_key[key] if sample.problem != SampleProblem.PRIOR],
            prior=sorted(
                (sample for sample in samples_by_key[key] if sample.problem == SampleProblem.PRIOR),
                key=lambda sample: sample.span_seconds,
            ),
            baseline=baselines.get(key) or baselines.get(SeriesKey(key.source), []),  # earlier versions had no paths
            baseline_version=evidence.baseline_version or "the previous release",
            threshold_percent=evidence.threshold_percent,
            window=evidence.window,
            progress=evidence.window.get_progress(now),
            interruptions=interruptions,
            known_page=known_pages.get(key.path, ()),
            cpu_load=median_high(cpu_loads or [0.0]),
            blocked_times=blocked_times,
        )
        for key in sorted(samples_by_key, key=lambda key: (key.source != PUBLIC_URL_SOURCE, key))
    ]


def _looks_faulty(assessments: Sequence[Assessment]) -> bool:
    if any(assessment.status is Status.OTHER_VERSION for assessment in assessments):
        return False
    return any(assessment.status is Status.FAILED or assessment.finding.looks_faulty for assessment in assessments)


def _has_changed_page(assessments: Sequence[Assessment]) -> bool:
    return _has_broken_assets(assessments) or any(assessment.finding.is_page_change for assessment in assessments)


def _has_broken_assets(assessments: Sequence[Assessment]) -> bool:
    """A release that serves a blank page is no rollback target, whichever incident was open."""
    return _looks_faulty([assessment for assessment in assessments if assessment.key.source == ASSETS_SOURCE])


def _may_resolve(assessments: Sequence[Assessment]) -> bool:
    """Return True if a longer window may settle every doubt, confirm a fault, or give some source enough data."""
    if doubts := [assessment.finding for assessment in assessments if assessment.status is Status.IN_DOUBT]:
        return all(doubt.may_resolve for doubt in doubts) or any(
            doubt.may_resolve and doubt.looks_faulty for doubt in doubts
        )
    return any(assessment.finding.may_resolve for assessment in assessments)


def _describe_progress(window: Window, now: datetime) -> str:
    length = format_duration(window.planned_length)
    if now < window.start:
        return f"Waiting for the warm-up to end, then observing for {length}."
    if window.extension:
        return f"Observing for {format_duration(window.extension)} longer, because {length} gave no verdict."
    return f"Observing for {length}."


def _describe_unsent(evidence: Evidence) -> str:
    """Return why the latest request to the public URL could not be made, or "" if it was."""
    latest = next((sample for sample in reversed(evidence.samples) if sample.source == PUBLIC_URL_SOURCE), None)
    return latest.detail if latest and latest.problem == SampleProblem.SOURCE_ERROR else ""


def _describe(assessments: Sequence[Assessment], explained: Collection[Status]) -> str:
    """Return each series' figures, the most serious first, with the explanations of the `explained` statuses."""
    has_several_paths = sum(assessment.key.source == PUBLIC_URL_SOURCE for assessment in assessments) > 1
    texts = []
    for assessment in sorted(assessments, key=lambda assessment: SERIOUSNESS.get(assessment.status, 0), reverse=True):
        source, path = assessment.key
        is_one_of_several = has_several_paths and source == PUBLIC_URL_SOURCE
        explanation = assessment.finding.explanation if assessment.status in explained else ""
        is_minor = (
            is_one_of_several and assessment.figures and not explanation and assessment.status is not Status.FAILED
        )
        parts = (explanation, assessment.figures) if assessment.finding.leads else (assessment.figures, explanation)
        text = assessment.brief if is_minor else " ".join(parts).strip()
        label = f"Path {path}" if is_one_of_several else SOURCE_LABELS.get(source, f"{source.capitalize()} connection")
        if text:
            texts.append(f"{label}: {text}")
    return " ".join(texts)
