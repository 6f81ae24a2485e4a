"""Whether a deployment can be served again, according to its hosting provider and its images' registries. No I/O."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import Q
from django.utils import timezone

from apps.core.clock import is_recent
from apps.deployments.models import HAS_MISSING_IMAGE, Deployment, ImageReport, ImageState

MAX_CHECK_AGE = timedelta(hours=1)  # older checks show as "not checked recently"
IS_UNAVAILABLE = Q(usable=False) | HAS_MISSING_IMAGE  # by stored results


@dataclass(frozen=True)
class Availability:
    """`usable` is None if that is unknown. A flag is set if the images, and not the host, are the reason."""

    usable: bool | None
    reason: str
    checked_at: datetime | None
    is_image_missing: bool = False
    is_image_unconfirmed: bool = False

    @property
    def state(self) -> str:
        """The status to display. "unknown" means never checked, and "unchecked" means not confirmed recently."""
        if self.checked_at is None:
            return "unknown"
        if self.usable is False:
            return "unusable"
        if self.is_image_unconfirmed:
            return "image_unconfirmed"
        is_recently_confirmed = self.usable and is_recent(self.checked_at, timezone.now(), MAX_CHECK_AGE)
        return "usable" if is_recently_confirmed else "unchecked"


def get_stored_availability(deployment: Deployment) -> Availability:
    """Combine the stored results of the hosting provider and the registries."""
    at_host = Availability(deployment.usable, deployment.usable_reason, deployment.checked_at)
    return apply_image_report(at_host, deployment.image_report)


def apply_image_report(at_host: Availability, report: ImageReport | None) -> Availability:
    """Return the worse of the hosting provider's result (`at_host`) and the container registry's (`report`).

    From best to worst, `usable` is True, None (unknown) or False. The hosting provider's reason wins a tie.
    """
    if at_host.usable is False:
        return at_host
    if report is None or report.state == ImageState.PRESENT:  # it has no images, or all of them exist
        return at_host
    if report.state == ImageState.MISSING:
        return Availability(usable=False, reason=report.summary, checked_at=report.checked_at, is_image_missing=True)
    if at_host.usable is None:
        return at_host
    # The provider can serve the deployment, but its images could not be confirmed.
    checked_at = report.checked_at or at_host.checked_at
    return Availability(usable=None, reason=report.summary, checked_at=checked_at, is_image_unconfirmed=True)
