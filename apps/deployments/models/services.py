"""Models for services, environments, releases, deployments, pins and freezes."""

from __future__ import annotations

from datetime import datetime
from functools import cached_property

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q, Value
from django.db.models.functions import Collate

from apps.accounts.permission_codes import PERMISSION_LABELS, SCOPED_PERMISSIONS
from apps.approvals.rules import is_production
from apps.deployments.models.configuration import DeploymentConfigurationFields
from apps.deployments.models.former_names import OrFormer
from apps.deployments.models.images import DeploymentImageFields
from apps.deployments.models.monitoring import DEFAULT_ERROR_THRESHOLD_PERCENT, Monitoring
from apps.deployments.models.querysets import ArchivableQuerySet, VisibleQuerySet
from apps.deployments.models.verification import (
    DEFAULT_VERIFICATION_MINUTES,
    MAX_VERIFICATION_MINUTES,
    Verification,
    VerificationState,
)
from apps.providers.runner_environments import EnvironmentRef
from apps.timeline.isolation.foreign_keys import (
    CachedColumnForeignKey,
    OrganisationRow,
    TenantForeignKey,
    TenantOneToOneField,
)


class Service(OrganisationRow):
    """A customer-facing service with its recovery time objective (RTO)."""

    slug = models.SlugField(max_length=60)
    former_slugs = ArrayField(models.SlugField(max_length=60), default=list, db_default=[])  # maintained by a trigger
    name = models.CharField(max_length=120)
    description = models.TextField(blank=True)
    rto_minutes = models.PositiveIntegerField(default=60)
    audience = models.CharField(max_length=200, blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
    archived_at = models.DateTimeField(null=True)

    objects = ArchivableQuerySet.as_manager()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "slug"], name="one_service_per_slug")]
        permissions = [(right, PERMISSION_LABELS[right]) for right in sorted(SCOPED_PERMISSIONS)]

    def __str__(self) -> str:
        return self.name

    @property
    def known_slugs(self) -> frozenset[str]:
        """The current slug and all former ones."""
        return frozenset({self.slug, *self.former_slugs})


class ServiceComponent(OrganisationRow):
    """A named component of a service, such as "Share links". Retired components remain for past incidents."""

    service = TenantForeignKey(Service, related_name="components")
    name = models.CharField(max_length=120)
    position = models.PositiveSmallIntegerField(default=1)
    retired = models.BooleanField(default=False)

    class Meta:
        db_table = "deployments_part"
        constraints = [models.UniqueConstraint(fields=["service", "name"], name="one_component_per_name")]
        ordering = ["position", "name"]

    def __str__(self) -> str:
        return self.name


class Dependency(OrganisationRow):
    """A dependency of a service: an `internal_service` in the portal, or an external one with a status URL."""

    service = TenantForeignKey(Service, related_name="dependencies", on_delete=models.CASCADE)
    purpose = models.CharField(max_length=60, blank=True)
    internal_service = TenantForeignKey(
        Service, null=True, related_name="dependents", on_delete=models.CASCADE, db_column="own_id"
    )
    name = models.CharField(max_length=120, blank=True)
    status_url = models.URLField(max_length=500, blank=True)
    position = models.PositiveSmallIntegerField(default=1)

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(internal_service=None) ^ Q(name=""), name="dependency_is_internal_or_external"
            ),
            models.CheckConstraint(condition=~Q(internal_service=F("service")), name="no_service_depends_on_itself"),
        ]
        ordering = ["position"]

    def __str__(self) -> str:
        return self.internal_service.name if self.internal_service else self.name


