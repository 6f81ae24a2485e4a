"""Provider connections with encrypted credentials, their runners, and their inbound webhook deliveries."""

from datetime import datetime, timedelta
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey
from rollback_portal.distribution import MIN_SUPPORTED_VERSION, is_older

RUNNER_OFFLINE_AFTER = timedelta(seconds=45)


class EncryptedRow(OrganisationRow):
    """Abstract base for a higher app's rows that hold a secret. Key rotation covers every subclass."""

    ciphertext = models.TextField()

    class Meta:
        abstract = True

    @property
    def encryption_context(self) -> str:
        """Binds the ciphertext to this row."""
        return f"{self._meta.db_table}:{self.pk}"


class RunnerState(models.TextChoices):
    """Whether a runner is connected. Derived from its timestamps."""

    PENDING = "pending", "Not enrolled"
    ONLINE = "online", "Online"
    OFFLINE = "offline", "Offline"
    REVOKED = "revoked", "Revoked"


class Runner(OrganisationRow):
    """An agent on a server or in a private network, which polls for jobs. Its tokens are stored as SHA-256 hashes.

    `environments` has patterns: `service/environment`, `service/*` or `environment`. Only the matching environments in
    `environment_ids` may use it. `unused_patterns` are those through which no environment has used it yet.
    """

    name = models.CharField(max_length=120)
    environments = models.JSONField(default=list)
    environment_ids = ArrayField(models.UUIDField(), default=list, db_default=[])
    unused_patterns = ArrayField(models.TextField(), default=list, db_default=[])
    hostname = models.CharField(max_length=255, blank=True)
    version = models.CharField(max_length=40, blank=True)
    inventory = models.JSONField(default=dict)  # {job kind: {target name: description}}
    enrolment_token_hash = models.CharField(max_length=64, null=True, unique=True)
    enrolment_expires_at = models.DateTimeField(null=True)
    token_issued_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    token_hash = models.CharField(max_length=64, null=True, unique=True)
    encrypted_signing_key = models.TextField(blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
    enrolled_at = models.DateTimeField(null=True)
    last_seen_at = models.DateTimeField(null=True)
    revoked_at = models.DateTimeField(null=True)
    outage_noticed_at = models.DateTimeField(null=True)  # both are cleared when it reconnects
    outage_reported_at = models.DateTimeField(null=True)
    outdated_reported_at = models.DateTimeField(null=True)  # cleared when it is upgraded

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "name"], condition=models.Q(revoked_at=None), name="one_active_runner_per_name"
            ),
            models.CheckConstraint(
                condition=models.Q(enrolment_token_hash=None) | models.Q(enrolment_expires_at__isnull=False),
                name="enrolment_token_expires",
            ),
            models.CheckConstraint(
                condition=models.Q(revoked_at=None)
                | models.Q(token_hash=None, enrolment_token_hash=None, encrypted_signing_key=""),
                name="revoked_runner_has_no_secrets",
            ),
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def state(self) -> RunnerState:
        """The current state, by this machine's clock."""
        return self.get_state(timezone.now())

    @property
    def is_outdated(self) -> bool:
        """Whether it last reported a version below the minimum. It may then poll and send results, but gets no job."""
        return not self.revoked_at and bool(self.version) and is_older(self.version, MIN_SUPPORTED_VERSION)

    @property
    def is_available(self) -> bool:
        """Whether it can take jobs now."""
        return self.state == RunnerState.ONLINE and not self.is_outdated

    def get_state(self, now: datetime) -> RunnerState:
        """Return the state at the given time."""
        if self.revoked_at:
            return RunnerState.REVOKED
        if self.enrolled_at is None:
            return RunnerState.PENDING
        is_recent = self.last_seen_at is not None and now - self.last_seen_at < RUNNER_OFFLINE_AFTER
        return RunnerState.ONLINE if is_recent else RunnerState.OFFLINE


class ConnectionQuerySet(models.QuerySet["Connection"]):
    """Connections. Removed ones remain, without credentials, because past requests refer to them."""

    def active_in(self, organisation: Organisation | UUID) -> "ConnectionQuerySet":
        """Return the organisation's connections that have not been removed, ordered by name."""
        return self.filter(organisation=organisation, removed_at=None).order_by("name")


class Connection(OrganisationRow):
    """An organisation's account at a provider. Credentials are write-only: replaceable but never shown.

    `credentials_destination` is the `Destination` that they were entered for. They are sent nowhere else.
    """

    name = models.CharField(max_length=120)
    provider = models.SlugField(max_length=40)
    base_url = models.URLField(max_length=500, blank=True)
    settings = models.JSONField(default=dict)
    encrypted_credentials = models.TextField(blank=True, db_column="sealed_credentials")
    credentials_destination = models.JSONField(null=True)
    credentials_expire_on = models.DateField(null=True)  # as entered by a user; `findings` has the provider's answer
    version = models.PositiveIntegerField(default=1)
    separate_version = models.PositiveIntegerField(null=True)  # the version marked as separate from production
    created_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    checked_at = models.DateTimeField(null=True)
    check_ok = models.BooleanField(null=True)
    findings = models.JSONField(default=list)
    removed_at = models.DateTimeField(null=True)
    runner = TenantForeignKey(Runner, null=True, related_name="connections")

    objects = ConnectionQuerySet.as_manager()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "name"], name="one_connection_per_name")]

    def __str__(self) -> str:
        return self.name

    @property
    def is_marked_separate(self) -> bool:
        """Whether sharing a credential with production was approved. A new target or new credentials end that."""
        return self.separate_version == self.version


