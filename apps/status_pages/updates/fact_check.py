"""Rejects external updates that contradict known facts about data loss, recovery or time to recovery."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.health.samples import exceeds_threshold, get_readings
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import get_environments
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.rollbacks.incident_progress import forecast_recovery
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_losses, prefetch_loss_data
from apps.timeline.models import Visibility

NO_DATA_LOSS_RE = re.compile(
    r"\bno (?:\w+ )?data (?:was|were|is|has been|have been|got)? ?lost\b|\bno (?:data )?loss\b"
    r"|\bwithout (?:any )?(?:data )?loss\b"
    r"|\b(?:all|your) data (?:is|was|are|were) (?:safe|intact|preserved)\b|\bnothing (?:was|is) lost\b",
    re.IGNORECASE,
)


RESOLVED_CLAIM_RE = re.compile(
    r"\b(?:is|are|was|were|has been|have been|now|fully) (?:fully |completely )?"
    r"(?:resolved|fixed|restored|solved|back to normal)\b"
    r"|\bworks again\b|\beverything works\b",
    re.IGNORECASE,
)


# "Until this incident is resolved" is usual in instructions, and claims nothing.
CONDITION_RE = re.compile(
    r"\buntil (?:it|they|(?:this|the)(?: \w+)?) (?:is|are|has been|have been) (?:fully )?\w+", re.IGNORECASE
)


# A playbook may send this while its rollback is still running, so only a certificate outage contradicts it.
RECOVERED_CLAIM_RE = re.compile(r"\b(?:has|fully) recovered\b", re.IGNORECASE)


ETA_RE = re.compile(
    r"\b(?:eta|back|fixed|restored|resolved|done|finished|complete\w*)\b[^.\n]{0,30}?"
    r"(?:\b(?:in|within)|:)\s*(?:about )?(\d{1,3}) ?min",
    re.IGNORECASE,
)


PLACEHOLDER_RE = re.compile(r"\[\[([\w. ]{1,80})\]\]")


ETA_TOLERANCE = timedelta(minutes=2)  # forecasts are approximate


@dataclass(frozen=True)
class IncidentFacts:
    """The facts that an update is checked against. `losses` lists data that the incident's runs have destroyed."""

    now: datetime
    is_rolling_back: bool = False
    has_failing_checks: bool = False
    losses: Sequence[str] = ()
    healthy_at: datetime | None = None
    has_invalid_certificate: bool = False


def iter_contradictions(text: str, facts: IncidentFacts) -> Iterator[str]:
    """Yield a message for each claim in `text` that contradicts the facts."""
    no_loss_claim = NO_DATA_LOSS_RE.search(text)
    if no_loss_claim and facts.losses:
        first_loss = facts.losses[0].rstrip(".")
        yield f"“{no_loss_claim.group()}” conflicts with recorded data loss: {first_loss}."

    resolved_claim = RESOLVED_CLAIM_RE.search(CONDITION_RE.sub("", text))
    if resolved_claim and (facts.has_failing_checks or facts.is_rolling_back):
        reason = "recent checks found errors" if facts.has_failing_checks else "a rollback is still in progress"
        yield f"“{resolved_claim.group()}” is premature: {reason}."
    elif facts.has_invalid_certificate and (claim := resolved_claim or RECOVERED_CLAIM_RE.search(text)):
        yield f"“{claim.group()}” is premature: visitors get a certificate error."

    eta_claim = ETA_RE.search(text)
    if eta_claim and facts.healthy_at:  # the recovery time forecast by the running rollback
        claimed_minutes = int(eta_claim[1])
        claimed_eta = facts.now + timedelta(minutes=claimed_minutes)
        if claimed_eta + ETA_TOLERANCE < facts.healthy_at:
            minutes = round((facts.healthy_at - facts.now).total_seconds() / 60)
            yield f"“{eta_claim.group()}…” is too optimistic: the plan estimates {minutes} more minutes."


def find_placeholders(text: str) -> list[str]:
    """Return the names of the unfilled `[[placeholders]]` in `text`."""
    return list(dict.fromkeys(PLACEHOLDER_RE.findall(text)))


def collect_facts(incident: Incident) -> IncidentFacts:
    """Collect the facts that an update is checked against: error rate, data loss and recovery forecast."""
    now = timezone.now()
    has_failing_checks = has_invalid_certificate = False
    for environment in get_environments(incident):
        readings = get_readings(environment, now=now)
        has_invalid_certificate |= readings.has_invalid_certificate and not readings.stale
        has_failing_checks |= exceeds_threshold(readings, environment.error_threshold_percent)

    is_rolling_back = incident.state == IncidentState.ROLLING_BACK
    return IncidentFacts(
        now=now,
        is_rolling_back=is_rolling_back,
        has_failing_checks=has_failing_checks,
        losses=list_data_losses(incident),
        healthy_at=forecast_recovery(incident) if is_rolling_back else None,
        has_invalid_certificate=has_invalid_certificate,
    )


def validate_text(incident: Incident, audience: str, text: str, *, field: str = "text") -> None:
    """Raise InvalidInputError for unfilled placeholders, or for an external update that contradicts the facts."""
    if missing := find_placeholders(text):
        raise InvalidInputError(
            f"Fill in these placeholders: {', '.join(missing)}. The update was not posted.",
            field=field,
            missing=missing,
        )
    if audience == Visibility.INTERNAL:
        return
    if contradictions := list(iter_contradictions(text, collect_facts(incident))):
        raise InvalidInputError(f"{' '.join(contradictions)} The update was not posted.", field=field, code="untrue")


def list_data_losses(incident: Incident) -> list[str]:
    """Return the losses of the steps that ran, or may have run, in the runs of an incident and its duplicates."""
    runs = prefetch_loss_data(Rollback.objects.filter(build_incident_filter(incident.pk), approved_at__isnull=False))
    return list(dict.fromkeys(loss for run in runs for loss in get_losses(run)))