class Environment(OrganisationRow):
    """Where a service runs: its public URL, how to read its live version, and the connections that change it.

    - `serving` is {"path": "/api/health", "header": "x-version"} or {"path": …, "json": "version"}.
    - `probe` and `error_limit_percent` store the monitoring settings. Read them through `monitoring`.
      `monitoring_revision` counts the changes to them, to the public URL and to the version endpoint.
    - `host_report` is the hosting provider's latest report: {"at", "live", "source", "pinned", "addresses", "shares",
      "problem", "by_hand"}. "by_hand" keeps the value reported while nothing was rolled back.
      "problem" is a failed query; the optional "live_problem" is a fault in the live release. A host that reports
      its processes adds "processes": {name: {"restarts", "is_crashing"}}, for those that restarted or are crashing.
      One that reports data stores adds "dependencies": [{"name", "problem"}], where an empty problem means none.
    - `url_report` is the version last read from the public URL: {"at", "version"}.
    - `live` is derived from both and from registrations. `live_source` names its source (host, address, run or
      registration), and `live_seen_at` is when that source last confirmed it.
    - `desired` is the release being rolled out, until the rollout completes or is undone. `stuck_reason` is set while
      the rollout is stuck.
    """

    organisation = CachedColumnForeignKey(
        "accounts.Organisation", on_delete=models.PROTECT, related_name="environments", db_index=False
    )
    service = TenantForeignKey(Service, related_name="environments")
    name = models.SlugField(max_length=60)
    former_names = ArrayField(models.SlugField(max_length=60), default=list, db_default=[])  # maintained by a trigger
    kind = models.CharField(max_length=40, default="production")
    public_url = models.URLField(max_length=500, blank=True)
    serving = models.JSONField(default=dict, blank=True)
    probe = models.JSONField(default=dict, blank=True)
    error_limit_percent = models.FloatField(default=DEFAULT_ERROR_THRESHOLD_PERCENT)
    monitoring_revision = models.PositiveIntegerField(default=0, db_default=0)
    verification_minutes = models.PositiveSmallIntegerField(
        default=DEFAULT_VERIFICATION_MINUTES, db_default=DEFAULT_VERIFICATION_MINUTES
    )
    requires_verification_in = TenantForeignKey("self", null=True, related_name="+")  # see `releases.promotion`
    requires_rollback_readiness = models.BooleanField(default=False, db_default=False)  # otherwise the gate only warns
    live = TenantForeignKey("Deployment", null=True, related_name="+")
    live_since = models.DateTimeField(null=True)
    live_source = models.CharField(max_length=20, blank=True, default="", db_default="", db_column="live_by")
    live_seen_at = models.DateTimeField(null=True)
    desired = TenantForeignKey("Deployment", null=True, related_name="+")
    stuck_reason = models.CharField(max_length=500, blank=True, default="", db_default="")
    host_report = models.JSONField(default=dict, blank=True, db_column="host_says")
    url_report = models.JSONField(
        default=dict, blank=True, db_default=models.Value({}, models.JSONField()), db_column="address_says"
    )
    # The next polls for the live release and for rollback targets. Null means as soon as possible.
    next_poll_at = models.DateTimeField(null=True, db_column="look_at")
    next_targets_poll_at = models.DateTimeField(null=True, db_column="targets_at")
    created_at = models.DateTimeField(auto_now_add=True)
    archived_at = models.DateTimeField(null=True)

    objects = ArchivableQuerySet.as_manager()
    open_pins: list[Pin]  # set by `prefetch_open_pins`

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["service", "name"], name="one_environment_per_name"),
            models.CheckConstraint(
                condition=Q(verification_minutes__range=(1, MAX_VERIFICATION_MINUTES)),
                name="verification_minutes_in_range",
            ),
            models.CheckConstraint(
                condition=~Q(requires_verification_in=F("id")), name="environment_is_not_its_own_prerequisite"
            ),
        ]
        permissions = [(right, PERMISSION_LABELS[right]) for right in sorted(SCOPED_PERMISSIONS)]

    def __str__(self) -> str:
        return f"{self.service.name} {self.name}"

    @property
    def known_names(self) -> frozenset[str]:
        """The current name and all former ones."""
        return frozenset({self.name, *self.former_names})

    @property
    def monitoring(self) -> Monitoring:
        return Monitoring.from_stored(self.probe or {}, self.error_limit_percent)

    @property
    def has_version_check(self) -> bool:
        """Whether the served version can be read from the public URL."""
        return bool(self.serving and self.public_url)

    @property
    def is_production(self) -> bool:
        """Whether it is protected as production. Unknown kinds accepted by an earlier version count as production."""
        return is_production(self.kind)

    @property
    def hold_reason(self) -> str:
        """What makes the hosting provider ignore deployments after a rollback, and how to lift it. Usually empty."""
        return str(self.host_report.get("hold", ""))

    @property
    def live_problem(self) -> str:
        """The fault that the hosting provider last reported, or "" if another release has gone live since then."""
        problem: str = self.host_report.get("live_problem", "")
        if not problem or not self.live_since:
            return problem
        reported_at = datetime.fromisoformat(self.host_report["at"])
        return problem if reported_at >= self.live_since else ""

    @property
    def stuck_release(self) -> Deployment | None:
        """The release whose rollout is stuck, if any."""
        return self.desired if self.stuck_reason else None

    @property
    def stuck_upgrade(self) -> Deployment | None:
        """The newer release that is failing to replace the live one, or None if no such rollout is stuck."""
        if not self.stuck_reason:
            return None
        incoming = self.stuck_release
        live = self.live
        if not incoming or not live or incoming == live:
            return None
        is_upgrade = incoming.deployed_at >= live.deployed_at  # otherwise it is a rollback that is stuck
        return incoming if is_upgrade else None

    def to_ref(self) -> EnvironmentRef:
        """Return the environment as a runner's allowlist sees it."""
        return EnvironmentRef(
            id=self.pk,
            service=self.service.slug,
            name=self.name,
            kind=self.kind,
            is_production=self.is_production,
            is_archived=self.archived_at is not None,
            created_at=self.created_at,
            former_services=self.service.former_slugs,
            former_names=self.former_names,
        )

    def rollback_source(self, target: Deployment | None = None) -> Deployment | None:
        """Return the release that a rollback to `target` moves away from.

        That is normally `live`, which serves the traffic. During a rollout it can be `desired`, the incoming release.
        """
        if target is not None and target.pk == self.desired_id:  # the target is already being rolled out
            return self.live
        if target is not None and target.pk == self.live_id:  # the target is still live, so abort any rollout
            return self.desired or self.live
        # The provider is still configured to run a stuck newer release, so the rollback must replace that one.
        return self.stuck_upgrade or self.live

    @cached_property
    def connected_roles(self) -> frozenset[str]:
        """The roles that have a connection (hosting, flags …), cached."""
        return frozenset(self.connections.values_list("role", flat=True))


