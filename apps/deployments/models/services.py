"""Services, with their components and dependencies."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q

from apps.accounts.permission_codes import SCOPED_PERMISSIONS, STORED_PERMISSION_NAMES
from apps.deployments.models.former_names import OrFormer
from apps.deployments.models.querysets import ArchivableQuerySet
from apps.timeline.isolation.foreign_keys import (
    OrganisationRow,
    TenantForeignKey,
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
        permissions = [(right, STORED_PERMISSION_NAMES[right]) for right in sorted(SCOPED_PERMISSIONS)]

    def __str__(self) -> str:
        return self.name

    @property
    def known_slugs(self) -> frozenset[str]:
        """The current slug and all former ones."""
        return frozenset({self.slug, *self.former_slugs})


Service._meta.get_field("slug").register_lookup(OrFormer)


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
