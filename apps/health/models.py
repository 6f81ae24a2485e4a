"""The rounds of synthetic checks, the observations of live releases, and environments' conditions and failures."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, NotRequired, TypedDict

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q

from apps.deployments.models import MAX_PATH_LENGTH, PUBLIC_URL_SOURCE, VerificationState
from apps.health.path_types import Fingerprint
from apps.health.window import Window
from apps.timeline.clock_state import PastTimeField
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES

HOST_SOURCE = "host"
SMOKE_TEST_SOURCE = "smoke_test"
IS_SMOKE_TEST_FAILURE = Q(symptoms__contains=[{"source": SMOKE_TEST_SOURCE}])  # of a `ReleaseObservation`
MAX_DETAIL_LENGTH = 300
ENDING_KEY = "ending"  # in `Condition.figures`
EMPTY_OBJECT = models.Value({}, models.JSONField())


class StoredPathResult(TypedDict):
    """An entry of `ProbeRound.paths`."""

    requests: int
    failures: int
    latency_ms: float | None
    page: str


class StoredResponse(TypedDict):
    """An entry of `ProbeRound.responses`."""

    status: int | None
    fingerprint: dict[str, Any] | None
    detail: NotRequired[str]  # only if it is unclear whether the page works
    is_signed_out: NotRequired[bool]  # only set if no request counted, so the path has no sample
    edge_host: NotRequired[str]  # where the round's `edge_failure` occurred, which can be a redirect's host


class StoredProcess(TypedDict):
    """A container, pod or other process of a release, as its host reports it. `restarts` is a running total."""

    restarts: int
    is_crashing: bool


class ProbeRoundManager(models.Manager["ProbeRound"]):
    def get_queryset(self) -> models.QuerySet[ProbeRound]:
        return super().get_queryset().filter(is_set_aside=False)


class ProbeRound(OrganisationRow):
    """One round of synthetic checks: the requests that count, their failures, the highest latency and the version.

    `paths` has a `StoredPathResult` for each path that was measured. `live_since` is when the release went live or,
    in rounds after its warm-up or a run's maintenance, when that ended. Both are empty in the rounds of earlier
    versions, whose latency does not include redirects.

    A round `is_set_aside` if the clock was set back past it, because it would later be taken for a new one. It counts
    again if the clock jumps forward. `objects` leaves such rounds out, and raw SQL must do the same.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="probe_rounds", on_delete=models.CASCADE)
    at = models.DateTimeField()
    requests = models.PositiveIntegerField()
    failures = models.PositiveIntegerField()
    slowest_ms = models.PositiveIntegerField(null=True)
    version = models.CharField(max_length=100, blank=True)
    detail = models.CharField(max_length=MAX_DETAIL_LENGTH, blank=True)
    paths = models.JSONField(default=dict, db_default=EMPTY_OBJECT)
    responses = models.JSONField(default=dict, db_default=EMPTY_OBJECT)  # a `StoredResponse` for every path
    live_since = models.DateTimeField(null=True)
    is_unreachable = models.BooleanField(default=False, db_default=False)  # perhaps because of the portal's network
    edge_failure = models.CharField(
        max_length=30, blank=True, default="", db_default=""
    )  # an EdgeFailure; see `detail`
    is_set_aside = models.BooleanField(default=False, db_default=False)

    objects = ProbeRoundManager()

    class Meta:
        db_table = "checks_proberound"
        indexes = [models.Index(fields=["environment", "-at"], name="probe_rounds_newest_first")]

    @property
    def problem(self) -> str:
        """Why the round measured nothing or had a failure, or ""."""
        if self.edge_failure in EDGE_OUTAGES:
            return self.detail
        if self.edge_failure or not self.requests:
            return f"Health is unknown. {self.detail}"
        return f"The last synthetic check failed: {self.detail}" if self.failures else ""

    @property
    def signed_out_paths(self) -> list[str]:
        return [path for path, response in self.responses.items() if response.get("is_signed_out")]

    @property
    def edge_host(self) -> str:
        return next((response["edge_host"] for response in self.responses.values() if "edge_host" in response), "")

    @property
    def is_clean(self) -> bool:
        """Whether it shows nothing wrong. It may have measured nothing."""
        return not (self.failures or self.edge_failure or self.signed_out_paths)

    @property
    def is_fully_blocked(self) -> bool:
        """Whether there was an edge failure and no path responded, not even from a cache."""
        has_response = self.requests or any(response["status"] for response in self.responses.values())
        return bool(self.edge_failure) and not has_response

    @property
    def is_certain_outage(self) -> bool:
        """Whether an invalid certificate kept visitors away from the whole site."""
        return self.edge_failure in EDGE_OUTAGES and self.is_fully_blocked

    @property
    def failure_percent(self) -> float:
        """The error rate of this round, 0 to 100."""
        return 100.0 * self.failures / self.requests if self.requests else 0.0