Service._meta.get_field("slug").register_lookup(OrFormer)
Environment._meta.get_field("name").register_lookup(OrFormer)


class EnvironmentConnection(OrganisationRow):
    """Assigns a connection to a role (hosting, flags, cache …) in an environment."""

    environment = TenantForeignKey(Environment, related_name="connections", on_delete=models.CASCADE)
    role = models.CharField(max_length=20)
    connection = TenantForeignKey("providers.Connection", related_name="uses")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment", "role"], name="one_connection_per_role")]
        indexes = [models.Index(fields=["connection", "id"], name="uses_of_a_connection")]


class Release(OrganisationRow):
    """A service's code, or one image of it, identified by content and shared by its deployments in every environment.

    `releases.linking` derives every field from the deployments; `version` is only a label. Whether a release is rolled
    back or known bad comes from `releases.verdicts`.
    """

    service = TenantForeignKey(Service, related_name="releases")
    key = models.CharField(max_length=220)  # its strongest known identity, such as "commit:<hash>"
    version = models.CharField(max_length=100)
    commit = models.CharField(max_length=64, blank=True)
    image_digest = models.CharField(max_length=200, blank=True)  # empty if unknown
    first_deployed_at = models.DateTimeField()

    class Meta:
        constraints = [
            # The condition is always true. Updating a column of a non-partial unique index waits for every transaction
            # that has checked a foreign key to the row, which can deadlock.
            models.UniqueConstraint(
                fields=["service", "key"], condition=Q(key__isnull=False), name="one_release_per_identity"
            )
        ]
        indexes = [
            models.Index(fields=["service", "-first_deployed_at", "-id"], name="service_releases_newest_first"),
            models.Index(fields=["service", "commit"], name="builds_of_a_commit"),
        ]

    def __str__(self) -> str:
        return self.version

    @property
    def is_one_of_several_builds(self) -> bool:
        """Whether only its image digest tells it from other releases of its commit."""
        return self.key.startswith("build:")


