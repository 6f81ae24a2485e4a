"""Environments, and the connections assigned to them."""

from __future__ import annotations

from functools import cached_property

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q

from apps.accounts.permission_codes import SCOPED_PERMISSIONS, STORED_PERMISSION_NAMES
from apps.approvals.rules import is_production
from apps.deployments.models.fix_blocks import FixBlock
from apps.deployments.models.former_names import OrFormer
from apps.deployments.models.host_state import HostState
from apps.deployments.models.monitoring import DEFAULT_ERROR_THRESHOLD_PERCENT, Monitoring
from apps.deployments.models.pins import Pin
from apps.deployments.models.querysets import ArchivableQuerySet
from apps.deployments.models.releases import Deployment
from apps.deployments.models.services import Service
from apps.deployments.models.verification import (
    DEFAULT_VERIFICATION_MINUTES,
    MAX_VERIFICATION_MINUTES,
)
from apps.providers.runner_environments import EnvironmentRef
from apps.timeline.clock_state import PastTimeField
from apps.timeline.isolation.foreign_keys import (
    CachedColumnForeignKey,
    OrganisationRow,
    TenantForeignKey,
)
from rollback_portal.stored_json import parse_stored


class Environment(OrganisationRow):
    """Where a service runs: its public URL, how to read its live version, and the connections that change it.

    - `version_endpoint` is {"path": "/api/health", "header": "x-version"} or {"path": …, "json": "version"}.
    - `probe_settings` and `error_threshold_percent` store the monitoring settings. Read them through `monitoring`.
      `monitoring_revision` counts the changes to them, to the public URL and to the version endpoint.
    - `host_report` is the hosting provider's latest report. Read it through `host_state`.
    - `has_workers` is whether it last reported background workers. It is a column because lists defer the report.
    - `url_report` is the version last read from the public URL: {"at", "version"}.
    - `live` is derived from both and from registrations. `live_source` names its source (host, address, run or
      registration), and `live_seen_at` is when that source last confirmed it.
    - `desired` is the release being rolled out, until the rollout completes or is undone. `stuck_reason` is set while
      the rollout is stuck.
    - `waiting_since` and `waiting_reason` are set while the live release waits to start, as for a migration job.
      `serving_since` is when its last delayed start ended. Read them through `health.periods`.
    - `maintenance_started_at` and `maintenance_ended_at` are the latest time in which a run showed a maintenance page.
    """

    organisation = CachedColumnForeignKey(
        "accounts.Organisation", on_delete=models.PROTECT, related_name="environments", db_index=False
    )
    service = TenantForeignKey(Service, related_name="environments")
    name = models.SlugField(max_length=60)
    former_names = ArrayField(models.SlugField(max_length=60), default=list, db_default=[])  # maintained by a trigger
    kind = models.CharField(max_length=40, default="production")
    public_url = models.URLField(max_length=500, blank=True)
    version_endpoint = models.JSONField(default=dict, blank=True, db_column="serving")
    probe_settings = models.JSONField(default=dict, blank=True, db_column="probe")
    error_threshold_percent = models.FloatField(
        default=DEFAULT_ERROR_THRESHOLD_PERCENT, db_column="error_limit_percent"
    )
    monitoring_revision = models.PositiveIntegerField(default=0, db_default=0)
    notifies_outages = models.BooleanField(default=True, db_default=True)  # changes no measurement, so no revision
    verification_minutes = models.PositiveSmallIntegerField(
        default=DEFAULT_VERIFICATION_MINUTES, db_default=DEFAULT_VERIFICATION_MINUTES
    )
    requires_verification_in = TenantForeignKey("self", null=True, related_name="+")  # see `releases.promotion`
    requires_rollback_readiness = models.BooleanField(default=False, db_default=False)  # otherwise the gate only warns
    stored_fix_blocks = models.JSONField(default=list, blank=True, db_default=models.Value([], models.JSONField()))
    tries_target = models.BooleanField(default=False, db_default=False)  # see `services.trial_settings`
    trial_headers_host = models.CharField(max_length=64, blank=True, default="", db_default="")
    live = TenantForeignKey(Deployment, null=True, related_name="+")
    live_since = PastTimeField(null=True)
    live_source = models.CharField(max_length=20, blank=True, default="", db_default="", db_column="live_by")
    live_seen_at = models.DateTimeField(null=True)
    desired = TenantForeignKey(Deployment, null=True, related_name="+")
    stuck_reason = models.CharField(max_length=500, blank=True, default="", db_default="")
    waiting_since = PastTimeField(null=True)
    waiting_reason = models.CharField(max_length=500, blank=True, default="", db_default="")
    serving_since = PastTimeField(null=True)
    maintenance_started_at = PastTimeField(null=True)
    maintenance_ended_at = PastTimeField(null=True)
    host_report = models.JSONField(default=dict, blank=True, db_column="host_says")
    has_workers = models.BooleanField(default=False, db_default=False)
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
    has_open_pin: bool  # annotated by `poll_schedule.claim_due`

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
        permissions = [(right, STORED_PERMISSION_NAMES[right]) for right in sorted(SCOPED_PERMISSIONS)]

    def __str__(self) -> str:
        return f"{self.service.name} {self.name}"

    @property
    def known_names(self) -> frozenset[str]:
        """The current name and all former ones."""
        return frozenset({self.name, *self.former_names})

    @property
    def monitoring(self) -> Monitoring:
        return Monitoring.from_stored(self.probe_settings or {}, self.error_threshold_percent)

    @property
    def jobs_caveat(self) -> str:
        """The sentence to add wherever the environment is called healthy, or "". A smoke test is no health check."""
        return "Health checks do not cover background jobs." if self.has_workers else ""

    @property
    def host_state(self) -> HostState:
        return HostState.from_stored(self.host_report)

    @property
    def fix_blocks(self) -> list[FixBlock]:
        """The rollbacks that await their fix, oldest first."""
        return [parse_stored(FixBlock, stored) for stored in self.stored_fix_blocks]

    @property
    def has_version_check(self) -> bool:
        """Whether the served version can be read from the public URL."""
        return bool(self.version_endpoint and self.public_url)

    @property
    def is_production(self) -> bool:
        """Whether it is protected as production. Unknown kinds accepted by an earlier version count as production."""
        return is_production(self.kind)

    @property
    def hold_reason(self) -> str:
        """What makes the hosting provider ignore deployments after a rollback, and how to lift it. Usually empty."""
        return self.host_state.hold_reason

    @property
    def live_problem(self) -> str:
        """The fault that the hosting provider last reported, or "" if another release has gone live since then."""
        if self.is_waiting_to_start:  # a rollout, which `waiting_reason` describes
            return ""
        host = self.host_state
        return "" if host.is_in_transition or host.predates(self.live_since) else host.live_problem

    @property
    def live_transition(self) -> str:
        """The start or switch that the hosting provider last reported, or "". It is no fault, but no health either."""
        host = self.host_state
        return host.live_problem if host.is_in_transition and not host.predates(self.live_since) else ""

    @property
    def is_under_maintenance(self) -> bool:
        """Whether a run is showing a maintenance page as planned. Announced maintenance is not included."""
        return self.maintenance_started_at is not None and self.maintenance_ended_at is None

    @property
    def is_waiting_to_start(self) -> bool:
        """Whether the host has installed the live release, but has not started it yet."""
        return self.waiting_since is not None and self.desired_id == self.live_id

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
        return frozenset(link.role for link in self.connections.all())


Environment._meta.get_field("name").register_lookup(OrFormer)


class EnvironmentConnection(OrganisationRow):
    """Assigns a connection to a role (hosting, flags, cache …) in an environment."""

    environment = TenantForeignKey(Environment, related_name="connections", on_delete=models.CASCADE)
    role = models.CharField(max_length=20)
    connection = TenantForeignKey("providers.Connection", related_name="uses")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment", "role"], name="one_connection_per_role")]
        indexes = [models.Index(fields=["connection", "id"], name="uses_of_a_connection")]
