"""Warns that a failure would go unnoticed or not start its pre-approved rollback, or that a certificate expires.

A person could still roll back, so these are not checks. They are derived when read, which keeps them out of the
readiness state, the deploy gate and notifications.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from uuid import UUID

from django.db import models
from django.urls import reverse

from apps.accounts.permissions import Visibility, get_scope
from apps.checks.certificates import RENEWAL_ADVICE, get_expiring_certificates
from apps.deployments.models import Environment
from apps.detection.monitors.coverage import find_unwatched
from apps.detection.response import find_blocker, forecast_environment
from apps.readiness.fixes import Fix, FixAction
from apps.rollbacks.diagnosis import get_start_blocker


class WarningCode(models.TextChoices):
    """The values are part of the API."""

    NOT_WATCHED = "not_watched", "Outage detection"
    AUTOMATIC_ROLLBACK_BLOCKED = "automatic_rollback_blocked", "Automatic rollback"
    CERTIFICATE_EXPIRING = "certificate_expiring", "Certificate"


@dataclass(frozen=True)
class ResponseWarning:
    code: WarningCode
    message: str
    fix: Fix


def get_warnings_by_environment(
    environments: Iterable[Environment], internal_visibility: Visibility, *, forecasts_now: bool = False
) -> defaultdict[UUID, list[ResponseWarning]]:
    """Return the warnings that the viewer may see. Without `forecasts_now`, the stored forecast is used."""
    visible = [row for row in environments if not row.archived_at and internal_visibility.includes(get_scope(row))]
    models.prefetch_related_objects(visible, "response")
    unwatched_ids = find_unwatched(visible)
    certificates = get_expiring_certificates([environment.pk for environment in visible])
    warnings = defaultdict(list)
    for environment in visible:
        if certificate := certificates.get(environment.pk):
            url = reverse(
                "deployments:change_environment",
                args=[environment.service.slug, environment.name],
                fragment="monitoring",
            )
            fix = Fix(f"{RENEWAL_ADVICE} Test now shows the one in use.", url, FixAction.OPEN_MONITORING)
            warnings[environment.pk].append(ResponseWarning(WarningCode.CERTIFICATE_EXPIRING, certificate.summary, fix))
        if environment.pk in unwatched_ids:
            warnings[environment.pk].append(_describe_unwatched(environment))
        if forecasts_now:
            blocker = find_blocker(forecast_environment(environment).values())
        else:
            blocker = get_start_blocker(environment)
        if blocker:
            url = reverse("detection:automatic_rollbacks")
            fix = Fix("Review the automatic rollback. You can still propose one yourself.", url, FixAction.VIEW_DETAILS)
            message = f"A failure may not start the automatic rollback. {blocker}"
            warnings[environment.pk].append(ResponseWarning(WarningCode.AUTOMATIC_ROLLBACK_BLOCKED, message, fix))
    return warnings


def _describe_unwatched(environment: Environment) -> ResponseWarning:
    steps_by_field = {}
    if not environment.public_url:
        steps_by_field["public_url"] = "set a public URL"
    if not environment.monitoring.is_continuous:
        steps_by_field["monitoring_continuous"] = "run synthetic checks continuously"
    if not environment.notifies_outages:
        steps_by_field["monitoring_notifies_outages"] = "turn on outage notifications"
    steps = " and ".join(steps_by_field.values())
    fragment = f"id_{next(iter(steps_by_field))}"
    url = reverse(
        "deployments:change_environment", args=[environment.service.slug, environment.name], fragment=fragment
    )
    return ResponseWarning(
        WarningCode.NOT_WATCHED,
        f"The portal would tell no one about an outage of {environment} between releases.",
        Fix(f"Either {steps}, or add an alert rule.", url, FixAction.EDIT_SETTING),
    )
