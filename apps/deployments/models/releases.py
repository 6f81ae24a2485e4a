"""Releases, and their deployments to environments."""

from __future__ import annotations

from datetime import datetime

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Collate
from django.urls import reverse

from apps.deployments.models.configuration import DeploymentConfigurationFields
from apps.deployments.models.images import DeploymentImageFields
from apps.deployments.models.querysets import VisibleQuerySet
from apps.deployments.models.services import Service
from apps.deployments.models.trials import DeploymentTrialFields
from apps.deployments.models.verification import (
    Verification,
    VerificationState,
)
from apps.timeline.isolation.foreign_keys import (
    OrganisationRow,
    TenantForeignKey,
)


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


class Deployment(DeploymentConfigurationFields, DeploymentImageFields, DeploymentTrialFields, OrganisationRow):
    """A release in one environment, with everything that it changed.

    `good` and the `rolled_back_*` fields record what happened to this deployment. Use `releases.verdicts` to find out
    what they mean for its release.
    """

    service = TenantForeignKey(Service, related_name="deployments")
    environment = TenantForeignKey("deployments.Environment", related_name="deployments")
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
    good = models.BooleanField(null=True)  # None until it is marked good or bad
    verification_state = models.CharField(max_length=12, blank=True, default="", db_default="")  # "": never observed
    verification_reason = models.TextField(blank=True, default="", db_default="")
    verification_coverage = models.CharField(max_length=100, blank=True, default="", db_default="")  # of the last pass
    is_single_page_pass = models.BooleanField(default=False, db_default=False)  # the last pass checked nothing else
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
    def history_url(self) -> str:
        """The URL of its row in the service's deployment history."""
        query = {"deployment": str(self.pk)}
        return reverse("releases:service", args=[self.service.slug], query=query, fragment=f"deployment-{self.pk}")

    @property
    def verification(self) -> Verification:
        """The result of automatically verifying this deployment. A person's own verdict is in the `good` field."""
        if self.verification_state:
            state = VerificationState(self.verification_state)
            if state == VerificationState.VERIFIED:
                return Verification(
                    state, self.verification_reason, self.verification_coverage, self.is_single_page_pass
                )
            return Verification(state, self.verification_reason)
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
    def released_at(self) -> datetime:
        """When it was deployed or first live, whichever is earlier. It may have been registered after it went live."""
        return min(self.deployed_at, self.served_at or self.deployed_at)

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

    def get_name_beside(self, other: Deployment | None) -> str:
        """Return the version for a text that also names `other`, with a note if the two have the same version."""
        if other is None or other == self or other.version != self.version:
            return self.version
        later = max(self, other, key=lambda deployment: (deployment.deployed_at, deployment.pk))
        if later.is_configuration_change:
            return f"{self.version} ({'changed' if self == later else 'earlier'} configuration)"
        return f"{self.version} ({'later' if self == later else 'earlier'} deployment)"

    def reconfigures_release(self) -> bool:
        """Return True if it deploys a release again with other variables or a new flag. No query without flags."""
        if self.is_configuration_change or not self.flags or self.release_id is None:
            return self.is_configuration_change
        earlier = Deployment.objects.filter(
            environment=self.environment_id, release=self.release_id, deployed_at__lt=self.deployed_at
        )
        flag_lists = list(earlier.values_list("flags", flat=True))
        return bool(flag_lists) and not any(set(self.flags) <= set(flags) for flags in flag_lists)

    def has_same_release(self, other: Deployment | None) -> bool:
        """Return True if `other` is a separate deployment of the same release, meaning the same code and image."""
        if other is None or other == self:
            return False
        return self.release_id is not None and self.release_id == other.release_id