class Deployment(DeploymentConfigurationFields, DeploymentImageFields, OrganisationRow):
    """A release in one environment, with everything that it changed.

    `good` and the `rolled_back_*` fields record what happened to this deployment. Use `releases.verdicts` to find out
    what they mean for its release.
    """

    service = TenantForeignKey(Service, related_name="deployments")
    environment = TenantForeignKey(Environment, related_name="deployments")
    reference = models.CharField(max_length=200)
    version = models.CharField(max_length=100)
    commit = models.CharField(max_length=64, blank=True)
    image_digest = models.CharField(max_length=200, blank=True, default="", db_default="")
    immutable_id = models.CharField(max_length=200, blank=True, default="", db_default="")  # from the provider
    release = TenantForeignKey(Release, null=True, related_name="deployments")  # null until it is first linked
    is_linked = models.BooleanField(default=False, db_default=False)  # whether `release` reflects the fields above
    author = models.CharField(max_length=200, blank=True)
    summary = models.CharField(max_length=300, blank=True)
    provider_url = models.URLField(max_length=500, blank=True, default="", db_default="")  # its page at the provider
    deployed_at = models.DateTimeField()
    good = models.BooleanField(null=True)
    verification_state = models.CharField(max_length=12, blank=True, default="", db_default="")  # "": never observed
    verification_reason = models.TextField(blank=True, default="", db_default="")
    verification_coverage = models.CharField(max_length=100, blank=True, default="", db_default="")  # of the last pass
    verification_attempt = models.PositiveIntegerField(default=0, db_default=0)  # a change restarts the observation
    # The state above is that of the latest attempt. These outlast an attempt that is pending or finds nothing.
    passed_verification = models.BooleanField(default=False, db_default=False)  # and nothing was found against it since
    adverse_evidence_at = models.DateTimeField(null=True)  # it looked faulty, but not conclusively; a pass clears this
    failed_previous_attempt = models.BooleanField(default=False, db_default=False)  # applies only while pending
    preview_reviewed = models.BooleanField(null=True)
    flags = ArrayField(models.CharField(max_length=100), default=list)
    migrations = models.JSONField(default=list)
    migrations_reported = models.BooleanField(default=False, db_default=False)  # read `has_migration_report`
    losses = models.JSONField(default=list)
    playbook = models.SlugField(max_length=100, blank=True)
    checked_at = models.DateTimeField(null=True)
    usable = models.BooleanField(null=True)
    usable_reason = models.CharField(max_length=300, blank=True)
    # The rollback and its cause, such as "RB-7 because of INC-12".
    rolled_back_by = models.CharField(max_length=100, blank=True, default="", db_default="", db_column="taken_back_by")
    # The next three apply only while `rolled_back_by` is set.
    rolled_back_at = models.DateTimeField(null=True)
    rolled_back_to = TenantForeignKey("self", null=True, related_name="+")
    rolled_back_for_incident = models.BooleanField(default=False, db_default=False)  # by a run that was not a drill
    # The digests of the other builds of its commit to which its verdicts do not apply.
    exempt_builds = ArrayField(models.CharField(max_length=200), default=list, db_default=[])
    served_at = models.DateTimeField(null=True)  # first time live here; null if never observed live
    went_live_at = models.DateTimeField(null=True)  # latest time that it went live
    # Set if the release was already live when it was first observed. `went_live_at` is then an estimate.
    already_live_at = models.DateTimeField(null=True)
    discovered = models.BooleanField(default=False, db_default=False, db_column="found")  # polled but not registered
    # True once the hosting provider has listed it, and False for a registration that it does not list. Null if there
    # is no provider, or if it could not tell.
    confirmed = models.BooleanField(null=True)
    registered_at = models.DateTimeField(null=True)  # latest registration; null in older rows
    aliases = ArrayField(models.CharField(max_length=200), default=list, db_default=[])  # other names that resolve
    merged_ids = ArrayField(models.UUIDField(), default=list, db_default=[])  # of duplicates that were merged into it
    created_at = models.DateTimeField(auto_now_add=True)

    objects = VisibleQuerySet.as_manager()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["environment", "reference"], name="one_deployment_per_reference"),
            models.CheckConstraint(
                condition=Q(verification_state__in=["", *VerificationState.values]), name="verification_state_is_known"
            ),
        ]
        indexes = [
            models.Index(fields=["environment", "-deployed_at"], name="deployments_newest_first"),
            models.Index(fields=["organisation", "-deployed_at", "-id"], name="releases_newest_first"),
            models.Index("organisation", Collate("version", "C"), name="releases_by_version"),
            models.Index("organisation", Collate("commit", "C"), name="releases_by_commit"),
            models.Index(fields=["service"], condition=Q(is_linked=False), name="deployments_to_link"),
            models.Index(
                fields=["environment"], condition=Q(verification_state="pending"), name="deployments_to_verify"
            ),
        ]

    def __str__(self) -> str:
        return self.version

    @property
    def verification(self) -> Verification:
        """The result of automatically verifying this deployment. A person's own verdict is in the `good` field."""
        if self.verification_state:
            state = VerificationState(self.verification_state)
            coverage = self.verification_coverage if state == VerificationState.VERIFIED else ""
            return Verification(state, self.verification_reason, coverage)
        has_been_live = self.served_at is not None
        if not has_been_live:
            return Verification(VerificationState.PENDING, "Not observed live yet.")
        # It went live, but its health was never checked.
        return Verification(VerificationState.INCONCLUSIVE, "Not observed while it was live.")

    @property
    def has_passed_verification(self) -> bool:
        """Whether it passed, and no later attempt found anything against it. Mirrors `HAS_PASSED_VERIFICATION`."""
        if self.verification_state in (VerificationState.PENDING, VerificationState.INCONCLUSIVE):
            return self.passed_verification
        return self.verification_state == VerificationState.VERIFIED

    @property
    def has_failed_verification(self) -> bool:
        """Whether it failed, and no later attempt has passed. Mirrors `HAS_FAILED_VERIFICATION`."""
        if self.verification_state == VerificationState.PENDING:
            return self.failed_previous_attempt and not self.passed_verification
        return self.verification_state == VerificationState.FAILED

    @property
    def has_migration_report(self) -> bool:
        """Whether `migrations` is complete. An empty list means "none" only if the registration said so."""
        return self.migrations_reported or bool(self.migrations)

    @property
    def references(self) -> frozenset[str]:
        """The reference, and the aliases that can identify it. One without a digit, such as "latest", cannot."""
        identifying_aliases = [alias for alias in self.aliases if any(char.isdigit() for char in alias)]
        return frozenset({self.reference, *identifying_aliases})

    def add_alias(self, name: str) -> None:
        """Keep a registered reference or a former label resolvable. Does not save."""
        if name and name not in (self.reference, *self.aliases):
            self.aliases = [*self.aliases, name]

    def replace_reference(self, reference: str) -> None:
        """Set the reference, and keep the former one as an alias. Does not save."""
        former_reference = self.reference
        self.reference = reference
        self.add_alias(former_reference)

    def has_same_release(self, other: Deployment | None) -> bool:
        """Return True if `other` is a separate deployment of the same release, meaning the same code and image."""
        if other is None or other == self:
            return False
        return self.release_id is not None and self.release_id == other.release_id