class JobState(models.TextChoices):
    """The progress of a runner's job. A trigger allows only forward transitions."""

    QUEUED = "queued", "Queued"
    CLAIMED = "claimed", "Claimed"  # the runner has asked for permission to start
    STARTED = "started", "Running"  # permission was granted
    SILENT = "silent", "No response"  # started, and the portal has stopped waiting for its result
    FINISHED = "finished", "Finished"  # the runner has sent a result
    WITHDRAWN = "withdrawn", "Not started"


class RunnerJob(OrganisationRow):
    """One job for a runner. Read-only and `http` jobs are deleted once their result has been read.

    `result` holds the fields of a `JobResult`. `is_late` means that no worker was waiting for it any more.
    """

    runner = TenantForeignKey(Runner, related_name="jobs")
    connection = TenantForeignKey(Connection, null=True, related_name="runner_jobs")  # null for a read during setup
    attempt_id = models.CharField(max_length=200, blank=True, db_index=True)
    kind = models.CharField(max_length=20)
    target = models.TextField()
    operation = models.TextField()
    read_only = models.BooleanField()
    timeout_seconds = models.FloatField()
    state = models.CharField(max_length=20, choices=JobState, default=JobState.QUEUED)
    encrypted_payload = models.TextField(blank=True)  # the signed message, until the job leaves the queue
    claim = models.CharField(max_length=200, blank=True)
    stop_reason = models.TextField(blank=True)
    output = models.TextField(blank=True)
    result = models.JSONField(null=True)
    encrypted_response = models.TextField(blank=True)  # the data of an `http` or `logs` result
    is_late = models.BooleanField(default=False)
    created_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField()  # it is neither delivered nor started after this
    delivered_at = models.DateTimeField(null=True)
    started_at = models.DateTimeField(null=True)
    last_contact_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)
    collected_at = models.DateTimeField(null=True)  # when a worker read the result, or it was recorded as late

    class Meta:
        constraints = [
            # One attempt can make several HTTP requests, and a command follows its backup. Each is a job.
            models.UniqueConstraint(
                fields=["organisation", "attempt_id", "operation"],
                condition=models.Q(read_only=False) & ~models.Q(kind="http"),
                name="one_mutating_job_per_attempt",
            )
        ]
        indexes = [models.Index(fields=["runner"], condition=models.Q(collected_at=None), name="open_runner_jobs")]


class Receipt(OrganisationRow):
    """The raw body of a verified webhook delivery, stored before it is parsed."""

    connection = TenantForeignKey(Connection, related_name="receipts")
    fingerprint = models.CharField(max_length=64)  # SHA-256 of the bytes
    body = models.BinaryField()
    received_at = models.DateTimeField(auto_now_add=True, db_column="kept_at")

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "connection", "fingerprint"], name="one_receipt_per_fingerprint"
            )
        ]


class Delivery(OrganisationRow):
    """A processed webhook delivery, unique by the provider's ID. Written atomically with its effects."""

    connection = TenantForeignKey(Connection, related_name="deliveries")
    delivery_id = models.CharField(max_length=200)
    event = models.CharField(max_length=200)
    processed_at = models.DateTimeField(auto_now_add=True, db_column="taken_at")

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "connection", "delivery_id"], name="unique_delivery_id_per_connection"
            )
        ]


class RejectionReason(models.TextChoices):
    """Why a webhook delivery, or an alert in it, was rejected."""

    UNAUTHENTICATED = "unauthenticated", "Invalid signature or token"
    TOO_LARGE = "too_large", "Too large"
    MALFORMED = "malformed", "Malformed body"
    INVALID_FIELDS = "invalid_fields", "Missing or invalid fields"
    RATE_LIMITED = "rate_limited", "Rate limited"
    BUSY = "busy", "Write conflict"


class RejectedDelivery(OrganisationRow):
    """Counts a connection's rejected deliveries by reason and hour. `detail` describes the latest one.

    Anonymous senders cause these rows, so their number depends on time alone, never on traffic.
    """

    connection = TenantForeignKey(Connection, related_name="rejected_deliveries")
    reason = models.CharField(max_length=20, choices=RejectionReason)
    hour = models.DateTimeField()
    count = models.PositiveBigIntegerField(default=1)
    detail = models.CharField(max_length=1000)
    first_received_at = models.DateTimeField()
    last_received_at = models.DateTimeField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "connection", "reason", "hour"], name="one_rejection_per_reason_and_hour"
            )
        ]
