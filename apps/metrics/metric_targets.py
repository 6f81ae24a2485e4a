"""Metric targets: the selected playbook's, else the organisation's, else the defaults."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import PUBLISH_PLAYBOOKS
from apps.accounts.permissions import Principal, may
from apps.core.exceptions import InvalidInputError, PermissionResult
from apps.metrics import events
from apps.metrics.definitions import METRICS, METRICS_BY_NAME, Metric
from apps.metrics.models import Targets
from apps.playbooks import definition
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import record_event

MAX_TARGET_MINUTES = 7 * 24 * 60


@dataclass(frozen=True)
class MetricTarget:
    """A target in minutes or percent, and its source: a playbook's name, "yours", or "usual" (the default)."""

    value: float
    source: str


def may_set_targets(by: Principal) -> PermissionResult:
    """Check whether `by` may change the targets. Playbooks define targets too, so it takes the same permission."""
    return may(by, PUBLISH_PLAYBOOKS)


def get_effective_targets(organisation: Organisation, playbook_slug: str = "") -> dict[str, MetricTarget]:
    """Return the targets by metric name. At most two queries.

    A playbook's targets override the organisation's (source "yours"), which override the defaults (source "usual").
    """
    targets = {metric.name: MetricTarget(metric.default_target, "usual") for metric in METRICS}
    targets |= _read_targets(Targets.objects.filter(organisation=organisation).first(), source="yours")
    if playbook_slug:
        playbooks = Playbook.objects.filter(organisation=organisation, slug=playbook_slug)
        playbook = playbooks.select_related("published").first()
        if playbook and playbook.published:
            targets |= _read_targets(get_definition(playbook.published).targets, source=playbook.name)
    return targets


@transaction.atomic
def set_targets(
    organisation: Organisation, *, by: Principal, targets: Mapping[str, float | None]
) -> dict[str, MetricTarget]:
    """Set the organisation's targets by metric name. None restores the default; omitted metrics are unchanged.

    Idempotent. Raises `ForbiddenError` or `InvalidInputError`.
    """
    may_set_targets(by).raise_if_denied()
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)  # serialises concurrent changes
    old_targets = get_effective_targets(organisation)
    values = {}
    for name, value in targets.items():
        metric = METRICS_BY_NAME[name]
        values[metric.target_field] = _validate_target(metric, value)
    row, _ = Targets.objects.update_or_create(organisation=organisation, defaults=values)

    new_targets = get_effective_targets(organisation)
    changes = [
        _describe_target(metric, new_targets)
        for metric in METRICS
        if old_targets[metric.name].value != new_targets[metric.name].value
    ]
    if changes:
        record_event(events.TARGETS_SET, row, by=by, what=", ".join(changes))
    return new_targets


def _read_targets(targets: Targets | definition.Targets | None, source: str) -> dict[str, MetricTarget]:
    """Return the targets that an organisation or a playbook sets, by metric name."""
    values = {metric.name: getattr(targets, metric.target_field, None) for metric in METRICS}
    return {name: MetricTarget(float(value), source) for name, value in values.items() if value}


def _validate_target(metric: Metric, value: float | None) -> float | None:
    """Return the target to store, or None for the default. Raises `InvalidInputError` if it is out of range."""
    if value is None:
        return None
    if value == 0 and metric.default_target == 0:
        return None  # only positive targets can be stored, and zero is the default anyway
    maximum = MAX_TARGET_MINUTES if metric.is_duration else 100
    if not 0 < value <= maximum:  # also rejects NaN
        unit = "minutes" if metric.is_duration else "percent"
        raise InvalidInputError(
            f"{metric.title} must be greater than 0 and at most {maximum} {unit}.", field=metric.name
        )
    return value


def _describe_target(metric: Metric, targets: Mapping[str, MetricTarget]) -> str:
    suffix = "m" if metric.is_duration else "%"
    return f"{metric.title.lower()} {targets[metric.name].value:g}{suffix}"