class Pin(OrganisationRow):
    """After a rollback, blocks other versions at the deploy gate until a redeployment is approved or rolled forward.

    `holds` is whether the hosting provider also holds new releases back (built but not promoted); null if unknown.
    """

    environment = TenantForeignKey(Environment, related_name="pins")
    deployment = TenantForeignKey(Deployment, related_name="+")
    rollback_id = models.UUIDField(null=True)
    holds = models.BooleanField(null=True)
    exempt_deployment_ids = ArrayField(models.UUIDField(), default=list, db_default=[])  # if the rollback did not help
    since = models.DateTimeField()
    lifted_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["environment"], condition=Q(lifted_at=None), name="one_pin_per_environment")
        ]


class FreezeSwitch(OrganisationRow):
    """An environment's kill switch. The row always exists, so that each intent to act can lock it.

    Only freeze operations write it. `frozen_connections` lists the IDs of the connections that act on accounts frozen
    through another environment; nothing is sent through them.
    """

    environment = TenantOneToOneField(Environment, on_delete=models.CASCADE, related_name="freeze_switch")
    frozen = models.BooleanField(default=False)
    generation = models.BigIntegerField(default=0)
    frozen_connections = models.JSONField(default=list, db_default=Value([], models.JSONField()), db_column="held")


def prefetch_open_pins() -> models.Prefetch:
    """Return the prefetch that sets `Environment.open_pins`."""
    return models.Prefetch("pins", Pin.objects.filter(lifted_at=None).select_related("deployment"), "open_pins")