class ReleaseObservation(OrganisationRow):
    """One attempt to verify a deployment while it is live.

    `started_at` and `ends_at` are the window; they are null while the observation waits for it to start.
    `next_check_at` and `next_metrics_at` are due times, which a worker claims by moving them to its lease expiry.
    """

    live_period = TenantForeignKey("deployments.LivePeriod", related_name="observations", on_delete=models.CASCADE)
    state = models.CharField(max_length=12, default=VerificationState.PENDING.value)
    reason = models.TextField(blank=True)
    created_at = models.DateTimeField()
    started_at = models.DateTimeField(null=True)
    ends_at = models.DateTimeField(null=True)
    extension_seconds = models.PositiveIntegerField(default=0, db_default=0)  # included in `ends_at`
    finished_at = models.DateTimeField(null=True)
    attempt = models.PositiveIntegerField(default=0, db_default=0)  # the deployment's `verification_attempt`
    public_url = models.URLField(max_length=500, blank=True)  # when the window started
    baseline_version = models.CharField(max_length=100, blank=True)  # the release that the baseline samples are from
    previous_was_failing = models.BooleanField(null=True)  # null: nothing is known about the previous release
    found_regression = models.BooleanField(default=False, db_default=False)  # whatever its cause
    had_failing_dependency = models.BooleanField(default=False, db_default=False)  # so it is repeated
    next_check_at = models.DateTimeField(null=True)
    next_metrics_at = models.DateTimeField(null=True)
    retry_at = models.DateTimeField(null=True)  # once finished: when to test the sources that it could not read
    review_at = models.DateTimeField(null=True)  # once finished: when to compare the verdict with later measurements
    was_contradicted = models.BooleanField(default=False, db_default=False)  # so the next attempt repeats it
    symptoms = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))  # of `Symptom`

    class Meta:
        db_table = "detection_releaseobservation"
        constraints = [
            models.UniqueConstraint(
                fields=["live_period"], condition=Q(finished_at=None), name="one_open_observation_per_live_period"
            ),
            models.CheckConstraint(
                condition=Q(state="pending", finished_at=None)
                | Q(state__in=["verified", "failed", "inconclusive"], finished_at__isnull=False),
                name="finished_observation_has_a_verdict",
            ),
        ]
        indexes = [
            models.Index(fields=["retry_at"], condition=Q(retry_at__isnull=False), name="observations_to_retry"),
            models.Index(fields=["review_at"], condition=Q(review_at__isnull=False), name="observations_to_review"),
        ]

    @property
    def window(self) -> Window | None:
        if self.started_at is None or self.ends_at is None:
            return None
        return Window(self.started_at, self.ends_at, timedelta(seconds=self.extension_seconds))


class SampleProblem(models.TextChoices):
    """Why a sample is not a complete measurement of the release."""

    NONE = ""
    NO_DATA = "no_data"
    SOURCE_ERROR = "source_error"  # the portal could not ask, or the provider returned an error
    OTHER_VERSION = "other_version"
    CACHED = "cached"
    INCOMPLETE = "incomplete"  # lost data, or a page in doubt: it can fail a release but not pass it
    UNCOUNTED_ERRORS = "uncounted_errors"  # a high error rate without the number of requests, so it cannot be tested
    TOO_EARLY = "too_early"  # the reading includes time before the window, or its warm-up
    PRIOR = "prior"  # the traffic before the window, read on purpose


