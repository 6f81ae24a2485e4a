"""What is aimed at: by a playbook where one is chosen, else by the organisation, else what is usual."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import PUBLISH_PLAYBOOKS
from apps.accounts.permissions import may
from apps.metrics import events
from apps.metrics.measures import BY_NAME, MEASURES, Measure
from apps.metrics.models import Targets
from apps.playbooks.library import definition_of
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Answer, Unacceptable

LONGEST_MINUTES = 7 * 24 * 60


@dataclass(frozen=True)
class Aim:
    """A target, in minutes or percent, and whose it is: a playbook's name, "yours", or "usual"."""

    value: float
    whose: str


def may_aim(by: Any) -> Answer:
    """Answer whether `by` may change the targets: who publishes playbooks, which have some, may do it for all."""
    return may(by, PUBLISH_PLAYBOOKS)


def aims_of(organisation: Organisation, playbook: str = "") -> dict[str, Aim]:
    """Return what is aimed at, by the measures' names. Two queries at most."""
    own = Targets.objects.filter(organisation=organisation).first()
    theirs, name = _of_playbook(organisation, playbook) if playbook else (None, "")
    said = ((theirs, name), (own, "yours"))
    return {
        measure.name: next(
            (Aim(float(value), whose) for row, whose in said if (value := getattr(row, measure.target, None))),
            Aim(measure.usual, "usual"),
        )
        for measure in MEASURES
    }


@transaction.atomic
def set_targets(organisation: Organisation, *, by: Any, targets: Mapping[str, float | None]) -> dict[str, Aim]:
    """Say what is aimed at, by the measures' names; None is what is usual, and what is not named stays.

    Raises Forbidden or Unacceptable. Saying what is so already changes nothing.
    """
    may_aim(by).or_refuse()
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    before = aims_of(organisation)
    given = {BY_NAME[name].target: _sound(BY_NAME[name], value) for name, value in targets.items()}
    row, _ = Targets.objects.update_or_create(organisation=organisation, defaults=given)
    after = aims_of(organisation)
    changed = [_told(measure, after) for measure in MEASURES if before[measure.name].value != after[measure.name].value]
    if changed:
        record(events.TARGETS_SET, row, by=by, what=", ".join(changed))
    return after


def _of_playbook(organisation: Organisation, slug: str) -> tuple[Any, str]:
    rows = Playbook.objects.filter(organisation=organisation, slug=slug, published__isnull=False)
    found = rows.select_related("published").first()
    return (definition_of(found.published).targets, found.name) if found and found.published else (None, "")


def _sound(measure: Measure, value: float | None) -> float | None:
    most = LONGEST_MINUTES if measure.is_time else 100
    if value is not None and not (math.isfinite(value) and 0 < value <= most):
        unit = "minutes" if measure.is_time else "percent"
        raise Unacceptable(f"{measure.title}: give a number above 0 and up to {most} {unit}.", field=measure.name)
    return value


def _told(measure: Measure, aims: Mapping[str, Aim]) -> str:
    return f"{measure.title.lower()} {aims[measure.name].value:g} {measure.unit}"
