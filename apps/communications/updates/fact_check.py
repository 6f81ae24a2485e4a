"""Words to the outside may not claim what the facts deny: that nothing was lost, that all is well, or how soon."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.utils import timezone

from apps.incidents.models import Incident
from apps.incidents.next_step import outlook
from apps.incidents.page.chart import above, measured
from apps.incidents.page.situation import share_in_words
from apps.incidents.states import IncidentState
from apps.rollbacks.data_loss import get_losses, prefetch_loss_data
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Visibility

NOTHING_LOST = re.compile(
    r"\bno (?:\w+ )?data (?:was|were|is|has been|have been|got)? ?lost\b|\bno (?:data )?loss\b"
    r"|\bwithout (?:any )?(?:data )?loss\b"
    r"|\b(?:all|your) data (?:is|was|are|were) (?:safe|intact|preserved)\b|\bnothing (?:was|is) lost\b",
    re.IGNORECASE,
)


ALL_WELL = re.compile(
    r"\b(?:is|are|was|were|has been|have been|now|fully) (?:fully |completely )?"
    r"(?:resolved|fixed|restored|solved|back to normal)\b"
    r"|\bworks again\b|\beverything works\b",
    re.IGNORECASE,
)


SOON = re.compile(
    r"\b(?:eta|back|fixed|restored|resolved|done|finished|complete\w*)\b[^.\n]{0,30}?"
    r"(?:\b(?:in|within)|:)\s*(?:about )?(\d{1,3}) ?min",
    re.IGNORECASE,
)


GAP = re.compile(r"\[\[([\w. ]{1,80})\]\]")


SPARE = timedelta(minutes=2)  # forecasts are not to the minute


@dataclass(frozen=True)
class Facts:
    """What is known when words are about to be told. `losses` are what runs of the incident have lost for good."""

    now: datetime
    going_back: bool = False  # a rollback is under way
    failing: str = ""  # "34 % of requests fail", as the outside probe sees it
    losses: Sequence[str] = ()
    well_at: datetime | None = None


def contradictions(text: str, facts: Facts) -> Iterator[str]:
    """Yield a sentence for each claim in the text that is not so."""
    if facts.losses and (found := NOTHING_LOST.search(text)):
        yield f"“{found[0]}” is not so: {facts.losses[0].rstrip('.')}."
    if (found := ALL_WELL.search(text)) and (facts.failing or facts.going_back):
        yield f"“{found[0]}” is not so yet: {facts.failing or 'a rollback is still under way'}."
    if (found := SOON.search(text)) and facts.well_at:
        promised = facts.now + timedelta(minutes=int(found[1]))
        if promised + SPARE < facts.well_at:
            minutes = round((facts.well_at - facts.now).total_seconds() / 60)
            yield f"“{found[0]}…” is too soon: by the plan it takes {minutes} minutes more."


def gaps(text: str) -> list[str]:
    """Return what a ready text still has to be filled in with."""
    return list(dict.fromkeys(GAP.findall(text)))


def facts_of(incident: Incident) -> Facts:
    """Return what words about the incident are held against."""
    now = timezone.now()
    seen = measured(incident, now)
    failing = above(seen, incident.environment.error_limit_percent)
    return Facts(
        now=now,
        going_back=incident.state == IncidentState.ROLLING_BACK,
        failing=share_in_words(seen.now_percent) if failing else "",
        losses=losses_of(incident),
        well_at=outlook(incident).healthy_at if incident.state == IncidentState.ROLLING_BACK else None,
    )


def refuse_untrue(incident: Incident, audience: str, text: str) -> None:
    """Refuse words with a gap in them, and words to the outside that the facts deny. Raises Unacceptable."""
    if missing := gaps(text):
        raise Unacceptable(f"Fill in {', '.join(missing)} first. Nothing was told.", field="text", missing=missing)
    if audience == Visibility.INTERNAL:
        return
    if untrue := list(contradictions(text, facts_of(incident))):
        raise Unacceptable(f"{' '.join(untrue)} Nothing was told.", field="text", code="untrue")


def losses_of(incident: Incident) -> list[str]:
    """Return the losses of the steps that ran, or may have run, in the runs of an incident."""
    runs = prefetch_loss_data(incident.rollbacks.filter(approved_at__isnull=False))
    return list(dict.fromkeys(loss for run in runs for loss in get_losses(run)))