class VerificationSample(OrganisationRow):
    """One measurement of the observed release or, if `is_baseline`, of an earlier one.

    `source` is "url", "host" or the role of a connection.

    - The public URL has one sample for each `path`. `page` is where its redirects led, and `latency_ms` is the median
      time of the whole chain. Earlier versions stored no path, and did not time redirects.
    - A connection's sample covers the `span_seconds` before `measured_at`, and can overlap the previous one. `requests`
      are those that the source observed, `requests_per_minute` is its estimate of all, and `latency_ms` is the p95.
    - The host's sample has `processes`, by name.
    """

    observation = TenantForeignKey(ReleaseObservation, related_name="samples", on_delete=models.CASCADE)
    source = models.CharField(max_length=20, default=PUBLIC_URL_SOURCE)
    path = models.CharField(max_length=MAX_PATH_LENGTH, blank=True, default="", db_default="")
    page = models.CharField(max_length=MAX_PATH_LENGTH, blank=True, default="", db_default="")
    status = models.SmallIntegerField(null=True)  # of the last failure, or else the last response
    fingerprint = models.JSONField(null=True)  # the `Fingerprint` of the last page that was served
    is_signed_in = models.BooleanField(default=False, db_default=False)  # the path itself accepted credentials
    assets = models.JSONField(null=True)  # an `AssetCheck` of all paths, on one of the samples that were taken with it
    pages = models.JSONField(null=True)  # likewise, a `PageCheck` of the learned pages
    is_baseline = models.BooleanField(default=False)
    measured_at = models.DateTimeField()
    span_seconds = models.PositiveIntegerField(default=0)
    delay_seconds = models.PositiveIntegerField(default=0, db_default=0)  # how late the source's data can be
    requests = models.PositiveBigIntegerField(default=0)
    failures = models.PositiveBigIntegerField(default=0)
    client_errors = models.PositiveIntegerField(default=0)  # the failures with a 4xx status
    unavailable = models.PositiveIntegerField(default=0, db_default=0)  # those with no response, or 502 to 504
    requests_per_minute = models.FloatField(null=True)
    probes_per_minute = models.FloatField(default=0, db_default=0)  # what the portal itself sent in that period
    latency_ms = models.FloatField(null=True)
    cpu_load = models.FloatField(default=0, db_default=0)  # per core of the portal's machine, if the site may share it
    error_events_per_minute = models.FloatField(null=True)
    processes = models.JSONField(default=dict, db_default=EMPTY_OBJECT)  # of `StoredProcess`
    problem = models.CharField(max_length=20, blank=True)  # a SampleProblem
    edge_failure = models.CharField(max_length=30, blank=True, default="", db_default="")  # an EdgeFailure
    detail = models.CharField(max_length=MAX_DETAIL_LENGTH, blank=True)  # describes the problem, or the first failure

    class Meta:
        db_table = "detection_verificationsample"
        constraints = [
            models.CheckConstraint(condition=Q(failures__lte=F("requests")), name="sample_failures_within_requests")
        ]
        indexes = [models.Index(fields=["measured_at"], name="verification_samples_by_age")]

    @property
    def started_at(self) -> datetime:
        """The start of the time that the sample covers."""
        return self.measured_at - timedelta(seconds=self.span_seconds)

    @property
    def was_redirected(self) -> bool:
        return self.page not in ("", self.path)


class StoredPage(OrganisationRow):
    """Fingerprints of a path. They apply while the environment has this URL and these `MonitoringHeaders`."""

    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    path = models.CharField(max_length=MAX_PATH_LENGTH)
    public_url = models.URLField(max_length=500)
    headers_id = models.UUIDField(null=True)
    fingerprints = models.JSONField(default=list)  # oldest first

    class Meta:
        abstract = True

    @property
    def variants(self) -> list[Fingerprint]:
        return [Fingerprint.from_json(stored) for stored in self.fingerprints]


class KnownPage(StoredPage):
    """The page that a good release serves at a path. Unlike samples, it does not expire.

    Merging two deployments can leave two rows for a path. The later one applies.
    """

    deployment = TenantForeignKey("deployments.Deployment", related_name="+", on_delete=models.CASCADE)
    updated_at = PastTimeField()
    is_accepted = models.BooleanField(default=False, db_default=False)  # it is the last page that a user accepted


