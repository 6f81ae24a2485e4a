"""Models for the container images of deployments, and for the results of their latest registry lookups."""

from __future__ import annotations

import re
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from typing import Any

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.utils import timezone

from apps.core.clock import is_recent
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey
from rollback_portal.stored_json import parse_stored

MAX_RESULT_AGE = timedelta(hours=3)  # an older result counts as pending
MAX_MISSING_AGE = timedelta(hours=1)  # shorter, because this result blocks rollbacks
HAS_MISSING_IMAGE = Q(image_missing_until__gt=Now())
DIGEST_RE = re.compile(r"(@sha256:[0-9a-f]{12})[0-9a-f]{52}$")


class ImageState(models.TextChoices):
    """What is known about an image, worst first. Only `MISSING` makes a deployment unavailable."""

    MISSING = "missing"
    MISSING_BUT_RUNNING = "missing_but_running"
    INCOMPLETE = "incomplete"
    TAG_MOVED = "tag_moved"
    NO_ACCESS = "no_access"
    RATE_LIMITED = "rate_limited"
    ERROR = "error"
    PENDING = "pending"
    PRESENT = "present"


CONCLUSIVE_STATES = (ImageState.PRESENT, ImageState.INCOMPLETE, ImageState.MISSING)  # of a lookup
SUMMARIES = {
    ImageState.MISSING: "The image {image} is missing from its registry.",
    ImageState.MISSING_BUT_RUNNING: "The image {image} is missing from its registry, so new nodes cannot start it.",
    ImageState.INCOMPLETE: "Some platforms of the image {image} are missing from its registry.",
    ImageState.TAG_MOVED: "The tag of {image} now names another image than the one that was deployed.",
    ImageState.NO_ACCESS: "The portal has no access to the image {image}, so it cannot confirm that it exists.",
    ImageState.RATE_LIMITED: "The image {image} could not be checked because of the registry's rate limit.",
    ImageState.ERROR: "The image {image} could not be checked in its registry.",
    ImageState.PENDING: "Its images have not been checked in their registry recently.",
    ImageState.PRESENT: "Its images are in their registry.",
}


@dataclass(frozen=True)
class ImageReport:
    """The worst result among a deployment's images.

    `detail` is the error of a failed lookup, which is only for internal users. `connection_id` is the connection that
    made the lookup, or "" if it was anonymous.
    """

    state: ImageState
    image: str = ""
    registry: str = ""
    detail: str = ""
    connection_id: str = ""
    checked_at: datetime | None = None

    @property
    def summary(self) -> str:
        """The result as a sentence, for everyone who may see the deployment. A digest is abbreviated."""
        return SUMMARIES[self.state].format(image=DIGEST_RE.sub(r"\1", self.image))

    def to_json(self) -> dict[str, object]:
        """Return the stored form."""
        return {**asdict(self), "checked_at": self.checked_at.isoformat() if self.checked_at else None}

    @classmethod
    def from_json(cls, stored: dict[str, Any]) -> ImageReport:
        """Parse the stored form."""
        checked_at = datetime.fromisoformat(stored["checked_at"]) if stored["checked_at"] else None
        return parse_stored(cls, stored, checked_at=checked_at, state=ImageState(stored["state"]))


@dataclass(frozen=True)
class ImageFinding:
    """What a registry said about an image, and when."""

    state: ImageState
    checked_at: datetime


class DeploymentImageFields(models.Model):
    """A deployment's images. `targets.image_checks` writes every field."""

    images = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))  # of `ContainerImage`
    stored_image_report = models.JSONField(null=True)  # read `image_report`
    image_missing_until = models.DateTimeField(null=True)  # when a `MISSING` result stops blocking rollbacks
    next_image_check_at = models.DateTimeField(null=True, db_index=True)  # null while its images are not monitored

    class Meta:
        abstract = True

    @property
    def has_missing_image(self) -> bool:
        """Whether a recent check found an image missing. Mirrors `HAS_MISSING_IMAGE`."""
        return self.image_missing_until is not None and self.image_missing_until > timezone.now()

    @property
    def had_missing_image(self) -> bool:
        """Whether the last conclusive check found an image missing, however long ago."""
        return self.image_missing_until is not None

    @property
    def image_report(self) -> ImageReport | None:
        """The result of the last registry check of the images: pending if absent or stale, None without images."""
        if not self.images:
            return None
        report = ImageReport.from_json(self.stored_image_report) if self.stored_image_report else None
        if report is None or report.checked_at is None:
            return ImageReport(ImageState.PENDING)
        if report.state == ImageState.MISSING:
            is_current = self.has_missing_image  # this result has its own expiry time
        else:
            is_current = is_recent(report.checked_at, timezone.now(), MAX_RESULT_AGE)
        return report if is_current else ImageReport(ImageState.PENDING)


class RegistryImage(OrganisationRow):
    """The latest lookup of an image through one connection, or anonymously. Environments share it until it expires.

    `digest` and `children` are from the last manifest that was seen, and `former_digests` from earlier ones. No request
    is sent to the registry through the same connection before `retry_at`. A lookup that fails keeps the last conclusive
    result in `conclusive_state` and `conclusive_at`.
    """

    connection = TenantForeignKey("providers.Connection", null=True, related_name="+")
    registry = models.CharField(max_length=300)
    name = models.CharField(max_length=700)  # canonical
    state = models.CharField(max_length=20)
    detail = models.CharField(max_length=500, blank=True)
    digest = models.CharField(max_length=200, blank=True)
    children = ArrayField(models.CharField(max_length=200), default=list)
    former_digests = ArrayField(models.CharField(max_length=200), default=list)
    checked_at = models.DateTimeField()
    expires_at = models.DateTimeField()
    retry_at = models.DateTimeField(null=True)
    conclusive_state = models.CharField(max_length=20, blank=True, default="", db_default="")  # read `finding`
    conclusive_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "name", "connection"], nulls_distinct=False, name="one_lookup_per_image"
            )
        ]
        indexes = [
            models.Index(
                fields=["organisation", "registry"], condition=Q(retry_at__isnull=False), name="registries_backing_off"
            )
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def finding(self) -> ImageFinding | None:
        """The result of the last conclusive lookup, or None if there has been none."""
        if self.state in CONCLUSIVE_STATES:
            return ImageFinding(ImageState(self.state), self.checked_at)
        return ImageFinding(ImageState(self.conclusive_state), self.conclusive_at) if self.conclusive_at else None

    def resolves_to_other_than(self, digest: str) -> bool:
        """Return True if the name is known to resolve to another image than the one with this digest."""
        return bool(digest and self.digest) and digest not in (self.digest, *self.children)

    def has_moved_from(self, digest: str) -> bool:
        """Return True if the name was seen to resolve to this digest, and now resolves to another."""
        return digest in self.former_digests and self.resolves_to_other_than(digest)