class UnrecognisedPage(StoredPage):
    """A path's latest responses, while none of them is a known page. With a `description`, the page has changed."""

    first_seen_at = PastTimeField()
    revision = models.PositiveIntegerField(default=0)  # increases when yet another page takes its place
    description = models.TextField(blank=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment", "path"], name="one_unrecognised_page_per_path")]

    @property
    def summary(self) -> str:
        return f"The page at {self.path} has changed. {self.description}"


class LearnedSite(OrganisationRow):
    """The pages that verification has learned at `public_url`. Read them through `health.learned_pages`.

    `removed_paths` are never learned again, even at another URL. `next_at` is set until the first search has succeeded.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    public_url = models.URLField(max_length=500)
    pages = models.JSONField(default=list)  # of `LearnedPage`
    removed_paths = ArrayField(models.CharField(max_length=MAX_PATH_LENGTH), default=list)
    next_at = models.DateTimeField(null=True)
    retry_count = models.PositiveSmallIntegerField(default=0)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment"], name="one_learned_site_per_environment")]


class SmokeTestState(models.TextChoices):
    RUNNING = "running"
    PASSED = "passed"
    FAILED = "failed"
    NO_RESULT = "no_result"  # it could not start, was cancelled or missed its deadline
    DISCARDED = "discarded"  # the live release changed meanwhile


class SmokeTest(OrganisationRow):
    """One run of a team's own test, as its pipeline reported it. The command and its output are never stored."""

    live_period = TenantForeignKey("deployments.LivePeriod", related_name="smoke_tests", on_delete=models.CASCADE)
    name = models.CharField(max_length=50, blank=True)
    link = models.URLField(max_length=500, blank=True)
    state = models.CharField(max_length=12, default=SmokeTestState.RUNNING.value)
    started_at = models.DateTimeField()
    deadline = models.DateTimeField()
    finished_at = models.DateTimeField(null=True)
    exit_codes = models.JSONField(default=list)  # one for each attempt; null if it did not finish
    duration_seconds = models.FloatField(null=True)
    baseline_version = models.CharField(max_length=100, blank=True)  # for a failure: the release on which it passed
    other_cause = models.TextField(blank=True)  # what else may explain a failure

    def get_state(self, now: datetime) -> str:
        """Return the state at `now`. A killed pipeline reports nothing, so its row stays `RUNNING`."""
        if self.state != SmokeTestState.RUNNING:
            return self.state
        if self.live_period.ended_at:
            return SmokeTestState.DISCARDED
        return SmokeTestState.NO_RESULT if now > self.deadline else self.state

    @property
    def subject(self) -> str:
        return f"The smoke test “{self.name}”" if self.name else "The smoke test"

    @property
    def counts_against_release(self) -> bool:
        return self.state == SmokeTestState.FAILED and not self.other_cause

    @property
    def is_regression(self) -> bool:
        return self.counts_against_release and bool(self.baseline_version)


class ConditionKind(models.TextChoices):
    """Each kind has one writer and one rule for ending."""

    CHECKS = "checks"
    CERTIFICATE = "certificate"
    CONNECTION = "connection"
    PROCESS = "process"
    DEPENDENCY = "dependency"
    ROLLOUT = "rollout"
    VERIFICATION = "verification"
    SMOKE_TEST = "smoke_test"
    TRIGGER = "trigger"
    ALERT = "alert"
    USER_REPORT = "user_report"


class ConditionEnding(models.TextChoices):
    """How a condition ended. It is stored in `figures`."""

    RECOVERED = "recovered"  # a measurement showed it
    REMOVED = "removed"  # its subject is no longer measured


class Condition(OrganisationRow):
    """One fact about an environment, from `since` until `until`. It has no prose, and is worded when it is read.

    `subject` is the path, process, trigger or other thing that it is about. `live_period` is the one in which it was
    observed, which does not make that release its cause. `figures` are the latest numbers, codes and names.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="conditions", on_delete=models.CASCADE)
    kind = models.CharField(max_length=20)  # a ConditionKind
    subject = models.TextField(blank=True)
    live_period = TenantForeignKey("deployments.LivePeriod", null=True, related_name="+", on_delete=models.SET_NULL)
    since = PastTimeField()
    last_seen_at = PastTimeField()
    until = PastTimeField(null=True)
    figures = models.JSONField(default=dict)

    class Meta:
        constraints = [
            models.CheckConstraint(condition=Q(kind__in=ConditionKind.values), name="condition_kind_is_known"),
            models.UniqueConstraint(
                fields=["organisation", "environment", "kind", "subject"],
                condition=Q(until=None),
                name="one_open_condition_per_subject",
            ),
        ]
        indexes = [models.Index(fields=["environment", "until"], name="conditions_by_end")]

    @property
    def is_open(self) -> bool:
        return self.until is None

    @property
    def has_recovered(self) -> bool:
        return self.figures.get(ENDING_KEY) == ConditionEnding.RECOVERED

    @property
    def was_removed(self) -> bool:
        return self.figures.get(ENDING_KEY) == ConditionEnding.REMOVED


class Failure(OrganisationRow):
    """What people have been told about one period in which something is wrong. Conditions say what is wrong.

    Only `detection.response` writes it. Most fields are those of its `reporting.Progress`.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="failures", on_delete=models.CASCADE)
    started_at = PastTimeField()
    last_seen_at = PastTimeField()
    is_flapping = models.BooleanField(default=False)
    release_id = models.UUIDField(null=True)  # not a foreign key, because a deployment can be merged into another
    problem_key = models.CharField(max_length=120, blank=True)
    outage_started_at = PastTimeField(null=True)
    outage_seen_at = PastTimeField(null=True)
    causes = models.JSONField(default=list, db_default=[])  # of all its problems so far
    reported_at = PastTimeField(null=True)
    reported_need = models.PositiveSmallIntegerField(default=0)
    reported_impact = models.PositiveSmallIntegerField(default=0)
    report_keys = models.JSONField(default=list)  # the deduplication keys of its reports, oldest first
    ended_at = PastTimeField(null=True)
    ending = models.CharField(max_length=30, blank=True)

    class Meta:
        db_table = "detection_failure"
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=Q(ended_at=None),
                name="one_open_failure_per_environment",
            )
        ]

    @property
    def is_open(self) -> bool:
        return self.ended_at is None
